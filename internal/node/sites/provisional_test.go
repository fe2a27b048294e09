package sites_test

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

func (x *site) serveProvisionally() *state.Refused {
	begin := &statepb.ChangeSites_BeginProvisional{BeginProvisional: group}
	refused := x.apply(changeSites(&statepb.ChangeSites{What: begin}))
	if refused == nil {
		x.online()
	}
	return refused
}

// bothServe returns sites that have met again after a provisional takeover.
func bothServe(t *testing.T) (w *world, east, west *site) {
	w, east, west = twoSites(t)
	if west.serveProvisionally() == nil {
		t.Fatal("a provisional takeover is allowed while the holder answers")
	}
	w.split(east, west, true)
	w.run(long)
	w.twiceAllowed = true
	west.serveProvisionally()
	w.run(long)
	clear(w.cut)
	w.run(long)
	w.expect("E1: nobody has chosen", "east", "west")
	if why := sites.RefuseMove(east.s, group, "west"); !strings.Contains(why, "site elect") || !west.takeOver() {
		t.Fatalf("a move or a takeover is allowed: %q", why)
	}
	if loss := sites.Losses(east.s, "west")[0]; !strings.Contains(loss.GetOutcome(), "loses all") {
		t.Fatalf("the forecast: %v", loss)
	}
	return w, east, west
}

func TestProvisionalSiteWins(t *testing.T) {
	w, east, west := bothServe(t)
	east.operate(v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, "")
	w.run(long)
	if sites.RefuseMove(east.s, group, "west") == "" {
		t.Fatal("UNSAFE: a move of the stopped group stands in for the election")
	}
	if why := sites.RefuseElected(east.s, group, "west"); why != "" {
		t.Fatal(why)
	}
	move := east.operate(v1.OperationKind_OPERATION_KIND_SITE_SWITCH, west.name)
	west.mustRun("it gets the ticket")
	if ended(t, move, done, "at site west"); !state.HoldsTicket(west.s, group) || state.IsProvisional(west.s, group) {
		t.Fatalf("west has %v", west.s.GetSites().GetTickets())
	}
}

func TestProvisionalSiteYields(t *testing.T) {
	w, east, west := bothServe(t)
	west.apply(changeSites(&statepb.ChangeSites{What: &statepb.ChangeSites_EndProvisional{EndProvisional: group}}))
	w.run(long)
	east.mustRun("west has yielded")
}

func TestProvisionalTakeoverAndPowerCuts(t *testing.T) {
	w, east, west := bothServe(t)
	east.powerOff()
	east.powerOn()
	west.mustRun("east does not start beside it")
	w.split(east, west, true)
	west.mustRun("east remembers the takeover")
	clear(w.cut)
	west.powerOff()
	west.powerOn()
	w.run(2 * long)
	w.expect("neither site knows what counts")
	west.powerOff()
	w.run(long)
	east.takeOver()
	w.run(long)
	east.mustRun("a person has decided")
}

func (x *site) mustRun(what string) {
	x.t.Helper()
	for range long / step {
		x.run(step)
		x.expect(what, x.name)
	}
}
