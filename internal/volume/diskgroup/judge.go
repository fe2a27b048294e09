package diskgroup

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A Host is who imports.
type Host struct {
	// ID is random and made once; a name is no identity (R 1.10).
	ID   ondisk.ID
	Name string
	// Boot is new whenever the host starts.
	Boot ondisk.ID
	// Cluster that the host imports for: it sees to it that one of its hosts has the group at a time. Zero: the host imports for itself.
	Cluster ondisk.ID
}

// Found is a device with a disk on it.
type Found struct {
	// Path is what the caller knows the device by.
	Path string
	// Fingerprint is what the device says of itself now, in the header's form if it has several; empty: nothing.
	Fingerprint string
	// Own: it is this host's own record of the group.
	Own bool
	// Cluster: it is the cluster's record of the group. Own is false then.
	Cluster bool
	*ondisk.View
}

// Clone says whether the disk's header was written on another device.
func (f *Found) Clone() bool {
	return f.Fingerprint != "" && f.View.GetFingerprint() != "" && f.Fingerprint != f.View.GetFingerprint()
}

// Taken says whether the disk belongs to a group that was not destroyed.
func (f *Found) Taken() bool {
	return !f.GroupID().IsZero() && f.GetLock().GetState() != recordpb.LockState_LOCK_STATE_DESTROYED
}

// record as a copy; nil: it is a disk.
func (f *Found) record() *recordpb.Copy {
	switch {
	case f.Cluster:
		return &recordpb.Copy{Disk: f.Disk[:], Host: "cluster", Votes: clusterVotes}
	case f.Own:
		return &recordpb.Copy{Disk: f.Disk[:], Host: f.GetHostRecord()}
	}
	return nil
}

// config that the disk was given last, or nil.
func (f *Found) config() *ondisk.Config {
	if s := f.Slot(); s >= 0 {
		return f.Configs[s]
	}
	return nil
}

// A Side is one of several configurations that were changed apart.
type Side struct {
	Config *ondisk.Config
	// Disks that hold it or an older one of it.
	Disks []*Found
}

// A Finding is all that the disks that are here tell about a group.
type Finding struct {
	Group ondisk.ID
	Name  string
	// Disks that name the group.
	Disks []*Found
	// Config is the newest one; nil if there is none, or if Sides has several.
	Config *ondisk.Config
	// Sides are set if the group was changed in several places apart: serial split brain.
	Sides []Side
	// Decided: some disk knows that Config is decided.
	Decided bool
	// Ahead is the generation of a decided configuration that none of the disks holds any more; 0: there is none.
	Ahead uint64
	// Lock that counts.
	Lock *recordpb.Lock
	// Doubles are identities that several devices have, with their paths.
	Doubles map[ondisk.ID][]string
	// Clones are paths of devices whose header was written on another device.
	Clones []string
}

// Judge the disks by group, sorted by name and identity. Disks without a group are left out.
func Judge(disks []*Found) (list []*Finding) {
	groups := map[ondisk.ID]*Finding{}
	for _, d := range disks {
		id := d.GroupID()
		if id.IsZero() {
			continue
		}
		f := groups[id]
		if f == nil {
			f = &Finding{Group: id}
			groups[id], list = f, append(list, f)
		}
		f.Disks = append(f.Disks, d)
	}
	for _, f := range list {
		slices.SortFunc(f.Disks, func(a, b *Found) int { return cmp.Compare(a.Path, b.Path) })
		f.findDoubles()
		f.findConfig(f.Disks)
		f.findLock()
	}
	slices.SortFunc(list, func(a, b *Finding) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), bytes.Compare(a.Group[:], b.Group[:]))
	})
	return list
}

func (f *Finding) findDoubles() {
	paths := map[ondisk.ID][]string{}
	for _, d := range f.Disks {
		paths[d.Disk] = append(paths[d.Disk], d.Path)
		if d.Clone() {
			f.Clones = append(f.Clones, d.Path)
		}
	}
	for id, list := range paths {
		if len(list) < 2 {
			delete(paths, id)
		}
	}
	f.Doubles = paths
}

// findConfig among some of the disks.
func (f *Finding) findConfig(disks []*Found) {
	f.Config, f.Sides, f.Decided, f.Ahead = nil, nil, false, 0
	var tops []*ondisk.Config
	for _, d := range disks {
		f.Name = cmp.Or(f.Name, d.GetGroupName())
		c := d.config()
		if c == nil {
			continue
		}
		beaten := false
		tops = slices.DeleteFunc(tops, func(t *ondisk.Config) bool {
			switch relate(t.Group, c.Group) {
			case older:
				return true
			case newer, same:
				beaten = true
			}
			return false
		})
		if !beaten {
			tops = append(tops, c)
		}
	}
	switch len(tops) {
	case 0:
		return
	case 1:
		f.Config = tops[0]
		f.Name = f.Config.GetName()
	default:
		for _, t := range tops {
			s := Side{Config: t}
			for _, d := range disks {
				if c := d.config(); c != nil && relate(c.Group, t.Group) != parted {
					s.Disks = append(s.Disks, d)
				}
			}
			f.Sides = append(f.Sides, s)
		}
		return
	}
	for _, d := range disks {
		m := d.Mark()
		if m == nil {
			continue
		}
		switch relate(&recordpb.Group{Lineage: m.GetLineage(), Epoch: m.GetEpoch(), Generation: m.GetGeneration(), Import: f.Config.GetImport()}, f.Config.Group) {
		case same:
			f.Decided = true
		case newer:
			f.Ahead = max(f.Ahead, m.GetGeneration())
		}
	}
}

// findLock on the group's disks. A host's own record says nothing about who else has the group.
func (f *Finding) findLock() {
	for _, d := range f.Disks {
		if l := d.GetLock(); l != nil && !d.Own && (f.Lock == nil || f.beats(l, f.Lock)) {
			f.Lock = l
		}
	}
}

// beats says which of two locks counts. Of two that were written at the same moment it is that of the
// import that came about, or one that is held.
func (f *Finding) beats(a, b *recordpb.Lock) bool {
	if o := lockOrder(a, b); o != 0 {
		return o > 0
	}
	weight := func(l *recordpb.Lock) (n int) {
		if f.Config != nil && ondisk.IDOf(l.GetImport()) == ondisk.IDOf(f.Config.GetImport()) {
			n += 2
		}
		if l.GetState() == recordpb.LockState_LOCK_STATE_HELD {
			n++
		}
		return n
	}
	return weight(a) > weight(b)
}

// interrupted: an import that had cleared another host's lock did not come to its end. That host may have the group.
func (f *Finding) interrupted() bool {
	return f.Lock.GetCleared() != "" && f.Config != nil && ondisk.IDOf(f.Lock.GetImport()) != ondisk.IDOf(f.Config.GetImport())
}

// lockOrder: a higher epoch is a later import; giving a group back ends its own import. 0: neither says anything about the other.
func lockOrder(a, b *recordpb.Lock) int {
	if o := cmp.Compare(a.GetEpoch(), b.GetEpoch()); o != 0 || ondisk.IDOf(a.GetImport()) != ondisk.IDOf(b.GetImport()) {
		return o
	}
	released := func(l *recordpb.Lock) int {
		if l.GetState() == recordpb.LockState_LOCK_STATE_HELD {
			return 0
		}
		return int(l.GetState())
	}
	return cmp.Compare(released(a), released(b))
}

// answers says whether a copy is here and holds what it was given last. Only these count for a majority.
func (f *Finding) answers(disk ondisk.ID) bool {
	for _, d := range f.Disks {
		if d.Disk == disk {
			return d.Lost() == nil
		}
	}
	return false
}

// short says which copies lack for a majority, and what to do; empty: none.
func (f *Finding) short() (why, next string) {
	const bringBack = "bring the disks back; if they are gone for good: --force"
	c := f.Config
	sets := [][]*recordpb.Copy{c.GetCopies()}
	if !f.Decided && len(c.GetBefore()) > 0 {
		// Whether it was decided is known to those that decide about it, only.
		sets = append(sets, c.GetBefore())
	}
	for _, copies := range sets {
		if majority(copies, f.answers) {
			continue
		}
		if slices.ContainsFunc(copies, f.lacksClusterRecord) {
			return f.withoutClusterRecord()
		}
		var missing []string
		for _, one := range copies {
			if id := ondisk.IDOf(one.GetDisk()); !f.answers(id) {
				missing = append(missing, f.copyName(one))
			}
		}
		return fmt.Sprintf("%d of %d copies of the configuration are here, more than half are needed; missing or damaged: %s",
			count(copies, f.answers), len(copies), strings.Join(missing, ", ")), bringBack
	}
	if f.Ahead != 0 {
		return fmt.Sprintf("a newer configuration, generation %d, was decided, and no disk that is here holds it",
			f.Ahead), bringBack
	}
	return "", ""
}

func (f *Finding) lacksClusterRecord(c *recordpb.Copy) bool {
	return c.GetVotes() > 1 && !f.answers(ondisk.IDOf(c.GetDisk()))
}

// withoutClusterRecord explains the lack of the copy that outvotes all disks. Any disk may then be the only one that
// knows which mirrors are stale, so each missing one is named.
func (f *Finding) withoutClusterRecord() (why, next string) {
	why = "the record of its cluster is missing, which alone decides what configuration counts"
	force := "if the cluster has lost the record, as after a restore: holdfast dg import " + f.Name +
		" --clear-lock --force"
	var missing []string
	for _, d := range f.Config.GetDisks() {
		if !d.GetRemoved() && !f.answers(ondisk.IDOf(d.GetId())) {
			missing = append(missing, f.copyName(&recordpb.Copy{Disk: d.GetId()}))
		}
	}
	if len(missing) == 0 {
		return why + "; all disks are here", force
	}
	return why + "; also missing or damaged: " + strings.Join(missing, ", "),
		"run holdfast disk share PATH on the node of each missing disk first, or its writes may be lost; then, " + force
}

func (f *Finding) copyName(c *recordpb.Copy) string {
	if c.GetHost() != "" {
		return "the record of host " + c.GetHost()
	}
	for _, d := range f.Config.GetDisks() {
		if bytes.Equal(d.GetId(), c.GetDisk()) {
			if p := d.GetLastPath(); p != "" {
				return fmt.Sprintf("%s (was %s on %s)", d.GetName(), p, cmp.Or(d.GetLastHost(), "an unknown host"))
			}
			return d.GetName()
		}
	}
	return fmt.Sprintf("disk %x", c.GetDisk())
}

func (f *Finding) here(disk ondisk.ID) bool {
	return slices.ContainsFunc(f.Disks, func(d *Found) bool { return d.Disk == disk })
}
