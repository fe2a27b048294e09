package manager

import (
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// iod ends volumes by itself when it finds the lease over. The manager may serve them again before it hears of that.
func TestVolumeThatIodHasEndedIsAnOutage(t *testing.T) {
	s := newCountry(t).site("east", false, 1)
	s.create("db", 8)
	s.do(&v1.AttachVolumeRequest{Volume: "data/db"})
	var before, after string
	s.inFiber(func() {
		g := s.m.groups[0]
		defer s.m.Lock(&g.change)()
		before = g.outage()
		ended := &iodpb.RemoveRequest{Volumes: [][]byte{g.Config().Volumes[0].Id}, Force: true}
		if _, err := s.m.Iod.Call(t.Context(), ended); err != nil {
			t.Error(err)
		}
		if err := g.align(t.Context()); err != nil {
			t.Error(err)
		}
		after = g.outage()
	})
	if before != "" || !strings.Contains(after, "data/db") {
		t.Errorf("the outage was %q, and then %q", before, after)
	}
}

// A disk may fail its users' requests, and then work again or fall silent before the manager has looked at it.
func TestFailedRequestIsAnOutage(t *testing.T) {
	s := newCountry(t).site("east", false, 1)
	s.create("db", 8)
	s.do(&v1.AttachVolumeRequest{Volume: "data/db"})
	outage := func() string {
		return s.do(&v1.ListDiskGroupsRequest{Imported: true}).(*v1.ListDiskGroupsResponse).Groups[0].Outage
	}
	s.put("db", 0, 1, 'a')
	if why := outage(); why != "" {
		t.Fatalf("before the failure: %s", why)
	}
	for _, d := range s.disks {
		d.Fault = func(*block.Request) error { return block.ErrIO }
	}
	if err := s.submit("db", block.Request{Op: block.Read, Length: mib, Data: make([]byte, mib)}); err == nil {
		t.Fatal("the read has not failed")
	}
	for _, d := range s.disks {
		d.Fault = nil
	}
	if why := outage(); !strings.Contains(why, "data/db") {
		t.Errorf("after the failure: %q", why)
	}
	s.c.runFor(outageLasts+time.Second, nil)
	if why := outage(); why != "" {
		t.Errorf("a minute later: %s", why)
	}
}
