package firewall

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
)

// A Gap is an opening that a zone lacks, in the running or in the permanent configuration.
type Gap struct {
	Zone      string
	Permanent bool
	opening   opening
	// refusal keeps it out, whatever is added to the zone. nil: nothing lets it in.
	refusal *rule
}

// AddPortsCommand does what [Firewalld.AddPorts] does.
func (g Gap) AddPortsCommand() string {
	return Command(g.Zone, g.Permanent, "--add-port", g.opening.ports.String())
}

func (g Gap) rule() *v1.FirewallRule {
	return &v1.FirewallRule{Zone: g.Zone, Text: g.opening.rule(), Permanent: g.Permanent, Purpose: g.opening.String()}
}

// Refusal says what keeps the port closed even if the zone opens it, and what to type. Empty: nothing does.
func (g Gap) Refusal() string {
	if g.refusal == nil {
		return ""
	}
	return describe([]Gap{g})
}

// remedy is the command that closes the gap.
func (g Gap) remedy() string {
	switch r := g.refusal; {
	case r == nil:
		return Command(g.Zone, g.Permanent, "--add-rich-rule", g.opening.rule())
	case r.text == "": // the target of a policy, which comes after its rules
		return r.owner.command("--add-rich-rule", g.opening.rule())
	default:
		return r.owner.command("--remove-rich-rule", r.text)
	}
}

func hasRule(rules []*v1.FirewallRule, r *v1.FirewallRule) bool {
	return slices.ContainsFunc(rules, func(other *v1.FirewallRule) bool {
		return other.GetZone() == r.GetZone() && other.GetText() == r.GetText() &&
			other.GetPermanent() == r.GetPermanent()
	})
}

// Command is the call of firewall-cmd that does something to a zone.
func Command(zone string, permanent bool, args ...string) string {
	return item{"zone", zone, permanent}.command(args...)
}

func (it item) command(args ...string) string {
	words := []string{"firewall-cmd"}
	if it.permanent {
		words = append(words, "--permanent")
	}
	return shellwords.Join(slices.Concat(words, []string{"--" + it.kind, it.name}, args)...)
}

// describe says what gaps keep out, and how to change that. It is empty without gaps.
func describe(gaps []Gap) string {
	var closed, commands []string
	for _, g := range gaps {
		running := func(o Gap) bool { return o.Zone == g.Zone && o.opening == g.opening && !o.Permanent }
		text := fmt.Sprintf("%v in zone %s", g.opening, g.Zone)
		if !slices.ContainsFunc(gaps, running) {
			text += " after its next reload"
		}
		closed = appendNew(closed, text)
		commands = appendNew(commands, g.remedy())
	}
	if len(closed) == 0 {
		return ""
	}
	return fmt.Sprintf("firewalld refuses %s: run %s", strings.Join(closed, ", and "), strings.Join(commands, "; "))
}
