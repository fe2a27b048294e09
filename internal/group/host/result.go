package host

import (
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// LastLines is the end of a program's output as one line that is short enough for a message, since messages stand
// in tables: as many whole lines as have room, as programs say last why they give up.
func LastLines(output string) string {
	const most = 300
	said := ""
	for _, line := range slices.Backward(strings.Split(output, "\n")) {
		line = strings.Join(strings.Fields(line), " ")
		switch {
		case line == "":
		case said == "" && len(line) > most:
			return "… " + strings.ToValidUTF8(line[len(line)-most:], "")
		case said == "":
			said = line
		case len(line)+len(said) > most:
			return "… " + said
		default:
			said = line + "; " + said
		}
	}
	return said
}

func Failed(err error) agent.Result { return agent.Result{Err: err.Error()} }

func Found(online, watched bool, message string) agent.Result {
	r := agent.Result{State: v1.ResourceState_RESOURCE_STATE_OFFLINE, Message: message, Watched: watched}
	if online {
		r.State = v1.ResourceState_RESOURCE_STATE_ONLINE
	}
	return r
}

// Role is the answer of a copy that runs.
func Role(c agent.Call, leads bool, bid *v1.Bid) agent.Result {
	r := Found(leads, false, "")
	if r.Bid = bid; !leads {
		r.Message = c.Resource + " is a follower"
	}
	return r
}

// NoRole is the answer of a copy that does not run.
func NoRole(c agent.Call) agent.Result {
	r := Found(false, false, c.Resource+" does not run")
	r.Bid = &v1.Bid{Refusal: "it does not run"}
	return r
}

// Passing marks a result whose cause ends by itself.
func Passing(r agent.Result) agent.Result {
	r.Verdict = v1.Verdict_VERDICT_PASSING
	return r
}

// Leftovers turns a monitor's offline into faulted if processes of the service are left: it does not work, but it may
// not be started elsewhere either. Clean does nothing but end those.
func Leftovers(r agent.Result, left int) agent.Result {
	if r.NothingLeft = left == 0; !r.NothingLeft {
		r.State = v1.ResourceState_RESOURCE_STATE_FAULTED
		r.Message += fmt.Sprintf("; %d of its processes are left", left)
	}
	return r
}

// StoppedWithin is the result of an offline that gave the service as long as an attribute says. Who gives it no time
// wants the kill, and no warning.
func StoppedWithin(attribute string, patience time.Duration, killed bool, err error) agent.Result {
	switch {
	case err != nil:
		return Failed(err)
	case killed && patience > 0:
		return agent.Result{KilledAfter: fmt.Sprintf("%s (%s)", attribute, patience)}
	}
	return agent.Result{}
}

// exitLine is what the service printed last, if its main process has ended and no signal is known to be the cause.
func (p Place) exitLine() string {
	main := p.Record().Main
	status, known := p.Host.Watcher.ExitOf(main)
	if main.Pid == 0 || main.Alive() || known && status.Signaled() {
		return ""
	}
	tail := strings.TrimSpace(p.LogTail())
	return LastLines(tail[strings.LastIndexByte(tail, '\n')+1:])
}
