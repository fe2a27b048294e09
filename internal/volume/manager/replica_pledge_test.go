package manager

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestClusterHearsWhyARoleCannotCome(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	hears := func(want string) {
		t.Helper()
		c.eventually("west says: "+want, func() bool {
			return west.do(&v1.PledgeReplicaRequest{}).(*v1.PledgeReplicaResponse).Unready == want
		})
	}
	hears("")
	east.do(&v1.PauseReplicaRequest{})
	hears("its link is paused")
	east.do(&v1.ResumeReplicaRequest{})
	hears("")
	east.cut = true
	hears("it is not connected to its Primary")
	west.do(&v1.TakeoverReplicaRequest{})
	hears("it is a Primary, and can't ask site east for newer writes")
	east.do(&v1.TakeoverReplicaRequest{Force: true})
	east.cut = false
	hears("two sites are its Primary")
}
