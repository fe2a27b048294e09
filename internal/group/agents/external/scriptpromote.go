package external

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// changeRole runs promote or demote. Either may restart the service, so what it leaves running belongs to that.
func (s scriptAgent) changeRole(ctx context.Context) agent.Result {
	l, err := s.program(s.call.Entry.String())
	if err != nil {
		return host.Failed(err)
	}
	l.Service, l.Keep = true, true
	o, err := s.Run(ctx, l)
	switch {
	case err != nil:
		return host.Failed(err)
	case o.Status != 0:
		return host.Failed(o.Failure(l))
	}
	return agent.Result{}
}

func (s scriptAgent) role(ctx context.Context) agent.Result {
	l, err := s.program("role")
	if err != nil {
		return host.Failed(err)
	}
	o, err := s.Run(ctx, l)
	switch {
	case err != nil:
		return host.Failed(err)
	case o.Status != 0:
		return host.Failed(o.Failure(l))
	}
	return parseRole(s.call, o.Output[strings.LastIndexByte(o.Output, '\n')+1:])
}

// parseRole reads "stopped", or "leader" or "follower" with values such as "position=812".
func parseRole(c agent.Call, line string) agent.Result {
	word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
	switch word {
	case "stopped":
		return host.NoRole(c)
	case "leader", "follower":
	default:
		return host.Failed(fmt.Errorf("the last line of role is %q, not leader, follower or stopped",
			host.LastLines(line)))
	}
	rest, refusal, _ := strings.Cut(rest, "refusal=")
	bid := &v1.Bid{Refusal: refusal}
	for value := range strings.FieldsSeq(rest) {
		var err error
		switch name, number, _ := strings.Cut(value, "="); name {
		case "generation":
			bid.Generation, err = strconv.ParseUint(number, 10, 64)
		case "position":
			bid.Position, err = strconv.ParseUint(number, 10, 64)
		case "score":
			bid.Score, err = strconv.ParseInt(number, 10, 64)
		default:
			err = strconv.ErrSyntax
		}
		if err != nil {
			return host.Failed(fmt.Errorf("role prints %q, not generation=, position= or score= with a number",
				host.LastLines(value)))
		}
	}
	return host.Role(c, word == "leader", bid)
}
