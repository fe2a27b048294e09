package manager

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// growth is how many bytes a public region gains if it reaches to the end of a device of this size.
func growth(publicOffset, publicLength, size int64) int64 {
	return max(0, ondisk.PublicRegion(publicOffset, size).Length-publicLength)
}

// Resize has everybody who reaches a disk measure it, and then records the new size in one change. The disk's header
// follows that record. Whoever still had the old size by then would take the disk for one that has shrunk.
func (s diskService) Resize(ctx context.Context, q *v1.ResizeDiskRequest) (*v1.ResizeDiskResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	disk, err := diskNamed(g.Config(), q.Disk)
	if err != nil {
		return nil, err
	}
	if !g.isHealthy(disk) {
		return nil, calls.Transient(refused("%s, so it can't be resized: holdfast disk list", g.diskProblem(disk)))
	}
	size, err := g.agreedSize(ctx, disk)
	if err != nil {
		return nil, err
	}
	m := &v1.ResizeDiskResponse{}
	err = g.Edit(ctx, records.ByCaller(ctx, "disk resize "+disk.Name), false, func(next *recordpb.Group) error {
		d := layout.DiskByID(next, disk.Id)
		if d == nil || d.Removed {
			return notFound("disk %s was removed meanwhile", disk.Name)
		}
		if m.Added = growth(d.PublicOffset, d.PublicLength, size); m.Added > 0 {
			d.PublicLength += m.Added
			d.Size = d.PublicOffset + d.PublicLength
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if g.Quiet(ctx); !g.isHealthy(disk) {
		return nil, refused("the new size is recorded, but %s: holdfast disk list", g.diskProblem(disk))
	}
	m.Disk = s.diskInfo(ctx, g, disk.Name)
	return m, nil
}

// agreedSize of a disk: all paths of all nodes report it, and the data paths can use it.
func (g *group) agreedSize(ctx context.Context, disk *recordpb.Disk) (int64, error) {
	byNode, err := g.measureEverywhere(ctx, disk.Id)
	if err != nil {
		return 0, err
	}
	sizes := map[string]int64{}
	for node, m := range byNode {
		for path, size := range m.Sizes {
			sizes[strings.TrimPrefix(node+":"+path, ":")] = size
		}
	}
	if len(sizes) == 0 {
		return 0, refused("no device shows disk %s now: holdfast disk list", disk.Name)
	}
	all := slices.Sorted(maps.Values(sizes))
	size := all[0]
	if size != all[len(all)-1] {
		return 0, refused("the paths to disk %s disagree about its size: %s. Have the kernel rescan the smaller ones, "+
			"as with echo 1 > /sys/block/sdX/device/rescan, and try again", disk.Name, describeSizes(sizes))
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		usable := byNode[node].Usable
		if usable != 0 && usable < ondisk.PublicRegion(disk.PublicOffset, size).End() {
			return 0, calls.Transient(refused("disk %s has %s, but the data path of %s finds only %s: try again",
				disk.Name, layout.Bytes(size), describeNode(node), layout.Bytes(usable)))
		}
	}
	return size, nil
}

func describeNode(node string) string {
	if node == "" {
		return "this machine"
	}
	return "node " + node
}

func describeSizes(sizes map[string]int64) string {
	var list []string
	for _, path := range slices.Sorted(maps.Keys(sizes)) {
		list = append(list, fmt.Sprintf("%s has %s", path, layout.Bytes(sizes[path])))
	}
	return strings.Join(list, ", ")
}

// measureEverywhere returns the answers by node, and that of this machine as "". It comes last, as its data path learns
// the size of another node's disk from that node.
func (g *group) measureEverywhere(ctx context.Context, disk []byte) (map[string]*v1.MeasureDiskResponse, error) {
	c, q := g.m.cluster, &v1.MeasureDiskRequest{Disk: disk}
	byNode := map[string]*v1.MeasureDiskResponse{}
	for _, node := range c.view.GetMembers() {
		if !g.Shared() || node.Node == c.Node() {
			continue
		}
		answer, err := c.Forward(ctx, node, q, 2*calls.IodTimeout)
		switch {
		case calls.UnknownThere(err):
			return nil, refused("node %s runs a release that can't resize disks: upgrade it first", node.Node)
		case err != nil:
			return nil, calls.Transient(refused("node %s can't measure the disk: %v", node.Node, err))
		}
		byNode[node.Node] = answer.(*v1.MeasureDiskResponse)
	}
	here, err := diskService{g.m}.Measure(ctx, q)
	byNode[""] = here
	return byNode, err
}

// Measure a disk on each of this machine's paths to it, and in its data path.
func (s diskService) Measure(ctx context.Context, q *v1.MeasureDiskRequest) (*v1.MeasureDiskResponse, error) {
	id := ondisk.IDOf(q.Disk)
	if id.IsZero() {
		return nil, invalid("the identity of a disk has 16 bytes")
	}
	m := &v1.MeasureDiskResponse{Sizes: map[string]int64{}}
	for _, d := range s.set.LookAt(ctx, s.Machine.Paths()) {
		switch {
		case d.Err != nil, d.Disk != id, d.Clone():
		case len(d.Sizes) > 0:
			maps.Copy(m.Sizes, d.Sizes)
		default:
			m.Sizes[d.Path] = d.Size
		}
	}
	measured, err := calls.Ask[*iodpb.MeasureResponse](ctx, s.iod, &iodpb.MeasureRequest{Disk: q.Disk})
	if calls.UnknownThere(err) {
		return nil, refused("the data path runs a release that can't resize disks: finish the upgrade first")
	}
	m.Usable = measured.GetSize()
	return m, err
}
