package diskgroup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Classes of refusals. Each has its own way out, and none implies another.
var (
	// ErrInUse: another host has the group. ImportOptions.Clear takes it.
	ErrInUse = errors.New("the group is imported elsewhere")
	// ErrMissing: fewer than a majority of the copies are here. ImportOptions.Force goes on with these.
	ErrMissing = errors.New("too many disks are missing")
	// ErrParted: the group was changed in several places apart. ImportOptions.Choose names the side that stays.
	ErrParted = errors.New("the group was changed separately in several places")
	// ErrClone: a device is a copy of another one. ImportOptions.Adopt takes the devices that are here for the disks.
	ErrClone = errors.New("a device is a copy of a disk")
	// ErrDouble: two devices have one identity. One of them must go, or be given another identity.
	ErrDouble = errors.New("two devices have the same identity")
	// ErrNoConfig: no disk holds a configuration that can be read.
	ErrNoConfig = errors.New("no disk holds a valid configuration")
	// ErrDestroyed: the group was destroyed. ImportOptions.Destroyed brings it back.
	ErrDestroyed = errors.New("the group was destroyed")
	// ErrHoleMap: the configuration is from before a disk got its hole map. Nothing overrides that.
	ErrHoleMap = errors.New("the configuration does not know a disk's hole map")
	// ErrLevel: the group uses what this release does not know.
	ErrLevel = errors.New("the group needs a newer release")
)

// A RefusedError is why a group can't be imported, changed or given back, and what to do.
type RefusedError struct {
	Class error
	Text  string
	Next  string
}

func (e *RefusedError) Error() string {
	s := e.Class.Error()
	if e.Text != "" {
		s += ": " + e.Text
	}
	if e.Next != "" {
		s += " (" + e.Next + ")"
	}
	return s
}
func (e *RefusedError) Unwrap() error { return e.Class }

// ImportOptions are what an administrator says beside the group's name. Every one that overrides a refusal is on its own (R 1.11),
// and is written into the group's configuration as the cause, with what it has overridden.
type ImportOptions struct {
	// Actor and Time are for the history.
	Cause *recordpb.Cause
	// Clear the lock of another host, which must not run any more.
	Clear bool
	// Force the import with fewer than a majority of the copies. A new lineage begins.
	Force bool
	// Choose the side of this disk, if the group was changed in several places apart. A new lineage begins.
	Choose ondisk.ID
	// Adopt devices that are copies: the originals are gone.
	Adopt bool
	// Destroyed: bring a destroyed group back.
	Destroyed bool
	// Shared: the host's cluster has the group, not the host alone.
	Shared bool
	// After this lock: of a shared group, and refused if another node has taken it since.
	After *recordpb.Lock
	// Above this epoch, too: that of another group, whose disks are to join.
	Above uint64
	// Temporary: not again by itself when the host restarts.
	Temporary bool
	// Rename the group; with Temporary only during this import.
	Rename string
	// Restore this configuration of the group, as the host has saved it, in place of the one on the disks. A new lineage begins.
	Restore *recordpb.Group
}

// An Import is a decision to import: what a [Machine] carries out.
type Import struct {
	finding *Finding
	// base is what config was made from.
	base   *ondisk.Config
	lock   *recordpb.Lock
	config *recordpb.Group
	// quorum decides about config; forced: whichever copies are here.
	quorum []*recordpb.Copy
	forced bool
}

// Autoimport says whether a host imports the group by itself when it starts, and why or why not.
func (f *Finding) Autoimport(h Host) (bool, string) {
	l := f.Lock
	switch {
	case l.GetState() == recordpb.LockState_LOCK_STATE_RESERVED && ondisk.IDOf(l.GetHost()) == h.ID:
		return true, "it was deported to this host"
	case l.GetState() != recordpb.LockState_LOCK_STATE_HELD || ondisk.IDOf(l.GetHost()) != h.ID:
		return false, "this host does not have it"
	case f.interrupted():
		return false, "the import that cleared the lock of host " + l.GetCleared() + " was interrupted"
	case l.GetTemporary() && ondisk.IDOf(l.GetBoot()) != h.Boot:
		return false, "it was imported until the host restarts"
	case f.Config != nil && f.Config.GetNoAutoimport():
		return false, "its configuration says so"
	}
	return true, "this host had it"
}

// Plan the import. newID returns random identities.
func (f *Finding) Plan(h Host, o ImportOptions, newID func() ondisk.ID) (*Import, error) {
	var overridden []string
	override := func(allowed bool, class error, text, next string) error {
		if !allowed {
			return &RefusedError{class, text, next}
		}
		overridden = append(overridden, text)
		return nil
	}
	for _, id := range slices.SortedFunc(maps.Keys(f.Doubles), func(a, b ondisk.ID) int { return strings.Compare(a.String(), b.String()) }) {
		return nil, &RefusedError{ErrDouble, fmt.Sprintf("%s are both disk %v", strings.Join(f.Doubles[id], " and "), id),
			"take one away, or give the copy an identity of its own: holdfast disk identify PATH"}
	}
	if len(f.Clones) > 0 {
		if err := override(o.Adopt, ErrClone, strings.Join(f.Clones, ", ")+": the disk was made on another device",
			"if the disks were moved or restored, and the originals are gone for good: --adopt. "+
				"If the originals exist, connect them in place of these devices"); err != nil {
			return nil, err
		}
	}
	parted := f.Sides
	if len(parted) > 0 {
		if o.Choose.IsZero() {
			return nil, &RefusedError{ErrParted, f.describeSides(),
				"name a disk of the side to keep with --side DISK; changes of the other sides are lost"}
		}
		f = f.choose(o.Choose)
		if f == nil {
			return nil, &RefusedError{ErrParted, fmt.Sprintf("disk %v is not on exactly one side", o.Choose), "name a disk that holds the newest configuration of its side"}
		}
		overridden = append(overridden, "chose the side of disk "+o.Choose.String())
	}
	c := f.Config
	if o.Restore != nil {
		if ondisk.IDOf(o.Restore.GetId()) != f.Group {
			return nil, &RefusedError{ErrNoConfig, fmt.Sprintf("the saved configuration is of group %x, not %v", o.Restore.GetId(), f.Group), ""}
		}
		saved, err := ondisk.Encode(o.Restore)
		if err != nil {
			return nil, err
		}
		if c != nil && len(parted) == 0 {
			parted = []Side{{Config: c}}
		}
		c = saved
		overridden = append(overridden, fmt.Sprintf("restored generation %d", c.GetGeneration()))
	}
	if c == nil {
		return nil, &RefusedError{ErrNoConfig, "", "holdfast inspect disk DEVICE shows what is there; a configuration that a host has saved can be restored"}
	}
	if c.GetLevel() > MaxLevel {
		return nil, &RefusedError{ErrLevel, fmt.Sprintf("level %d; this release knows %d", c.GetLevel(), MaxLevel), "upgrade this host, or import it where it was"}
	}
	if err := Check(c.Group); err != nil {
		return nil, &RefusedError{ErrNoConfig, err.Error(), "a configuration that a host has saved can be restored"}
	}
	l, cleared := f.Lock, ""
	switch state := l.GetState(); {
	case !h.Cluster.IsZero() && ondisk.IDOf(l.GetCluster()) == h.Cluster && state != recordpb.LockState_LOCK_STATE_DESTROYED:
		// The cluster has decided that this host takes it: its record lets one in, and the disks keep the last one out.
		// That the same import has given it back, perhaps on some copies only, hinders nobody.
		if o.After != nil && l.GetEpoch() > o.After.GetEpoch() {
			return nil, &RefusedError{ErrInUse, "node " + l.GetHostName() + " has taken it meanwhile", ""}
		}
	case state == recordpb.LockState_LOCK_STATE_HELD && f.interrupted():
		cleared = l.GetCleared()
		if err := override(o.Clear, ErrInUse, "by host "+cleared+", perhaps: an import that cleared its lock was interrupted", "if that host is surely down: --clear-lock"); err != nil {
			return nil, err
		}
	case state == recordpb.LockState_LOCK_STATE_DESTROYED:
		if err := override(o.Destroyed, ErrDestroyed, "destroyed "+l.GetSince().AsTime().Format("2006-01-02 15:04:05"),
			"to bring it back, import it by its identity: holdfast dg import "+f.Group.String()); err != nil {
			return nil, err
		}
	case state == recordpb.LockState_LOCK_STATE_HELD && c.GetEpoch() >= l.GetEpoch() && ondisk.IDOf(c.GetImport()) != ondisk.IDOf(l.GetImport()):
		if why, next := f.short(); why != "" && !o.Force && ondisk.IDOf(l.GetHost()) == h.ID {
			// This host's own refused import looks the same on a minority of the disks.
			return nil, &RefusedError{ErrMissing, why, next}
		}
		// Its lock was written over by one that came too late to count.
		if err := override(o.Clear, ErrInUse, "another host has imported it at the same moment as "+l.GetHostName(), "find out which host uses it; if it is surely down: --clear-lock"); err != nil {
			return nil, err
		}
		cleared = "unknown"
	case len(l.GetCluster()) > 0 && state == recordpb.LockState_LOCK_STATE_HELD,
		(state == recordpb.LockState_LOCK_STATE_HELD || state == recordpb.LockState_LOCK_STATE_RESERVED) && ondisk.IDOf(l.GetHost()) != h.ID:
		if err := override(o.Clear, ErrInUse, fmt.Sprintf("by host %s (%x) since %s", l.GetHostName(), l.GetHost(), l.GetSince().AsTime().Format("2006-01-02 15:04:05")),
			f.howToTake()); err != nil {
			return nil, err
		}
		cleared = cmp.Or(l.GetHostName(), "unknown")
	}
	forced := len(parted) > 0 || len(f.Clones) > 0 || o.Restore != nil
	if forced {
		// A person has said which configuration counts.
	} else if why, next := f.short(); why != "" {
		if err := override(o.Force, ErrMissing, why, next); err != nil {
			return nil, err
		}
		forced = true
	}
	for _, d := range f.Disks {
		if err := checkHoleMap(c.Group, d, forced); err != nil {
			return nil, err
		}
	}
	imp := newID()
	p := &Import{finding: f, base: c, forced: forced, lock: &recordpb.Lock{
		State: recordpb.LockState_LOCK_STATE_HELD, Epoch: max(l.GetEpoch(), c.GetEpoch(), o.Above) + 1,
		Host: h.ID[:], HostName: h.Name, Cluster: clusterOf(h),
		Import: imp[:], Since: o.Cause.GetTime(), Temporary: o.Temporary, Boot: h.Boot[:], Cleared: cleared,
	}}
	g := proto.CloneOf(c.Group)
	g.Epoch, g.Generation, g.Parent, g.Import = p.lock.GetEpoch(), c.GetGeneration()+1, asParent(c), imp[:]
	g.History, g.Cause = remember(c.Group), causeOf(o.Cause, "import", overridden)
	inheritDeleted(g, c.GetImport(), forced)
	if o.Rename != "" {
		if err := CheckName("group", o.Rename); err != nil {
			return nil, err
		}
		if o.Temporary {
			p.lock.As = o.Rename
		} else {
			g.Name = o.Rename
		}
	}
	switch {
	case forced:
		from := []*recordpb.Group{c.Group}
		for _, s := range parted {
			if s.Config != c {
				from = append(from, s.Config.Group)
			}
		}
		begin(g, newID(), from...)
		g.Before = nil
		g.Copies = spread(g, f.own(), f.here)
		p.quorum = g.GetCopies()
		if len(p.quorum) == 0 {
			return nil, &RefusedError{ErrMissing, "no disk that is here can hold a copy of the configuration", "bring disks back"}
		}
	case f.Decided:
		g.Before = nil
		p.quorum = g.GetCopies()
	default:
		// It may have been decided or not; from now on it is, by those that had to decide.
		p.quorum = decides(g)
	}
	p.config = g
	return p, nil
}

// howToTake a group that another host holds. A restored cluster may have a node of the same name as that host.
func (f *Finding) howToTake() string {
	if len(f.Lock.GetCluster()) == 0 {
		return "deport it there; if that host is surely down: --clear-lock"
	}
	return "deport it in that host's cluster; if that cluster is surely down, or this one was restored from it: " +
		"holdfast dg import " + f.Name + " --clear-lock"
}

// Bounds of a group's history, which stands in each copy of its configuration.
const (
	maxHistory      = 100
	maxHistoryBytes = 16 << 10
)

// remember the transaction that made g, and those before it.
func remember(g *recordpb.Group) []*recordpb.Past {
	list := slices.Clone(g.GetHistory())
	if !g.GetCause().GetProgress() {
		list = append(list, &recordpb.Past{Generation: g.GetGeneration(), Cause: g.GetCause()})
	}
	bytes, from := 0, len(list)
	for from > max(0, len(list)-maxHistory) && bytes < maxHistoryBytes {
		from--
		bytes += proto.Size(list[from])
	}
	return list[from:]
}

func causeOf(c *recordpb.Cause, action string, overridden []string) *recordpb.Cause {
	c = proto.CloneOf(c)
	if c == nil {
		c = &recordpb.Cause{}
	}
	if c.GetAction() == "" {
		c.Action = action
	}
	if len(overridden) > 0 {
		c.Action += "; overridden: " + strings.Join(overridden, "; ")
	}
	c.Action = strings.ToValidUTF8(c.Action[:min(len(c.Action), maxAction)], "")
	return c
}

// own record of the host or its cluster, as a copy; nil: it has none.
func (f *Finding) own() (own *recordpb.Copy) {
	for _, d := range f.Disks {
		if r := d.record(); own == nil || r.GetVotes() > own.GetVotes() {
			own = r
		}
	}
	return own
}

func clusterOf(h Host) []byte {
	if h.Cluster.IsZero() {
		return nil
	}
	return h.Cluster[:]
}

// choose the side of a disk; nil: it is on none, or on several.
func (f *Finding) choose(disk ondisk.ID) *Finding {
	var one *Finding
	for _, s := range f.Sides {
		if !slices.ContainsFunc(s.Disks, func(d *Found) bool { return d.Disk == disk }) {
			continue
		}
		if one != nil {
			return nil
		}
		side := *f
		side.findConfig(s.Disks)
		one = &side
	}
	return one
}

func (f *Finding) describeSides() string {
	var list []string
	for _, s := range f.Sides {
		var names []string
		for _, d := range s.Disks {
			names = append(names, cmpName(d))
		}
		c := s.Config
		list = append(list, fmt.Sprintf("%s: generation %d, last %q by %s at %s", strings.Join(names, ", "), c.GetGeneration(),
			c.GetCause().GetAction(), c.GetCause().GetActor(), c.GetCause().GetTime().AsTime().Format("2006-01-02 15:04:05")))
	}
	text := strings.Join(list, "; ")
	if d := Diff(f.Sides[0].Config.Group, f.Sides[1].Config.Group); len(d) > 0 {
		text += "; they differ in " + joinShort(d)
	}
	return text
}

func cmpName(d *Found) string {
	if d.Own {
		return "this host's record"
	}
	return cmp.Or(d.GetDiskName(), d.Path)
}
