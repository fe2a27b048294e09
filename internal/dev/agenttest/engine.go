package agenttest

import (
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Engine is as much of an engine as a runtime and a host need.
type Engine struct {
	T       testing.TB
	Host    *host.Host
	Rt      *agent.Runtime
	began   time.Time
	Done    chan agent.Done
	Desired agent.Desired
	Status  map[string]*v1.ResourceStatus
	Intent  uint64
}

func NewEngine(t testing.TB, h *host.Host, g *v1.Group) *Engine {
	types := map[string]*v1.ResourceType{}
	for _, f := range h.Families {
		for _, k := range f.Kinds {
			types[k.Type.Name] = k.Describe()
		}
	}
	e := &Engine{T: t, Host: h, Rt: agent.New("n1"), began: time.Now(), Done: make(chan agent.Done, 100),
		Status: map[string]*v1.ResourceStatus{}}
	e.Desired = agent.Desired{Incarnation: 1, MayAct: true, Groups: []agent.Group{{Config: g, Types: types}}}
	return e
}

func (e *Engine) Now() time.Duration { return time.Since(e.began) + 1 }

func (e *Engine) Order(intent uint64, want v1.Want) {
	e.Desired.Groups[0].Intent, e.Desired.Groups[0].Want = intent, want
	e.Rt.Desire(e.Now(), time.Now().UnixMilli(), e.Desired)
}

// Until runs the engine until ok.
func (e *Engine) Until(what string, ok func() bool) {
	e.T.Helper()
	deadline := time.After(time.Minute)
	for {
		a := e.Rt.Take()
		for _, g := range a.Protect {
			for _, d := range e.Desired.Groups {
				if d.Config.Name == g {
					if _, err := e.Host.Protect(d.Config, nil); err != nil {
						e.T.Fatal(err)
					}
				}
			}
		}
		for _, token := range a.Cancel {
			e.Host.Cancel(token)
		}
		for _, c := range a.Calls {
			e.Host.Run(c, func(r agent.Result) { e.Done <- agent.Done{Token: c.Token, Result: r} })
		}
		for _, rep := range a.Reports {
			for name, s := range rep.Resources {
				e.Status[name] = s
			}
			e.Intent = rep.Intent
		}
		for _, g := range a.Gone {
			e.Host.Release(g)
		}
		if ok() {
			return
		}
		wake := time.NewTimer(max(0, a.Wake-e.Now()))
		if a.Wake == 0 {
			wake.Stop()
		}
		select {
		case d := <-e.Done:
			e.Rt.Done(e.Now(), time.Now().UnixMilli(), d)
		case n := <-e.Host.Notices():
			e.Rt.Notify(e.Now(), n)
		case <-wake.C:
			e.Rt.Tick(e.Now())
		case <-deadline:
			e.T.Fatalf("never: %s; %v", what, e.Status)
		}
		wake.Stop()
	}
}

func (e *Engine) All(s v1.ResourceState) func() bool {
	return func() bool {
		for _, r := range e.Desired.Groups[0].Config.Resources {
			if st := e.Status[r.Name]; st.GetState() != s ||
				st.GetActivity() != v1.ResourceActivity_RESOURCE_ACTIVITY_NONE {
				return false
			}
		}
		return e.Intent == e.Desired.Groups[0].Intent
	}
}
