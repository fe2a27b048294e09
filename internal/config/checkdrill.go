package config

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// inSiteDrill refuses a part that no drill could give the resource.
func (c *checker) inSiteDrill(p protoyaml.Path, r *v1.Resource, t *v1.ResourceType) {
	switch at, part := p.Field("inSiteDrill"), r.GetInSiteDrill(); {
	case part == "run" && t.GetAgent() == nil && t.GetName() != "SystemdUnit":
		c.fault(at, "is run, but type "+t.GetName()+" has no OCF, script or systemd agent",
			"remove it, so that the type decides, or write stub")
	case part == "run" && t.GetPromotable():
		c.fault(at, "is run, but a promotable agent needs the cluster, which a drill does not reach", "write stub")
	case part == "stub" && len(r.GetChecks()) > 0:
		c.fault(at, "is stub, so a drill would skip the resource's checks",
			"move them to a resource that runs in the drill")
	}
}
