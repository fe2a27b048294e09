package systemd

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Family lists the agents of this package.
var Family = host.Family{
	Kinds: []host.Kind{
		systemdUnitKind,
	},
	Adapt:   adaptUnit,
	Protect: protectUnit,
}

// adaptUnit returns the agent of a type that stands for a unit.
func adaptUnit(t *v1.ResourceType) *host.Kind {
	if t.GetSystemd() == nil {
		return nil
	}
	return &host.Kind{Type: t, Check: systemdUnitKind.Check, Run: runSystemdUnit}
}

// protectTime is how long systemd may take to say where a unit will run.
const protectTime = host.KillTime

// protectUnit has guard stop the control groups of a unit and of its members.
func protectUnit(p host.Place, typ string, a map[string]string, out *guardpb.Protect) (bool, error) {
	name := buses.Of(p.Host).unitOf(p.Key()) // for types of other names; they are monitored before they are started
	if typ == systemdUnitKind.Type.GetName() {
		name = unitName(a["Unit"])
	}
	if name == "" {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(p.Host.Context(), protectTime)
	defer cancel()
	u := unit{h: p.Host, key: p.Key(), name: name}
	out.OtherCgroups = append(out.OtherCgroups, p.Logins()...)
	return true, u.withMembers(ctx, func(u unit, ctx context.Context) error {
		dir, err := u.cgroup(ctx)
		if err == nil && dir != "" {
			out.OtherCgroups = append(out.OtherCgroups, dir)
		}
		return err
	})
}
