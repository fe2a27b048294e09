package machine

import (
	"cmp"
	"context"
	"net"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/guest/virt"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// domainOf a resource of type Libvirt, and the directory of libvirt's sockets.
func (m *Machine) domainOf(r *v1.Resource) (dir, name string) {
	a := state.Attributes(r, nil, m.Host.Node)
	return cmp.Or(a["RunDir"], virt.RunDir), a["Domain"]
}

func (m *Machine) dialDomain(ctx context.Context, r *v1.Resource, screen bool) (net.Conn, error) {
	dir, name := m.domainOf(r)
	if virt.Process(dir, name) == 0 {
		return nil, refuse(api.CodeConflict, "%s does not run on %s", r.GetName(), m.Host.Node)
	}
	ctx, cancel := context.WithTimeout(ctx, guestPatience)
	defer cancel()
	dial := virt.Serial
	if screen {
		dial = virt.Screen
	}
	conn, err := dial(ctx, dir, name)
	if err != nil {
		return nil, refuse(api.CodeConflict, "domain %s: %v", name, err)
	}
	return conn, nil
}
