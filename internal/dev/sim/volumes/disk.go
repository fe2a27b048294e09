package volumes

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// diskPath is where each machine has its disk.
const diskPath = "/dev/sdb"

// Where things lie on each disk, behind its private region.
const (
	dataAt   = ondisk.MinPrivate
	mapAt    = dataAt + layout.Unit
	sumsAt   = mapAt + layout.Unit
	diskSize = sumsAt + 2*layout.Unit
)

func diskID(i int) target.ID { return target.ID{0: 0xd1, 15: byte(i)} }

// A drive is the disk of a machine, with what is wrong with it.
type drive struct {
	*volsim.Disk
	h *host
	// Faults that are in force.
	failing, refusing, hanging, slow, pulled int
	// device is another number after each return.
	device int
	// erred: it has answered with errors while it was there, so it may be blamed.
	erred bool
	// late is how long it is missing after the machine's next start.
	late time.Duration
	// latest import that has written to it.
	latest remote.Import
}

func newDrive(h *host) *drive {
	d := &drive{h: h}
	d.Disk = volsim.NewDisk(volsim.NewLoop(h.w.time()), h.w.m.Luck("disk "+h.name), h.name, h.w.diskSize, blockSize)
	d.Fault, d.Log = func(r *block.Request) error { return d.fault(r.Op) }, d.reaches
	return d
}

func (d *drive) fault(op block.Op) error {
	// A flush that failed would forget what only this disk may have.
	if op == block.Flush || d.pulled+d.failing == 0 && (d.refusing == 0 || op == block.Read) {
		return nil
	}
	d.erred = d.erred || d.pulled == 0
	return fmt.Errorf("%w: disk of %s", block.ErrIO, d.Name)
}

// reaches: a request is given to the disk. V2.
func (d *drive) reaches(r *block.Request) {
	d.Jitter = 300 * time.Microsecond
	if d.slow > 0 && d.h.w.luck.IntN(10) == 0 {
		d.Jitter = 2 * time.Second
	}
	by, ok := remote.By(r)
	if !ok || r.Op != block.Write && r.Op != block.Zero {
		return
	}
	if by.Epoch < d.latest.Epoch && by.Host != d.latest.Host {
		d.h.w.m.Fail("V2", "a write of import %d reaches the disk of %s, which import %d has used",
			by.Epoch, d.Name, d.latest.Epoch)
	}
	if by.Epoch > d.latest.Epoch {
		d.latest = by
	}
}

// suffer a fault for a while.
func (d *drive) suffer(fault *int, length time.Duration) {
	*fault++
	d.update()
	d.h.w.m.After(length, func() {
		*fault = max(0, *fault-1) // it may have been healed
		d.update()
	})
}

func (d *drive) update() {
	if d.Hung = d.hanging > 0; d.h.iod != nil {
		d.h.iod.in(d.Kick)
	}
}

func (d *drive) heal() {
	d.failing, d.refusing, d.hanging, d.slow, d.pulled, d.late = 0, 0, 0, 0, 0, 0
	d.update()
}

// pull the disk's cable for a while. It returns as another device.
func (d *drive) pull(length time.Duration) {
	d.device++
	if d.h.iod != nil {
		d.h.iod.in(func() { d.FailAll(fmt.Errorf("%w: disk of %s", block.ErrIO, d.Name)) })
	}
	d.suffer(&d.pulled, length)
}

// goBack: after a while the disk is pulled, and returns with what stands on it now. Nobody can tell that of the only
// complete copy, so it happens only to one that the group has given up by then.
func (d *drive) goBack(age time.Duration) {
	const away = 2 * time.Second
	w, old := d.h.w, d.Save()
	w.m.After(age, func() {
		if w.healed == 0 {
			d.pull(away + time.Millisecond)
		}
	})
	w.m.After(age+away, func() {
		if d.pulled > 0 && d.h.givenUp() {
			d.PutBack(old)
			d.latest = remote.Import{}
			w.m.Count("old disk")
		}
	})
}

// ReadAt and WriteAt are the medium as it is, without time or faults.
func (d *drive) ReadAt(b []byte, at int64) (int, error) { return copy(b, d.Bytes()[at:]), nil }

func (d *drive) WriteAt(b []byte, at int64) (int, error) {
	d.Put(b, at)
	return len(b), nil
}

// format the disks with a group that nobody has imported. Its volume is smaller than any that a command makes, so
// that users meet in its regions.
func (w *world) format(o Options) {
	plan := must(ondisk.Plan(w.diskSize, 0))
	v := &recordpb.Volume{
		Name: "v", Id: volumeID[:], Length: w.length, Region: regionSize, BlockSize: blockSize,
		Checksums: o.Checksums,
	}
	level := layout.HoleMapLevel - w.m.Luck("level").Uint32N(2) // with and without hole maps
	g := &recordpb.Group{Name: groupName, Level: level, Volumes: []*recordpb.Volume{v}}
	var found []*diskgroup.Found
	for i, h := range w.disks() {
		id := diskID(i)
		header := &ondisk.Header{Disk: ondisk.ID(id), Layout: plan, DiskHeader: &recordpb.DiskHeader{
			Sequence: 1, Size: w.diskSize, BlockSize: blockSize, Regions: plan.Regions(),
		}}
		for _, write := range must(header.Writes()) {
			h.disk.Put(write.Data, write.Address)
		}
		d := &session.Device{Found: diskgroup.Found{Path: h.name, View: must(ondisk.Read(h.disk, w.diskSize))}}
		found, g.Disks = append(found, &d.Found), append(g.Disks, d.Record(h.name, diskgroup.Host{}))
		if o.Tiers && i >= o.Copies {
			g.Disks[i].Tier = layout.Fast
		}
		area := func(at, end int64) *recordpb.Area {
			return &recordpb.Area{Subdisks: []*recordpb.Subdisk{{Disk: id[:], Offset: at, Length: end - at}}}
		}
		data := &recordpb.Piece_Subdisk{Subdisk: &recordpb.Subdisk{Disk: id[:], Offset: dataAt, Length: w.length}}
		v.Plexes = append(v.Plexes, &recordpb.Plex{
			Number: uint32(i), State: recordpb.PlexState_PLEX_STATE_ACTIVE,
			Map: area(mapAt, sumsAt), Sums: area(sumsAt, diskSize),
			Columns: []*recordpb.Column{{Pieces: []*recordpb.Piece{{Kind: data}}}},
		})
	}
	v.Plexes, w.formatted = v.Plexes[:o.Copies], v
	w.writeMaps(must(layout.Table(g, v)))
	must(g, layout.GiveHoleMaps(nil, g, w.newID))
	m, work, err := diskgroup.Create(g, diskgroup.Host{ID: w.newID()}, found, nil, w.newID)
	finish := func(work []*diskgroup.IO) {
		for ; len(work) > 0; work = work[1:] {
			work = append(work, m.Done(work[0], work[0].Do(w.host(work[0].Path).disk, w.diskSize))...)
		}
	}
	finish(must(work, err))
	finish(must(m.Release(recordpb.LockState_LOCK_STATE_FREE, diskgroup.Host{}, nil)))
	w.group = ondisk.IDOf(m.Config().Id)
}

// writeMaps gives the disks the maps of a new volume, as iod does before its creation is decided.
func (w *world) writeMaps(t *tablepb.Table) {
	loop := volsim.NewLoop(0)
	scratch := map[target.ID]*volsim.Disk{}
	for i := range w.disks() {
		scratch[diskID(i)] = volsim.NewDisk(loop, rand.New(rand.NewPCG(1, 1)), "scratch", w.diskSize, blockSize)
	}
	v := target.New(target.Config{
		Loop: loop, Disk: func(id target.ID) block.Device { return scratch[id] }, Event: func(target.Event) {},
	})
	outcome := errors.New("the maps are never written")
	v.Prepare(t, func(err error) { outcome = err })
	loop.RunFor(time.Second)
	must(t, outcome)
	for i, h := range w.disks() {
		h.disk.Put(scratch[diskID(i)].Bytes()[mapAt:sumsAt], mapAt)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
