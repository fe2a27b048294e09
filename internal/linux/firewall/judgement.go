package firewall

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
)

// A Judgement says what firewalld does to some openings, now and after a reload. They are open if it is empty (F4).
type Judgement struct {
	Gaps []Gap
	// Doubts name what may keep senders out, one sentence each.
	Doubts []string
	// Limits name the senders for which alone the administrator has opened a port (F2), one sentence each.
	Limits []string
}

// Closed says what firewalld refuses, and what to type. Empty: nothing is known to be closed.
func (j Judgement) Closed() string { return describe(j.Gaps) }

// Judge some openings.
func (f *Firewalld) Judge(openings []*v1.Opening) (Judgement, error) {
	all, err := readOpenings(openings)
	if err != nil {
		return Judgement{}, err
	}
	return f.judgeWithout(nil, all)
}

// judgeWithout judges as if some rules were not there.
func (f *Firewalld) judgeWithout(ignored []*v1.FirewallRule, openings []opening) (j Judgement, err error) {
	var panics bool
	if err := f.call(rootPath, "queryPanicMode", &panics); err != nil {
		return j, err
	}
	if panics {
		j.Doubts = append(j.Doubts, "firewalld is in panic mode, and drops all packets: run firewall-cmd --panic-off")
	}
	for _, permanent := range []bool{false, true} {
		c, err := f.configuration(permanent)
		if err != nil {
			return j, err
		}
		c.ignored = ignored
		for _, o := range openings {
			if err := c.judge(&j, o); err != nil {
				return j, err
			}
		}
	}
	return j, nil
}

// A configuration is the running one, or the one after a reload.
type configuration struct {
	*Firewalld
	permanent        bool
	bindings         []binding
	policies, direct []string
	// ignored rules count as absent.
	ignored []*v1.FirewallRule
}

func (f *Firewalld) configuration(permanent bool) (c configuration, err error) {
	c = configuration{Firewalld: f, permanent: permanent}
	if c.bindings, err = f.readBindings(permanent); err != nil {
		return c, err
	}
	if c.policies, err = f.names("policy", permanent); err != nil {
		return c, err
	}
	c.direct, err = f.directRules(permanent)
	return c, err
}

// judge adds what the configuration does to an opening.
func (c configuration) judge(j *Judgement, o opening) error {
	if o.to.IsLoopback() { // firewalld lets all of that pass
		return nil
	}
	doubt := func(cause string) { j.Doubts = c.note(j.Doubts, "firewalld may keep clients out: "+cause) }
	if cause := directDoubt(c.direct, o); cause != "" {
		doubt(cause)
	}
	zones, err := c.zonesOf(o)
	if err != nil {
		return err
	}
	for _, zone := range zones {
		v, err := c.verdict(zone, o)
		if err != nil {
			return err
		}
		if v.closed {
			j.Gaps = append(j.Gaps, Gap{zone, c.permanent, o, v.refusal})
		} else if len(v.senders) > 0 {
			j.Limits = c.note(j.Limits, fmt.Sprintf("zone %s of firewalld takes %v only from %s, as your own rules say",
				zone, o, human.List(v.senders)))
		}
		for _, r := range v.unclear {
			doubt(fmt.Sprintf("Holdfast can't tell which of them meet %v", r))
		}
	}
	for _, b := range sideBindings(o, c.bindings) {
		v, err := c.verdict(b.zone, o)
		if err != nil {
			return err
		}
		if !slices.Contains(zones, b.zone) && (v.closed || len(v.senders)+len(v.unclear) > 0) {
			doubt(fmt.Sprintf("any in %s meet zone %s, which is not open for %v", b.source, b.zone, o))
		}
	}
	return nil
}

func (c configuration) verdict(zone string, o opening) (verdict, error) {
	it := item{"zone", zone, c.permanent}
	rules, err := c.rulesFor(it, c.policies, o)
	rules = slices.DeleteFunc(rules, func(r rule) bool {
		return r.owner == it && hasRule(c.ignored, &v1.FirewallRule{Zone: zone, Text: r.text, Permanent: c.permanent})
	})
	return judge(rules, o), err
}

// note adds a sentence, unless the running configuration has given the same.
func (c configuration) note(list []string, text string) []string {
	if c.permanent && !slices.Contains(list, text) {
		text = "after its next reload, " + text
	}
	return appendNew(list, text)
}
