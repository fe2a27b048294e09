package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// A Cluster is what a host has of the others: their disks, and a record of each shared group on which all agree.
type Cluster interface {
	// ID of the cluster.
	ID() ondisk.ID
	// Node is this host's name in it, which its locks have.
	Node() string
	// Disks that other nodes share, as NODE:PATH.
	Disks(ctx context.Context) []string
	// Look at one of them.
	Look(ctx context.Context, path string) (Medium, error)
	// Enter a disk for an import of this host: from then on no other host writes there. Nil: it is this node's own, and
	// opened as such.
	Enter(ctx context.Context, path string, group, disk ondisk.ID, epoch uint64) (Medium, error)
	// Shield says whether other nodes can be kept away from a disk that this node reaches by itself, before it enters
	// it. several: others are known to have cables of their own to it.
	Shield(path string, disk ondisk.ID, several bool) error
	// Records by group.
	Records(ctx context.Context) (map[ondisk.ID]*Record, error)
	// WriteRecord adds pages to that version of a record; 0: there is none yet. It returns ErrStale if there is another
	// one by now, and Records has that then.
	WriteRecord(ctx context.Context, group ondisk.ID, version uint64, pages map[int64][]byte) error
}

// withoutCluster is the group as a host finds it that imports it for itself.
func withoutCluster(f *diskgroup.Finding) *diskgroup.Finding {
	disks := slices.DeleteFunc(slices.Clone(f.Disks), func(d *diskgroup.Found) bool { return d.Cluster })
	return diskgroup.Judge(disks)[0]
}

// lookRemote at a disk of another node.
func (s *Set) lookRemote(path string) *Device {
	ctx, cancel := s.o.WithTimeout(context.Background(), s.o.Timeout)
	defer cancel()
	m, err := s.o.Cluster.Look(ctx, path)
	if err != nil {
		return &Device{Found: diskgroup.Found{Path: path}, Err: err}
	}
	defer m.Close()
	return Read(path, m)
}

// ownWay to disks that several nodes reach: this one's, if it has one.
func ownWay(all []*Device) (list []*Device) {
	for _, d := range all {
		own := func(x *Device) bool { return x.Err == nil && d.Err == nil && x.Disk == d.Disk && !Remote(x.Path) }
		if i := slices.IndexFunc(all, own); i >= 0 && Remote(d.Path) {
			all[i].Also = d.Path
			continue
		}
		list = append(list, d)
	}
	return list
}

// MayShare says why disks can't be added to a shared group; nil: they can.
func (s *Set) MayShare(scan *Scan, members []*recordpb.Disk) error {
	var ids []ondisk.ID
	for _, d := range members {
		ids = append(ids, ondisk.IDOf(d.GetId()))
	}
	return s.fenced(scan, ids, &recordpb.Group{Disks: members})
}

// fenced refuses disks from which other nodes can't be kept away: those that several reach by themselves, and that know
// no reservations. A disk fails with one node, as its record says; where another finds it, too, both reach it.
func (s *Set) fenced(scan *Scan, members []ondisk.ID, config *recordpb.Group) error {
	for _, d := range scan.Devices {
		if d.Err != nil || d.Own || d.Cluster || Remote(d.Path) || !slices.Contains(members, d.Disk) {
			continue
		}
		if remote.IsURI(d.Path) {
			return &diskgroup.RefusedError{
				Class: ErrUnfenced, Text: d.Path + " can't fence its clients",
				Next: "such a disk can't be in a shared group",
			}
		}
		several := d.Also != ""
		for _, r := range config.GetDisks() {
			several = several || ondisk.IDOf(r.GetId()) == d.Disk &&
				slices.ContainsFunc(r.GetDomains(), func(domain string) bool {
					node, ok := strings.CutPrefix(domain, "host=")
					return ok && node != s.o.Cluster.Node()
				})
		}
		if err := s.o.Cluster.Shield(d.Path, d.Disk, several); err != nil {
			return &diskgroup.RefusedError{
				Class: ErrUnfenced, Text: fmt.Sprintf("%s: %v", d.Path, err),
				Next: "use disks with persistent reservations, or local disks of the nodes; holdfast dg import gives " +
					"the group to this machine alone",
			}
		}
	}
	return nil
}

// ErrUnfenced refuses a disk for a shared group.
var ErrUnfenced = errors.New("several nodes reach a disk directly, and it can't fence them")

// host that imports: for itself, or for its cluster.
func (s *Set) host(shared bool) (diskgroup.Host, error) {
	h := s.o.Host
	if !shared {
		return h, nil
	}
	if s.o.Cluster == nil || s.o.Cluster.ID().IsZero() {
		return h, errors.New("this machine is not a node of a cluster: a shared disk group can't be imported here")
	}
	h.Cluster, h.Name = s.o.Cluster.ID(), cmp.Or(s.o.Cluster.Node(), h.Name)
	return h, nil
}

// Remote says whether a path is one of another node.
func Remote(path string) bool {
	node, rest, ok := strings.Cut(path, ":")
	return ok && node != "" && !strings.Contains(node, "/") && strings.HasPrefix(rest, "/") && !remote.IsURI(path)
}
