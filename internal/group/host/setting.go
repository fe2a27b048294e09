package host

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
)

// A Setting is a type whose resources are a state of the kernel or of another machine, and no process.
type Setting struct {
	Name, Description, Notes string
	Attributes               []*v1.Attribute
	// SharedData is that of the type; tools are the programs that a drill looks for.
	SharedData bool
	Tools      []string
	// Files are the attributes that name a file which it reads.
	Files []string
	Check func(a map[string]string) []error
	// Look is the monitor. up and down can be repeated, and down is the clean, too.
	Look     func(ctx context.Context, r Subject) (agent.Result, error)
	Up, Down func(ctx context.Context, r Subject) error
}

// Subject is the resource that a call is about.
type Subject struct {
	Place
	Attributes map[string]string
}

func (s Setting) Kind() Kind {
	k := Kind{
		Type: &v1.ResourceType{
			Name: s.Name, Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true, Description: s.Description,
			Attributes: s.Attributes, SharedData: s.SharedData,
			Limits: &v1.Limits{MonitorInterval: attr.Seconds(20), OfflineMonitorInterval: attr.Seconds(60),
				MonitorTimeout: attr.Seconds(30)},
		},
		Notes: s.Notes, Check: s.Check, Run: s.Run,
	}
	if s.Up == nil {
		k.Type.Operations = v1.Operations_OPERATIONS_NONE
		return k
	}
	l := k.Type.Limits
	l.OnlineTimeout, l.OfflineTimeout, l.CleanTimeout = attr.Seconds(300), attr.Seconds(300), attr.Seconds(120)
	l.OnlineWaitLimit = proto.Uint32(0)
	k.Drill = func(_ context.Context, a map[string]string, d *Findings) {
		for _, attribute := range s.Files {
			d.file(attribute, a[attribute])
		}
		for _, name := range s.Tools {
			d.Installed(Installed(name))
		}
		if len(s.Tools) == 0 {
			d.OK("it needs no program")
		}
	}
	return k
}

func (s Setting) Run(ctx context.Context, h *Host, c agent.Call) (result agent.Result) {
	r := Subject{h.Place(KeyOf(c)), c.Attributes}
	var err error
	switch c.Entry {
	case agent.Monitor:
		result, err = s.Look(ctx, r)
	case agent.Online:
		err = s.Up(ctx, r)
	case agent.Offline, agent.Clean:
		err = s.Down(ctx, r)
	}
	if err != nil {
		return Failed(err)
	}
	return result
}

// Results of a look.
func IsUp() (agent.Result, error) { return Found(true, false, ""), nil }

func IsDown(format string, args ...any) (agent.Result, error) {
	return Found(false, false, fmt.Sprintf(format, args...)), nil
}

func IsFailing(format string, args ...any) (agent.Result, error) {
	return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: fmt.Sprintf(format, args...)}, nil
}

func IsImpaired(format string, args ...any) (agent.Result, error) {
	r := Found(true, false, fmt.Sprintf(format, args...))
	r.Confidence = 50
	return r, nil
}

// IsHere: this node has brought the resource online. That tells nodes apart where all of them see the same thing.
func (p Place) IsHere() bool { return p.Record().Stage == Started }

func (p Place) MarkHere() error { return p.Save(Record{Stage: Started}) }

const NotHere = "this node has not brought it online"
