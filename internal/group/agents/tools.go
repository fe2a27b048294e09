package agents

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

var errNotInstalled = errors.New("is not installed on this node")

// installed returns the path of the first of these programs that the node has.
func installed(names ...string) (string, error) {
	for _, name := range names {
		dirs := filepath.SplitList(strings.TrimPrefix(defaultPath, "PATH="))
		if filepath.IsAbs(name) {
			dirs = []string{"/"}
		}
		for _, dir := range dirs {
			if file := filepath.Join(dir, name); executable(file) == nil {
				return file, nil
			}
		}
	}
	return "", final{fmt.Errorf("%s %w", names[0], errNotInstalled)}
}

// output runs a program that has to succeed, and returns the end of what it printed.
func (p place) output(ctx context.Context, l launch) (string, error) {
	l.output = maxOutput
	o, err := p.run(ctx, l)
	if err == nil && o.status != 0 {
		err = o.failure(l)
	}
	return o.output, err
}

// tool is output for a program that is known by its name.
func (p place) tool(ctx context.Context, name string, args ...string) (string, error) {
	file, err := installed(name)
	if err != nil {
		return "", err
	}
	return p.output(ctx, launch{argv: append([]string{file}, args...)})
}

// do is tool for a program whose output is of no interest.
func (p place) do(ctx context.Context, name string, args ...string) error {
	_, err := p.tool(ctx, name, args...)
	return err
}

// A setting is a type whose resources are a state of the kernel or of another machine, and no process.
type setting struct {
	name, description, notes string
	attributes               []*v1.Attribute
	// sharedData is that of the type; tools are the programs that a drill looks for.
	sharedData bool
	tools      []string
	check      func(a map[string]string) []error
	// look is the monitor. up and down can be repeated, and down is the clean, too.
	look     func(ctx context.Context, r subject) (agent.Result, error)
	up, down func(ctx context.Context, r subject) error
}

// subject is the resource that a call is about.
type subject struct {
	place
	a map[string]string
}

func (s setting) kind() kind {
	k := kind{
		typ: &v1.ResourceType{
			Name: s.name, Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true, Description: s.description,
			Attributes: s.attributes, SharedData: s.sharedData,
			Limits: &v1.Limits{MonitorInterval: seconds(20), OfflineMonitorInterval: seconds(60),
				MonitorTimeout: seconds(30)},
		},
		notes: s.notes, check: s.check, run: s.run,
	}
	if s.up == nil {
		k.typ.Operations = v1.Operations_OPERATIONS_NONE
		return k
	}
	l := k.typ.Limits
	l.OnlineTimeout, l.OfflineTimeout, l.CleanTimeout = seconds(300), seconds(300), seconds(120)
	l.OnlineWaitLimit = proto.Uint32(0)
	k.drill = func(_ context.Context, _ map[string]string, d *findings) {
		for _, name := range s.tools {
			d.installed(installed(name))
		}
		if len(s.tools) == 0 {
			d.ok("it needs no program")
		}
	}
	return k
}

func (d *findings) installed(file string, err error) {
	if err != nil {
		d.missing("%v", err)
		return
	}
	d.ok("%s is there and executable", file)
}

func (s setting) run(ctx context.Context, h *Host, c agent.Call) (result agent.Result) {
	r := subject{place{h: h, group: c.Group, resource: c.Resource}, c.Attributes}
	var err error
	switch c.Entry {
	case agent.Monitor:
		result, err = s.look(ctx, r)
	case agent.Online:
		err = s.up(ctx, r)
	case agent.Offline, agent.Clean:
		err = s.down(ctx, r)
	}
	if err != nil {
		return failed(err)
	}
	return result
}

// Results of a look.
func isUp() (agent.Result, error) { return found(true, false, ""), nil }

func isDown(format string, args ...any) (agent.Result, error) {
	return found(false, false, fmt.Sprintf(format, args...)), nil
}

func isFailing(format string, args ...any) (agent.Result, error) {
	return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: fmt.Sprintf(format, args...)}, nil
}

func isImpaired(format string, args ...any) (agent.Result, error) {
	r := found(true, false, fmt.Sprintf(format, args...))
	r.Confidence = 50
	return r, nil
}

// isHere: this node has brought the resource online. That tells nodes apart where all of them see the same thing.
func (p place) isHere() bool    { return p.record().Stage == started }
func (p place) markHere() error { return p.save(record{Stage: started}) }

const notHere = "this node has not brought it online"

// rules collect what is wrong with attributes. An attribute that is not given breaks none.
type rules struct {
	a    map[string]string
	errs []error
}

func (r *rules) must(name string, holds bool, what string) {
	if r.a[name] != "" && !holds {
		r.errs = append(r.errs, faultOf(name, "%q is not %s", r.a[name], what))
	}
}

func (r *rules) matches(name string, pattern *regexp.Regexp, what string) {
	r.must(name, pattern.MatchString(r.a[name]), what)
}

func (r *rules) between(name string, least, most int64) {
	n, err := strconv.ParseInt(r.a[name], 10, 64)
	r.must(name, err == nil && n >= least && n <= most, fmt.Sprintf("between %d and %d", least, most))
}

// each word of a list must be valid.
func (r *rules) each(name string, valid func(string) bool, what string) {
	for _, w := range listed(r.a[name]) {
		if !valid(w) {
			r.errs = append(r.errs, faultOf(name, "%q is not %s", w, what))
		}
	}
}

// checkBy makes the check of a type.
func checkBy(apply func(r *rules)) func(map[string]string) []error {
	return func(a map[string]string) []error {
		r := &rules{a: a}
		apply(r)
		return r.errs
	}
}

// listed are the words of a list that was checked.
func listed(s string) []string {
	all, _ := shellwords.Split(s)
	return all
}

// number of an attribute that was checked; 0 if it is empty.
func number(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}

var endpointPattern = regexp.MustCompile(`^(\w[\w.-]*|\[[0-9a-fA-F:.]+\])(?::([1-9]\d{0,4}))?$`)

const anEndpoint = "a host with an optional port, such as 10.0.0.1, db1:5433 or [2001:db8::1]"

func isEndpoint(s string) bool {
	m := endpointPattern.FindStringSubmatch(s)
	return m != nil && number(m[2]) <= 65535
}

// withPort gives an endpoint that has no port the usual one.
func withPort(endpoint, usual string) string {
	if m := endpointPattern.FindStringSubmatch(endpoint); m != nil && m[2] == "" {
		return endpoint + ":" + usual
	}
	return endpoint
}
