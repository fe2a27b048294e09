package manager

import (
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// What people ask for gets an error where it breaks a rule. These checks are about the manager's own steps, and stand
// before a change reaches iod or the disks.

// checkAmendment, which the manager has decided by itself.
func (g *group) checkAmendment(c *records.Draft) {
	for _, v := range c.Next.Volumes {
		old := layout.ByID(c.Old, v.Id)
		switch {
		case old == nil:
			invariant.Broken("an amendment creates volume %s", v.Name)
		case records.Startable(old) && !records.Startable(v) && !g.LostToCut(c.Next, v):
			invariant.Broken("V4: an amendment takes the last complete copy of volume %s", v.Name)
		case !records.Startable(old) && records.Startable(v):
			invariant.Broken("V10: an amendment calls a copy of volume %s complete, and nothing proves that", v.Name)
		}
	}
}

// checkDraft before iod gets its tables.
func checkDraft(c *records.Draft) {
	for _, t := range c.Tables {
		v := layout.ByID(c.Next, t.Volume)
		invariant.Check(v != nil, "V1: iod gets only tables of volumes that the change records")
		invariant.Check(records.Startable(v), "V9: iod gets no table of a volume without a complete copy")
		if !invariant.Thorough {
			continue
		}
		if recorded, err := layout.Table(c.Next, v); err != nil || !sameButGeneration(t, recorded) {
			invariant.Broken("V1: the table of volume %s is not that of its record: %v", v.Name, err)
		}
	}
}

func sameButGeneration(a, b *tablepb.Table) bool {
	b = proto.CloneOf(b)
	b.Generation = a.Generation
	return proto.Equal(a, b)
}

// checkCommit before records go to the disks.
func (g *group) checkCommit(next *recordpb.Group) {
	invariant.Check(g.change.Held(), "V2: who changes a group has its lock")
	invariant.Check(string(next.Id) == string(g.Config().Id), "a change belongs to the group whose disks get it")
	if !invariant.Thorough {
		return
	}
	if err := layout.Check(next); err != nil {
		invariant.Broken("the records of group %s are not valid: %v", next.Name, err)
	}
}
