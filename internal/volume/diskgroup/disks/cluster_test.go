package disks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// several nodes with disks of their own, and what they agree on.
type several struct {
	loop    *live.Loop
	records map[ondisk.ID]*session.Record
	paths   map[string]string    // by node
	epochs  map[ondisk.ID]uint64 // the gates
	down    map[string]bool      // nodes
	first   func()               // is called once, before a record is written
	hang    bool                 // writes to records and to disks of others hang
	hanging int                  // so many have
}

type oneOf struct {
	*several
	node string
}

func (c oneOf) ID() ondisk.ID { return ondisk.ID{7} }
func (c oneOf) Shield(_ string, _ ondisk.ID, several bool) error {
	if several {
		return errors.New("several nodes reach it")
	}
	return nil
}
func (c oneOf) Node() string { return c.node }

func (c oneOf) Disks(context.Context) (list []string) {
	for node, path := range c.paths {
		if node != c.node && !c.down[node] {
			list = append(list, node+":"+path)
		}
	}
	return list
}

type medium struct {
	*device
	c     *several
	node  string
	disk  ondisk.ID
	epoch uint64
	shut  *bool
}

func (m medium) Size() int64    { return m.size }
func (m medium) BlockSize() int { return m.block }
func (m medium) Close()         { *m.shut = true; m.device.Close() }
func (m medium) WriteAt(b []byte, at int64) (int, error) {
	if m.c.hang {
		m.c.hanging++
		m.c.loop.Until(context.Background(), func() bool { return *m.shut })
		return 0, errors.New("closed")
	}
	if m.c.down[m.node] || m.c.epochs[m.disk] > m.epoch {
		return 0, errors.New("fenced or gone")
	}
	return m.device.WriteAt(b, at)
}

func (c oneOf) Look(_ context.Context, path string) (session.Medium, error) {
	node, file, _ := strings.Cut(path, ":")
	d, err := open(file, forWriting)
	if err != nil {
		return nil, err
	}
	return medium{device: d, c: c.several, node: node, shut: new(bool)}, nil
}

func (c oneOf) Enter(ctx context.Context, path string, _, disk ondisk.ID, epoch uint64) (session.Medium, error) {
	if epoch < c.epochs[disk] {
		return nil, fmt.Errorf("fenced by %d", c.epochs[disk])
	}
	c.epochs[disk] = epoch
	if !session.Remote(path) {
		return nil, nil
	}
	m, err := c.Look(ctx, path)
	if err != nil {
		return nil, err
	}
	x := m.(medium)
	x.disk, x.epoch = disk, epoch
	return x, nil
}

func (c oneOf) Records(context.Context) (map[ondisk.ID]*session.Record, error) {
	return maps.Clone(c.records), nil
}

func (c oneOf) WriteRecord(ctx context.Context, group ondisk.ID, version uint64, pages map[int64][]byte) error {
	hang, first := c.hang, c.first
	c.first = nil
	if first != nil {
		first()
	}
	if hang {
		c.hanging++
		c.loop.Until(ctx, func() bool { return false })
		return ctx.Err()
	}
	old := c.records[group]
	if old == nil {
		old = &session.Record{}
	}
	if old.Version != version || c.down[c.node] {
		return session.ErrStale
	}
	next := &session.Record{Version: version + 1, Pages: maps.Clone(old.Pages)}
	if next.Pages == nil {
		next.Pages = map[int64][]byte{}
	}
	maps.Copy(next.Pages, pages)
	c.records[group] = next
	return nil
}

// twoNodes with a disk each, and a group over both for n1 to create.
func twoNodes(t *testing.T) (*several, map[string]*machine, *recordpb.Group) {
	t.Helper()
	c := &several{loop: loopOf(t), records: map[ondisk.ID]*session.Record{}, paths: map[string]string{},
		epochs: map[ondisk.ID]uint64{}, down: map[string]bool{}}
	sets := map[string]*machine{}
	for i, node := range []string{"n1", "n2"} {
		path := files(t, 1)[0]
		s := nodeIn(t, t.TempDir(), byte('a'+i), oneOf{c, node}, path)
		if _, err := Init(path, InitOptions{}); err != nil {
			t.Fatal(err)
		}
		c.paths[node], sets[node] = path, s
	}
	g := &recordpb.Group{Name: "data"}
	for _, d := range sets["n1"].Scan(t.Context()).Devices {
		g.Disks = append(g.Disks, d.Record(fmt.Sprintf("disk%d", len(g.Disks)), diskgroup.Host{Name: "n1"}))
	}
	if len(g.Disks) != 2 {
		t.Fatalf("node n1 sees %d disks", len(g.Disks))
	}
	return c, sets, g
}

// A group over the disks of two nodes goes on with those of one, and comes back to the other.
func TestSharedGroup(t *testing.T) {
	c, sets, g := twoNodes(t)
	first, err := sets["n1"].Create(t.Context(), g, true, cause("create"))
	if err != nil {
		t.Fatal(err)
	}
	next := proto.CloneOf(first.Config())
	next.VolumeSets = []*recordpb.VolumeSet{{Name: "mark", Id: make([]byte, 16)}}
	next.VolumeSets[0].Id[0] = 1
	if err := first.Commit(t.Context(), next, cause("mark")); err != nil {
		t.Fatal(err)
	}

	c.down["n1"] = true
	second, err := importing(t, sets["n2"], "data", diskgroup.ImportOptions{Shared: true, Cause: cause("import")})
	if err != nil {
		t.Fatal(err)
	}
	if got := second.Config().VolumeSets; len(got) != 1 {
		t.Errorf("what n1 has committed is lost: %v", second.Config())
	}
	c.down["n1"] = false // it was only away
	if err := first.Commit(t.Context(), next, cause("late")); err == nil {
		t.Error("the node that has lost the group changes it")
	}
	first.Close()
	if refused := second.Rescan(t.Context(), sets["n2"].Scan(t.Context())); len(refused) > 0 {
		t.Errorf("the disk of n1 does not come back: %v", refused)
	}
	if err := second.Commit(t.Context(), second.Config(), cause("again")); err != nil {
		t.Error(err)
	}
	if err := second.Deport(t.Context(), session.DeportOptions{Cause: cause("deport")}); err != nil {
		t.Error(err)
	}
	third, err := importing(t, sets["n1"], "data", diskgroup.ImportOptions{Shared: true, Cause: cause("import")})
	if err != nil {
		t.Fatal(err)
	}

	// It is lost while a change waits for the other node, and is this node's again at once.
	c.hang = true
	lost := third
	c.loop.Go(func() {
		c.loop.Until(t.Context(), func() bool { return c.hanging >= 2 })
		c.hang = false
		lost.Close()
	})
	other := proto.CloneOf(third.Config())
	other.VolumeSets = nil
	if err := third.Commit(t.Context(), other, cause("change")); !errors.Is(err, session.ErrClosed) {
		t.Errorf("a change of a group that was closed: %v", err)
	}
	third, err = importing(t, sets["n1"], "data", diskgroup.ImportOptions{Shared: true, Cause: cause("import")})
	if err != nil {
		t.Fatal(err)
	}
	third.Close()

	// A disk that both nodes reach by themselves.
	c.paths["n1"], c.paths["n2"] = sets["n2"].Named[0], ""
	if _, err := importing(t, sets["n2"], "data",
		diskgroup.ImportOptions{Shared: true, Cause: cause("import")}); !errors.Is(err, session.ErrUnfenced) {
		t.Errorf("the group was imported over it: %v", err)
	}
}

// TestTakenWhileItChanges: a node takes the group from one that still changes it. What that has committed, so that writes went on without a copy, is not
// forgotten because the taker had looked a moment before.
func TestTakenWhileItChanges(t *testing.T) {
	c, sets, g := twoNodes(t)
	first, err := sets["n1"].Create(t.Context(), g, true, cause("create"))
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	next := proto.CloneOf(first.Config())
	next.VolumeSets = []*recordpb.VolumeSet{{Name: "mark", Id: make([]byte, 16)}}
	next.VolumeSets[0].Id[0] = 1
	c.first = func() {
		if err := first.Commit(t.Context(), next, cause("mark")); err != nil {
			t.Error(err)
		}
	}
	second, err := importing(t, sets["n2"], "data", diskgroup.ImportOptions{Shared: true, Cause: cause("import")})
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	if len(second.Config().VolumeSets) != 1 {
		t.Errorf("what n1 has committed is lost: %v", second.Config())
	}
}
