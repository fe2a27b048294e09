package diskgroup

import (
	"errors"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

func inCluster(name string) Host {
	h := host(name)
	h.Cluster = ondisk.ID{9}
	return h
}

// Two nodes with disks of their own. What the cluster has committed is decided, however few disks are left; the node that had the group
// can't change it any more, and nobody else gets it without a word.
func TestCluster(t *testing.T) {
	w := newWorld(1, 3)
	old, err := w.createOn(inCluster("a"), "d1", "d2", "d3")
	if err == nil {
		err = w.commit(old, with(old.Config(), "first"))
	}
	if err != nil {
		t.Fatal(err)
	}
	w.off(true, "d1", "d2") // with node a
	m, err := w.importGroup(inCluster("b"), ImportOptions{})
	if err != nil || valueOf(t, m.Config()) != "first" {
		t.Fatalf("one disk of three is left: %v", err)
	}
	if err := w.commit(m, with(m.Config(), "second")); err != nil {
		t.Fatal(err)
	}
	w.off(false, "d1", "d2")
	if err := w.commit(old, with(old.Config(), "late")); !errors.Is(err, ErrTaken) {
		t.Errorf("the old node changes the group: %v", err)
	}
	_, err = w.importGroup(host("c"), ImportOptions{})
	mustRefuse(t, err, ErrInUse, "by host b")
	_, err = w.importGroup(host("c"), ImportOptions{Clear: true})
	mustRefuse(t, err, ErrMissing, "the record of its cluster is missing")
	mustRefuse(t, err, ErrMissing, "all disks are here")
	w.off(true, "d1")
	_, err = w.importGroup(host("c"), ImportOptions{Clear: true})
	mustRefuse(t, err, ErrMissing, "also missing or damaged: d")
	w.off(false, "d1")
	m, err = w.importGroup(inCluster("a"), ImportOptions{})
	if err != nil || valueOf(t, m.Config()) != "second" {
		t.Errorf("back on the first node: %v", err)
	}
}

// A group that was a host's own is the cluster's from the first import for it on.
func TestClusterTakesGroup(t *testing.T) {
	w, m := group(t, 3)
	w.deport(t, m)
	m, err := w.importGroup(inCluster("a"), ImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if err := w.commit(m, with(m.Config(), "new")); err != nil {
		t.Fatal(err)
	}
	w.off(true, "d1", "d2")
	if m, err = w.importGroup(inCluster("b"), ImportOptions{}); err != nil || valueOf(t, m.Config()) != "new" {
		t.Errorf("one disk of three is left: %v", err)
	}
}

// Two nodes take a group at the same moment. The one that the cluster's record does not let in has not touched a disk: its server would have kept
// the other one out.
func TestRecordLetsIn(t *testing.T) {
	w := newWorld(1, 3)
	if _, err := w.createOn(inCluster("a"), "d1", "d2", "d3"); err != nil {
		t.Fatal(err)
	}
	p, err := w.find(inCluster("b")).Plan(inCluster("b"), ImportOptions{}, w.id)
	if err != nil {
		t.Fatal(err)
	}
	late, work := Start(p)
	if len(work) != 1 || w.disk(work[0].Path).own != "cluster" {
		t.Errorf("%d copies are written to before the record", len(work))
	}
	m, err := w.importGroup(inCluster("c"), ImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	before := w.writes
	w.run(late, work)
	if !late.Ended() || w.writes != before {
		t.Errorf("the late one has ended: %t (%v), after %d writes", late.Ended(), late.Outcome(), w.writes-before)
	}
	if err := w.commit(m, with(m.Config(), "next")); err != nil || len(m.Failed()) > 0 {
		t.Errorf("the other one goes on: %v, without %v", err, m.Failed())
	}
}

// A node that steps in for the last one does not take the group from another that has already done so.
func TestImportAfter(t *testing.T) {
	w := newWorld(1, 3)
	if _, err := w.createOn(inCluster("a"), "d1", "d2", "d3"); err != nil {
		t.Fatal(err)
	}
	last := w.find(inCluster("c")).Lock
	if _, err := w.importGroup(inCluster("b"), ImportOptions{After: last}); err != nil {
		t.Fatal(err)
	}
	_, err := w.importGroup(inCluster("c"), ImportOptions{After: last})
	mustRefuse(t, err, ErrInUse, "node b has taken it meanwhile")
}
