package external

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Family lists the agents of this package.
var Family = host.Family{
	Kinds: []host.Kind{
		packageScriptKind,
		packageServiceKind,
	},
	Adapt:   adaptProgram,
	Protect: protectOCFAddress,
}

// adaptProgram returns the agent of a type whose entry points are programs.
func adaptProgram(t *v1.ResourceType) *host.Kind {
	switch {
	case t.GetScript() != nil:
		return &host.Kind{Type: t, Run: runScript}
	case t.GetOcf() != nil:
		return &host.Kind{Type: t, Run: runOCF}
	}
	return nil
}

// protectOCFAddress has guard remove the address that an OCF agent brings up, on whichever card it is.
func protectOCFAddress(p host.Place, _ string, _ map[string]string, out *guardpb.Protect) (bool, error) {
	if address := addressOf(p.Host, p.Key()); address != "" {
		out.Addresses = append(out.Addresses, address+" ")
	}
	return false, nil
}
