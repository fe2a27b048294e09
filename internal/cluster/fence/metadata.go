//go:build linux

package fence

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
)

// Metadata is how an agent describes itself.
type Metadata struct {
	Name       string
	Parameters map[string]Parameter
	// Actions that it has, sorted.
	Actions []string
	// Unfences: a node has to call the action on at its start, before it uses what the agent cuts off. Agents of
	// storage, and of ports of switches, are so (automatic="1" in the standard): they cut a machine off, and it runs
	// on.
	Unfences bool
}

// Proof is what it proves of a machine that an agent has done its work.
type Proof int

const (
	// ProvesNothing by itself: the agent helps another device of its level.
	ProvesNothing Proof = iota
	// ProvesStorage: the machine does not reach its storage any more. It may still run, and have its addresses.
	ProvesStorage
	// ProvesPower: the machine is off.
	ProvesPower
)

func (p Proof) String() string { return [...]string{"nothing", "storage", "power"}[p] }

// Proves says what an agent's success proves, by what it says of itself.
func (m *Metadata) Proves() Proof {
	switch {
	case m == nil:
		return ProvesPower
	case m.Unfences:
		return ProvesStorage
	case len(m.plugNames()) == 0 && m.Has("on") && !m.Has("status"):
		// It can neither be told which machine nor say how one is: it looks at something else, as fence_heuristics_ping.
		return ProvesNothing
	}
	return ProvesPower
}

// Parameter of an agent.
type Parameter struct {
	Required    bool
	Default     string
	Deprecated  bool
	Description string
}

// Has says whether an agent has an action. Of an agent that did not describe
// itself this is not known: it has those that all have.
func (m *Metadata) Has(action string) bool {
	if m == nil {
		return slices.Contains([]string{"off", "on", "reboot", "status", "metadata"}, action)
	}
	return slices.Contains(m.Actions, action)
}

func (m *Metadata) has(parameter string) bool {
	if m == nil {
		return false
	}
	_, ok := m.Parameters[parameter]
	return ok
}

// plugNames are the parameters that name the machine: one, or none, or where
// nothing is known both.
func (m *Metadata) plugNames() []string {
	switch {
	case m == nil:
		return []string{"plug", "port"}
	case m.has("plug"):
		return []string{"plug"}
	case m.has("port"):
		return []string{"port"}
	}
	return nil
}

// tellsApart says whether the agent switches different machines for different nodes of a device. If not, why tells
// what decides instead of the plug, and how to have a machine for each node.
func (m *Metadata) tellsApart(d *v1.FenceDevice) (ok bool, why string) {
	const each = "write a device for each node"
	given := func(key string) bool { return m.has(key) && d.GetParameters()[key] != "" }
	switch {
	case m == nil:
		return true, "" // nobody knows
	case len(m.plugNames()) == 0:
		return m.has("nodename"), each
	case m.has("port_as_ip") && !isTrue(d.GetParameters()["port_as_ip"]):
		return false, "it switches the machine at its ip, and ignores the plug: " + each +
			`, or port_as_ip: "1" and as plug the address of each node's board`
	case m.Unfences && given("key"):
		return false, "it switches the machine of its key, and ignores the plug: " + each
	}
	return true, ""
}

// isTrue as agents read it.
func isTrue(value string) bool {
	return slices.Contains([]string{"1", "yes", "on", "true"}, strings.ToLower(value))
}

// alone refuses to have a device switch a node if that would hit the machine of another one. Two devices switch the
// same machine if their agents are told the same.
func (m *Metadata) alone(all []*v1.FenceDevice, d *v1.FenceDevice, node string) error {
	if m == nil || m.Proves() == ProvesNothing {
		return nil
	}
	apart, why := m.tellsApart(d)
	for _, e := range all {
		if e.GetAgent() != d.GetAgent() || !maps.Equal(e.GetParameters(), d.GetParameters()) {
			continue
		}
		for _, other := range sortedKeys(e.GetPlugs()) {
			switch {
			case other == node, apart && (len(m.plugNames()) == 0 || e.GetPlugs()[other] != d.GetPlugs()[node]):
			case e.GetName() != d.GetName():
				return fmt.Errorf("it switches the same machine for node %s as device %s for node %s: agent, "+
					"parameters and plug are the same", node, e.GetName(), other)
			case why != "":
				return fmt.Errorf("agent %s switches one machine only, but the device lists %d nodes; %s", d.GetAgent(),
					len(d.GetPlugs()), why)
			default:
				return fmt.Errorf("nodes %s and %s have the same plug", node, other)
			}
		}
	}
	return nil
}

// secretFrom says that a parameter NAME_file is ours: the first line of that file
// goes to the agent as NAME.
func (m *Metadata) secretFrom(key string) (string, bool) {
	name, ok := strings.CutSuffix(key, "_file")
	if !ok || !secret.Name(name) || m.has(key) {
		return "", false
	}
	if name == "passwd" && !m.has(name) && m.has("password") {
		name = "password"
	}
	return name, true
}

// parseMetadata reads what the action metadata has printed.
func parseMetadata(text []byte) (*Metadata, error) {
	var doc struct {
		XMLName    xml.Name `xml:"resource-agent"`
		Name       string   `xml:"name,attr"`
		Parameters []struct {
			Name       string `xml:"name,attr"`
			Required   string `xml:"required,attr"`
			Deprecated string `xml:"deprecated,attr"`
			Content    struct {
				Default *string `xml:"default,attr"`
			} `xml:"content"`
			Description string `xml:"shortdesc"`
		} `xml:"parameters>parameter"`
		Actions []struct {
			Name      string `xml:"name,attr"`
			Automatic string `xml:"automatic,attr"`
			OnTarget  string `xml:"on_target,attr"`
		} `xml:"actions>action"`
	}
	// Some agents print warnings first.
	if start := bytes.Index(text, []byte("<?xml")); start > 0 {
		text = text[start:]
	}
	if err := xml.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("its metadata can't be read: %w", err)
	}
	m := &Metadata{Name: doc.Name, Parameters: map[string]Parameter{}}
	for _, p := range doc.Parameters {
		q := Parameter{Required: p.Required == "1", Deprecated: p.Deprecated == "1", Description: strings.TrimSpace(p.Description)}
		if p.Content.Default != nil {
			q.Default = *p.Content.Default
		}
		m.Parameters[p.Name] = q
	}
	for _, a := range doc.Actions {
		m.Actions = append(m.Actions, a.Name)
		m.Unfences = m.Unfences || a.Name == "on" && (a.Automatic == "1" || a.OnTarget == "1")
	}
	slices.Sort(m.Actions)
	if len(m.Actions) == 0 {
		return nil, errors.New("its metadata names no actions")
	}
	return m, nil
}

// ErrSilent: an agent was not even able to say that it does not describe itself.
var ErrSilent = errors.New("what it does is not known")

// Metadata of an agent. It is remembered until the program changes.
func (r *Runner) Metadata(ctx context.Context, agent string) (*Metadata, error) {
	path, err := r.find(agent)
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("agent %s: %w", agent, err)
	}
	r.mu.Lock()
	k, ok := r.known[path]
	r.mu.Unlock()
	if ok && os.SameFile(k.of, info) && k.of.ModTime().Equal(info.ModTime()) && k.of.Size() == info.Size() {
		return k.metadata, nil
	}
	res, err := run(ctx, path, []byte("action=metadata\n"), nil, metadataTimeout)
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrSilent, err)
	} else if res.status != exitDone {
		err = fmt.Errorf("it ended with status %d%s", res.status, quoted(res.said))
	}
	var m *Metadata
	if err == nil {
		m, err = parseMetadata(res.stdout)
	}
	if err != nil {
		return nil, fmt.Errorf("agent %s, action metadata: %w", agent, err)
	}
	r.mu.Lock()
	if r.known == nil {
		r.known = map[string]described{}
	}
	r.known[path] = described{info, m}
	r.mu.Unlock()
	return m, nil
}

// Validate a device on this node: its agent is here and has what the device asks
// for, and it switches a machine of its own for each node. It returns all faults at once. All are the devices that
// there are beside it, if any.
func (r *Runner) Validate(ctx context.Context, d *v1.FenceDevice, all ...*v1.FenceDevice) error {
	if len(all) == 0 {
		all = []*v1.FenceDevice{d}
	}
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("fence device %s: "+format, append([]any{d.GetName()}, args...)...))
	}
	if t := d.GetTimeout(); t != nil && (t.CheckValid() != nil || t.AsDuration() < MinTimeout || t.AsDuration() > MaxTimeout) {
		bad("timeout is %v: %v to %v are possible", t.AsDuration(), MinTimeout, MaxTimeout)
	}
	if d.GetTries() > MaxTries {
		bad("tries is %d: 1 to %d are possible", d.GetTries(), MaxTries)
	}
	if a := ActionOf(d); a != "off" && a != "reboot" {
		bad("action is %q: off and reboot are possible", a)
	}
	m, err := r.Metadata(ctx, d.GetAgent())
	if err != nil {
		bad("%w", err)
	}
	for _, key := range sortedKeys(d.GetParameters()) {
		value := d.GetParameters()[key]
		target, fromFile := m.secretFrom(key)
		switch {
		case key == "action" || key == "plug" || key == "port" || key == "nodename":
			bad("parameter %s is set by Holdfast: leave it out", key)
			continue
		case key == "debug" || key == "debug_file":
			bad("parameter %s would have the agent write its secrets into a file: leave it out", key)
			continue
		case secret.Name(key):
			bad("parameter %s is a secret, and all nodes and readers would see it: put it into a file that only root can read, and set %s_file", key, key)
			continue
		}
		if fromFile {
			if _, err := readSecret(value); err != nil {
				bad("parameter %s: %w", key, err)
			}
			key = target
		}
		if m != nil && !m.has(key) {
			bad("agent %s has no parameter %s%s", d.GetAgent(), key, didYouMean(key, m))
		}
		if strings.ContainsAny(key+value, "\n\r\x00") {
			bad("parameter %q or its value holds a line break", key)
		}
	}
	if m == nil {
		return errors.Join(errs...)
	}
	if !m.Has(ActionOf(d)) {
		bad("agent %s has no action %s; it has %s", d.GetAgent(), ActionOf(d), strings.Join(m.Actions, ", "))
	}
	for _, name := range slices.Sorted(maps.Keys(m.Parameters)) {
		p := m.Parameters[name]
		if !p.Required || p.Default != "" || name == "action" || name == "plug" || name == "port" || p.Deprecated {
			continue
		}
		_, given := d.GetParameters()[name]
		_, inFile := d.GetParameters()[name+"_file"]
		if !given && !inFile && !otherName(name, d, m) {
			bad("agent %s needs parameter %s (%s)", d.GetAgent(), name, p.Description)
		}
	}
	for _, node := range sortedKeys(d.GetPlugs()) {
		if err := m.alone(all, d, node); err != nil {
			bad("%w", err)
			break // of the others the same is true
		}
	}
	for _, node := range sortedKeys(d.GetPlugs()) {
		if plug := d.GetPlugs()[node]; strings.ContainsAny(plug, "\n\r\x00") || plug == "" && len(m.plugNames()) > 0 {
			bad("the plug of node %s is empty or holds a line break", node)
		}
	}
	return errors.Join(errs...)
}

// otherName: agents list required parameters under their old names too (ipaddr, login).
func otherName(name string, d *v1.FenceDevice, m *Metadata) bool {
	for _, pair := range [][2]string{{"ip", "ipaddr"}, {"username", "login"}, {"password", "passwd"}} {
		for i, one := range pair {
			other := pair[1-i]
			if name != one || !m.has(other) {
				continue
			}
			if d.GetParameters()[other] != "" || d.GetParameters()[other+"_file"] != "" {
				return true
			}
		}
	}
	return false
}

// didYouMean finds a parameter that differs in how it is written only.
func didYouMean(key string, m *Metadata) string {
	plain := func(s string) string { return strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(s)) }
	for _, name := range slices.Sorted(maps.Keys(m.Parameters)) {
		if plain(name) == plain(key) || strings.HasPrefix(plain(name), plain(key)) && len(key) > 2 {
			return fmt.Sprintf(": do you mean %s?", name)
		}
	}
	return ""
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
