package sitedrill

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

var (
	// runInside are the types that need nothing but what the sandbox has.
	runInside = strings.Fields(`Apache Application Container ElifNone FileNone FileOnOff FileOnOnly HAProxy Mount MySQL
		Named Nginx PostgreSQL Process SambaServer VirtualMachine`)
	// stubbed are those that the drill replaces, or that act outside of it. All other types refuse (D3).
	stubbed = strings.Fields(`CVMVolDg DNS DiskGroup FirewallMark IP IPMultiNIC MultiNIC NIC Phantom Proxy
		RemoteGroup Replica ReplicaPrimary Route SourceAddress Subnet Volume`)
)

func isUnit(t *v1.ResourceType) bool {
	return t.GetSystemd() != nil || t.GetAgent() == nil && t.GetName() == "SystemdUnit"
}

// runsInside decides a resource's part in a drill: it runs, is a stub, or makes the drill refuse.
func runsInside(r *v1.Resource, t *v1.ResourceType) (bool, error) {
	starts := state.Enabled(r) && !r.GetMonitorOnly() && (r.AutoStart == nil || r.GetAutoStart())
	isBundled := t.GetAgent() == nil // a cluster's own type may have the name of a bundled one
	isStub := r.GetInSiteDrill() == "stub" || isBundled && slices.Contains(stubbed, r.GetType())
	// These may drive the kernel, as an iSCSI target does, so an administrator must vouch for them.
	// A promotable agent talks to the cluster, which the sandbox lacks.
	mayRun := (t.GetOcf() != nil || t.GetScript() != nil || isUnit(t)) && !t.GetPromotable()
	switch {
	case !starts:
		return false, nil
	case isStub && len(r.GetChecks()) > 0:
		return false, fmt.Errorf("a drill replaces its resource %s, and would skip its checks: "+
			"move them to a resource that runs in the drill", r.GetName())
	case isStub:
		return false, nil
	case isBundled && slices.Contains(runInside, r.GetType()), mayRun && r.GetInSiteDrill() == "run":
		return true, nil
	case mayRun:
		return false, fmt.Errorf("a drill does not know what its resource %s does: give the resource "+
			"inSiteDrill: run to start it in the sandbox, or inSiteDrill: stub to drill without it", r.GetName())
	}
	return false, fmt.Errorf("its resource %s has the type %s, which a drill can't isolate: give the resource "+
		"inSiteDrill: stub to drill without it", r.GetName(), r.GetType())
}
