// Package machine answers MachineService for one node: it reads logs, measures load, connects to guests, and turns the
// commands of earlier clients into operations. Package api has judged the caller's role, and has found the node.
//
//	M1  only the listed commands and flags are taken, and no program runs for them
//	M2  a preview is a plan, and changes nothing
//	M3  a request reaches only the resources of the group that it names, since roles are given for groups
//	M4  connections and their output are bounded
package machine

import (
	"context"
	"fmt"
	"os"
	"sync"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/operation/runhost"
)

// Options of a machine.
type Options struct {
	State func(context.Context) (*statepb.State, error)
	// Host runs the node's resources.
	Host *host.Host
	// Runs carries operations out.
	Runs func() *runhost.Host
	// Log is where the daemons write. Unless it is a plain file, the journal has their lines.
	Log *os.File
}

// A Machine implements [apiserver.MachineServiceHandler].
type Machine struct {
	Options
	// refusals has a failed *v1.Run by the id of a command.
	refusals sync.Map

	mu     sync.Mutex
	guests map[string]*guestLine
}

var _ apiserver.MachineServiceHandler = (*Machine)(nil)

// New makes a machine.
func New(o Options) *Machine {
	return &Machine{Options: o, guests: map[string]*guestLine{}}
}

func refuse(code, format string, args ...any) error {
	return api.Answered(&api.Refusal{Code: code, Message: fmt.Sprintf(format, args...)})
}

// resource of a group, and its place here: M3.
func (m *Machine) resource(ctx context.Context, group, name string) (*v1.Resource, host.Place, error) {
	st, err := m.State(ctx)
	if err != nil {
		return nil, host.Place{}, err
	}
	for _, r := range st.GetGroups()[group].GetResources() {
		if r.GetName() == name {
			return r, m.Host.Place(host.Key{Group: group, Resource: name}), nil
		}
	}
	return nil, host.Place{}, refuse(api.CodeNotFound, "group %q has no resource %q", group, name)
}
