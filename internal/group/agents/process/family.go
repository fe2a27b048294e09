package process

import (
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Family lists the agents of this package.
var Family = host.Family{
	Kinds: []host.Kind{
		processKind,
		applicationKind,
		fileOnOffKind,
		fileOnOnlyKind,
		fileNoneKind,
		elifNoneKind,
		phantomKind,
	},
	Protect: protectLogins,
}

// protectLogins has guard stop the login sessions into which an Application's processes have moved.
func protectLogins(p host.Place, typ string, _ map[string]string, out *guardpb.Protect) (bool, error) {
	if typ == applicationKind.Type.GetName() && out.Cgroup != "" {
		out.OtherCgroups = append(out.OtherCgroups, p.Logins()...)
	}
	return false, nil
}
