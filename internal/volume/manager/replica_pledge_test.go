package manager

import (
	"slices"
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

func TestCopyThatIsFarBehindIsNotReady(t *testing.T) {
	_, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	atEast, atWest := east.state(), west.state()
	for _, c := range []struct {
		lag, rate            int64
		synchronous, isReady bool
	}{
		{lag: 12 * mib, rate: mib}, {lag: 2 * mib}, {lag: 9 * mib, rate: mib, isReady: true},
		{lag: mib, isReady: true}, {lag: 12 * mib, synchronous: true, isReady: true},
	} {
		for _, l := range slices.Concat(atEast.Links, atWest.Links) {
			l.LagBytes, l.Rate, l.Listed = c.lag, c.rate, c.synchronous
		}
		if why := west.replica().whyUnreadyForMove(atWest); (why == "") != c.isReady {
			t.Errorf("%+v: west says %q", c, why)
		}
		if why := east.replica().sitesBehind(atEast)["west"]; (why == "") != c.isReady {
			t.Errorf("%+v: east says %q", c, why)
		}
	}
}
