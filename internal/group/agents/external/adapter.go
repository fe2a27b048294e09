package external

import (
	"context"
	"sync"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// adapter is what agents that are programs have in common: a resource, and the call that is carried out.
type adapter struct {
	host.Place
	call agent.Call
	env  []string
}

// adapted is what is remembered of a resource of such an agent between calls.
type adapted struct {
	// online: it was seen online, or brought online, and nothing has said otherwise since.
	online bool
	// stopping: offline was called. What is left in its control group when the monitor says offline is ended then.
	stopping bool
	// informed: info has been called since it came online.
	informed bool
	// address that it brings up, with its full length: guard can take it down without the agent.
	address string
}

// memory has that for the resources of one host.
type memory struct {
	mu      sync.Mutex
	adapted map[host.Key]adapted
}

var adapterMemories = host.State[*memory]{New: func(*host.Host) *memory {
	return &memory{adapted: map[host.Key]adapted{}}
}}

func (a adapter) recall() adapted {
	m := adapterMemories.Of(a.Host)
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.adapted[a.Key()]
}

func (a adapter) remember(change func(*adapted)) {
	m := adapterMemories.Of(a.Host)
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.adapted[a.Key()]
	change(&s)
	if s == (adapted{}) {
		delete(m.adapted, a.Key())
	} else {
		m.adapted[a.Key()] = s
	}
}

// offlineNow forgets what was true while it was online.
func (a adapter) offlineNow() {
	a.remember(func(s *adapted) { *s = adapted{address: s.address} })
}

func (a adapter) forgetAll() { a.remember(func(s *adapted) { *s = adapted{} }) }

// addressOf is the address that a resource of an agent that is a program brings up; empty: none that is known.
func addressOf(h *host.Host, k host.Key) string {
	m := adapterMemories.Of(h)
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.adapted[k].address
}

// launch of a program of the agent.
func (a adapter) launch(argv ...string) host.Launch {
	return host.Launch{Argv: argv, Env: a.env, Nice: int(a.call.Definition.GetScriptPriority())}
}

// begin runs the program that brings the resource online. What it leaves running is the service; what it leaves when it
// fails is for clean.
func (a adapter) begin(ctx context.Context, l host.Launch, success func(host.Outcome) bool) (host.Outcome, error) {
	l.Service, l.Keep = true, true
	a.Host.Watcher.Set(a.Key(), nil)
	if err := a.Save(host.Record{Starting: true}); err != nil {
		return host.Outcome{Status: -1}, err
	}
	o, err := a.Run(ctx, l)
	if err != nil || !success(o) {
		if ferr := a.ForgetRecord(); err == nil && ferr != nil {
			err = ferr
		}
		return o, err
	}
	r := host.Record{Forked: true}
	if a.Host.Cgroup == "" {
		members, err := a.Members()
		if err != nil {
			return o, err
		}
		if len(members) > 0 {
			r.Session = members[0].Session
		}
	}
	return o, a.Save(r)
}

// watch has the end of a process that the service stands on told, if that is wanted, and says whether it will be. It
// never makes polling needless: there may be more to the service than processes.
func (a adapter) watch(online bool) (partly bool) {
	switch {
	case !online || !a.call.Watch:
		a.Host.Watcher.Set(a.Key(), nil)
		return false
	case a.Host.Watcher.Holds(a.Key()):
		return true
	case a.Host.Cgroup != "" && !host.Populated(a.ServiceDir()):
		a.Host.Watcher.Set(a.Key(), nil)
		return false
	}
	members, err := a.Members()
	return err == nil && a.Host.Watcher.Set(a.Key(), host.Roots(members))
}

// CheckType finds what is wrong with the agent of a type as far as this machine can tell.
func CheckType(t *v1.ResourceType) []error {
	switch {
	case t.GetScript() != nil:
		return checkScripts(t)
	case t.GetOcf() != nil:
		return checkOCF(t)
	}
	return nil
}
