package firewall

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// harmless matches the direct rules that refuse nothing, or only what passes through this machine.
var harmless = regexp.MustCompile(` (FORWARD|POSTROUTING) | -j (ACCEPT|LOG)( |$)`)

// directRules are the direct rules and passthroughs that may keep packets out. They are in the language of iptables,
// which is not modelled here. Each begins with its family: ipv4, ipv6 or eb.
func (f *Firewalld) directRules(permanent bool) ([]string, error) {
	path, prefix := rootPath, "direct."
	if permanent {
		path, prefix = configPath, "config.direct."
	}
	var rules []struct {
		Family, Table, Chain string
		Priority             int32
		Args                 []string
	}
	var passthroughs []struct {
		Family string
		Args   []string
	}
	if err := f.call(path, prefix+"getAllRules", &rules); err != nil {
		return nil, err
	}
	if err := f.call(path, prefix+"getAllPassthroughs", &passthroughs); err != nil {
		return nil, err
	}
	var all []string
	for _, r := range rules {
		args := strings.Join(r.Args, " ")
		all = append(all, fmt.Sprintf("%s %s %s %d %s", r.Family, r.Table, r.Chain, r.Priority, args))
	}
	for _, p := range passthroughs {
		all = append(all, p.Family+" "+strings.Join(p.Args, " "))
	}
	return slices.DeleteFunc(all, harmless.MatchString), nil
}

// directDoubt names the direct rules that may meet an opening. It is empty if there are none.
func directDoubt(rules []string, o opening) string {
	rules = slices.DeleteFunc(slices.Clone(rules), func(text string) bool {
		return strings.HasPrefix(text, "ipv") && !strings.HasPrefix(text, o.family())
	})
	if len(rules) == 0 {
		return ""
	}
	text := "Holdfast does not understand the direct rule " + rules[0]
	if len(rules) > 1 {
		text += fmt.Sprintf(", and %d more", len(rules)-1)
	}
	return text
}
