package contents

import (
	"context"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// ShowFS tells size and locks only to an administrator: locks name files.
func (n Node) ShowFS(ctx context.Context, name string, toAdministrator bool) (*v1.ClusterFSDetails, error) {
	r, err := n.find(ctx, name)
	if err != nil {
		return nil, err
	}
	d := &v1.ClusterFSDetails{FileSystem: r.fs}
	switch {
	case fsconfig.IsGFS2(r.fs):
		d.Unknown = "ask df and lslocks on each node"
	case !toAdministrator:
		d.Unknown = "only an administrator can ask its server"
	default:
		if err := r.addDetails(ctx, d); err != nil {
			d.Unknown = err.Error()
		}
	}
	return d, nil
}

func (r fileSystem) addDetails(ctx context.Context, d *v1.ClusterFSDetails) error {
	reply, err := r.askNow(ctx, &fspb.Request{Op: &fspb.Request_Space{Space: &fspb.Empty{}}})
	if err != nil {
		return err
	}
	space, block := reply.GetSpace(), uint64(reply.GetSpace().GetBlockSize())
	d.Size, d.Free = space.GetBlocks()*block, space.GetAvailableBlocks()*block
	d.Files = space.GetFiles() - space.GetFreeFiles()
	if reply, err = r.askNow(ctx, &fspb.Request{Op: &fspb.Request_Inspect{Inspect: &fspb.Empty{}}}); err != nil {
		return err
	}
	d.MoreLocks = reply.GetInspection().GetMore()
	for _, item := range reply.GetInspection().GetLocks() {
		lock := r.lockOf(item, item.GetLock())
		if item.GetBlocker() != nil {
			lock.WaitsFor = r.lockOf(item, item.GetBlocker())
		}
		d.Locks = append(d.Locks, lock)
	}
	return nil
}

func (r fileSystem) lockOf(item *fspb.Inspection_Item, l *fspb.Lock) *v1.FSLock {
	lock := &v1.FSLock{
		Path: strings.ToValidUTF8(string(item.GetPath()), "\uFFFD"), Inode: clusterfs.Inode(item.GetFile()),
		Pid: l.GetPid(), Exclusive: l.GetKind() == locks.Exclusive, Flock: l.GetFlock(),
		First: l.GetFirst(), Last: l.GetLast(),
	}
	holds := func(m *v1.ClusterFSMount) bool { return m.GetSession() == l.GetSession() && l.GetSession() != 0 }
	if i := slices.IndexFunc(r.fs.GetMounts(), holds); i >= 0 {
		lock.Node = r.fs.Mounts[i].GetNode()
	}
	return lock
}
