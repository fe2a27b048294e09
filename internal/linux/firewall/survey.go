package firewall

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
)

// Runs says whether firewalld runs, or may: asking it then says what is wrong.
func Runs(ctx context.Context) bool {
	f, err := Connect(ctx)
	if err == nil {
		f.Close()
	}
	return !errors.Is(err, ErrNotRunning)
}

// Check judges some openings. The judgement is empty if firewalld does not run.
func Check(ctx context.Context, openings []*v1.Opening) (Judgement, error) {
	if len(openings) == 0 {
		return Judgement{}, nil
	}
	f, err := Connect(ctx)
	if errors.Is(err, ErrNotRunning) {
		return Judgement{}, nil
	}
	if err != nil {
		return Judgement{}, err
	}
	defer f.Close()
	return f.Judge(openings)
}

// Survey says what this machine's firewalls do to the openings of a service.
func (l Ledger) Survey(ctx context.Context, service string, openings []*v1.Opening) (*v1.SurveyedFirewall, error) {
	found := &v1.SurveyedFirewall{}
	if name := otherFirewall(ctx); name != "" {
		found.Doubts = append(found.Doubts, fmt.Sprintf("%s may keep clients out, and Holdfast does not change it: %s",
			name, advice(name, openings)))
	}
	f, err := Connect(ctx)
	if errors.Is(err, ErrNotRunning) {
		if find(offlineProgram) != "" {
			found.Doubts = append(found.Doubts,
				"firewalld is installed, but does not run: before you start it, "+advice("firewalld", openings))
		}
		return found, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return found, l.surveyFirewalld(f, found, service, openings)
}

func (l Ledger) surveyFirewalld(f *Firewalld, found *v1.SurveyedFirewall, service string, q []*v1.Opening) error {
	all, err := l.read()
	if err != nil {
		return err
	}
	openings, err := readOpenings(q)
	if err != nil {
		return err
	}
	j, err := f.judgeWithout(nil, openings)
	if err != nil {
		return err
	}
	found.Firewalld, found.Closed = true, j.Closed()
	if refused := slices.DeleteFunc(j.Gaps, func(g Gap) bool { return g.refusal == nil }); len(refused) > 0 {
		found.Doubts = append(found.Doubts, describe(refused))
	}
	if found.Needed, err = all.needed(f, service, openings); err != nil {
		return err
	}
	others, err := f.otherZones(openings)
	found.Doubts = slices.Concat(found.Doubts, j.Doubts, j.Limits, others)
	return err
}

// otherZones names the zones that clients from further networks would meet.
func (f *Firewalld) otherZones(openings []opening) (doubts []string, err error) {
	c, err := f.configuration(false)
	if err != nil {
		return nil, err
	}
	for _, o := range openings {
		if o.onlyFrom {
			continue
		}
		met, cardZone := zonesOf(o, c.bindings), cardBinding(c.bindings, o.card)
		for _, b := range c.bindings {
			if !networkOf(b.source).IsValid() && b != cardZone || b.bans() || slices.Contains(met, b.zone) {
				continue
			}
			v, err := c.verdict(b.zone, o)
			if err != nil {
				return nil, err
			}
			if v.closed {
				doubts = appendNew(doubts,
					fmt.Sprintf("zone %s of firewalld stays closed: if clients meet it, open %v there", b.zone, o))
			}
		}
	}
	return doubts, nil
}

// advice says how to let openings through a firewall by hand.
func advice(firewall string, openings []*v1.Opening) string {
	var commands, purposes []string
	for _, q := range openings {
		o, err := readOpening(q)
		if err != nil { // the survey of the address reports that
			purposes = appendNew(purposes, q.GetPorts())
			continue
		}
		purposes = appendNew(purposes, o.String())
		switch firewall {
		case "firewalld":
			commands = appendNew(commands, shellwords.Join(offlineProgram, "--add-rich-rule", o.rule()))
		case "ufw":
			commands = appendNew(commands, ufwCommand(o))
		}
	}
	if len(commands) > 0 {
		return "run " + strings.Join(commands, "; ")
	}
	return "let in " + strings.Join(purposes, ", and ")
}

func ufwCommand(o opening) string {
	from, to := "any", "any"
	if o.onlyFrom {
		from = networkText(o.from)
	}
	if !o.anyAddress {
		to = o.to.String()
	}
	return fmt.Sprintf("ufw allow proto %s from %s to %s port %s", o.ports.Protocol, from, to,
		strings.Replace(o.ports.numbers(), "-", ":", 1))
}
