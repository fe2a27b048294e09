package manager

import (
	"fmt"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestEndOfAProvisionalTakeoverNamesTheBunker(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	east.pair(c.site("vault", false, 1))
	east.do(&v1.AddSecondaryRequest{Secondary: &v1.NewSecondary{Site: "vault", Bunker: true}})
	c.runFor(10*time.Second, nil)
	west.cut = true
	c.runFor(10*time.Second, nil)
	west.do(&v1.TakeoverReplicaRequest{Provisional: true})
	answer := fmt.Sprint(west.do(&v1.TakeoverReplicaRequest{Force: true, DryRun: true}))
	if !strings.Contains(answer, "lacks all that site east has written to bunker vault") {
		t.Errorf("the dry run says %s", answer)
	}
}
