package lab

import (
	"fmt"
	"strings"
	"testing"
)

// A DiskGroup resource makes a node's own disk group the cluster's. That does not bring its disks to the standby.
func TestStandbyNeedsTheDisks(t *testing.T) {
	s := fsSite{site: newStorageSite(t, Options{})}
	disk, drill := s.Dir()+"/own.disk", "group drill own --node n2"
	s.holdfast("n1", "disk init --create 64M "+disk+"{1,2}")
	s.holdfast("n1", "dg create own "+disk+"{1,2}")
	s.holdfast("n1", "volume create own/v --size 8M --mirrors 2")
	s.holdfast("n2", "disk init --create 64M "+disk+"3")
	s.holdfast("n2", "dg create own "+disk+"3")
	s.holdfast("n2", "dg deport own")
	s.holdfast("n1", "dg deport own")
	s.holdfast("n1", fmt.Sprintf("apply -f - <<<'%s'", `{kind: Group, name: own, systemList: [n1, n2],
		dependsOn: [{group: cvm, location: local, rigidity: firm}],
		resources: [{name: own-disks, type: DiskGroup, attributes: {DiskGroup: own}}]}`))
	s.awaitProbed("n1", "own")
	s.holdfast("n1", "group online own --node n1")
	says := func(words string) {
		s.eventually("the drill says: "+words, func() bool {
			out, err := s.Output(s.ctx, "n1", "bash", "-c", s.rec.Binary+" "+drill)
			return strings.Contains(fmt.Sprint(string(out), err), words)
		})
	}
	says("no disk of group own can be seen") // n2's group of that name is another one
	s.holdfast("n1", "disk share "+disk+"1")
	says("disk own02 of group own can't be seen")
	s.holdfast("n1", "disk share "+disk+"2")
	says("would come online on n2")
}
