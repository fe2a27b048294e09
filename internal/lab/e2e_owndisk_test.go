package lab

import (
	"fmt"
	"testing"
)

// A DiskGroup resource makes a node's own disk group the cluster's. That does not bring its disks to the standby.
func TestStandbyNeedsTheDisks(t *testing.T) {
	s := fsSite{site: newSite(t, Options{Sample: "volumes"})}
	disk, drill := s.Dir()+"/own.disk", "group drill own --node n2"
	s.holdfast("n1", "disk init --create 64M "+disk)
	s.holdfast("n1", "dg create own "+disk)
	s.holdfast("n1", "dg deport own")
	s.holdfast("n1", fmt.Sprintf("apply -f - <<<'%s'", `{kind: Group, name: own, systemList: [n1, n2],
		dependsOn: [{group: cvm, location: local, rigidity: firm}],
		resources: [{name: own-disks, type: DiskGroup, attributes: {DiskGroup: own}}]}`))
	s.holdfast("n1", "group online own --node n1")
	s.refused("n1", "holdfast disk share", s.rec.Binary+" "+drill)
	s.holdfast("n1", "disk share "+disk)
	s.eventually("the drill passes", func() bool {
		_, err := s.Output(s.ctx, "n1", "bash", "-c", s.rec.Binary+" "+drill)
		return err == nil
	})
}
