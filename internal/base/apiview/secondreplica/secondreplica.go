// Package secondreplica finds the resources that mean "the only replica" of a disk group.
package secondreplica

import (
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
)

// Warning says which resources could not start beside a second replica; empty: all could.
func Warning(c *v1.Configuration, first *v1.ReplicaInfo) string {
	var names []string
	for _, g := range c.GetGroups() {
		for _, r := range g.GetResources() {
			usesOne := r.GetType() == "Replica" || r.GetType() == "ReplicaPrimary" || r.GetType() == "ReplicaSnapshot"
			if usesOne && r.GetAttributes()["DiskGroup"] == first.GetGroup() && r.GetAttributes()["Replica"] == "" {
				names = append(names, r.GetName())
			}
		}
	}
	if len(names) == 0 {
		return ""
	}
	// The console of an earlier release looks for the first words.
	return fmt.Sprintf("warning: beside a second replica, %s can't start, so no failover works. Give these "+
		"resources the attribute Replica: %s, at each site.", human.List(names), first.GetName())
}
