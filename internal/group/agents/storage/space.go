package storage

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// askSpaceEvery spares the server of a cluster file system, whose mounts are monitored more often.
const askSpaceEvery = 10 * time.Second

var spaces = newLookouts[*v1.FileSpace]()

// spaceAt measures the file system at a mount point; nil: it has no size, or nobody can fill it.
func spaceAt(p host.Place, point string) *v1.FileSpace {
	return spaces.Of(p.Host).latest(p.Host, p.Key(), 0, func(context.Context) (*v1.FileSpace, error) {
		var fs unix.Statfs_t
		if err := unix.Statfs(point, &fs); err != nil || fs.Blocks == 0 || fs.Flags&unix.ST_RDONLY != 0 {
			return nil, err
		}
		block := int64(fs.Frsize)
		return &v1.FileSpace{
			Path: point, SizeBytes: int64(fs.Blocks-fs.Bfree+fs.Bavail) * block, FreeBytes: int64(fs.Bavail) * block,
			Inodes: int64(fs.Files), FreeInodes: int64(fs.Ffree),
		}, nil
	})
}

// space is measured only on the server's node, so that it is told once. The question goes around the kernel, where a
// call that waits for a server could keep clusterd from ending.
func (m cfsMount) space(record *v1.MountedFS) *v1.FileSpace {
	if record.GetServer() == 0 || record.GetServer() != state.SessionOf(record, m.Host.Node).GetId() {
		spaces.Of(m.Host).forget(m.Key())
		return nil
	}
	return spaces.Of(m.Host).latest(m.Host, m.Key(), askSpaceEvery, func(ctx context.Context) (*v1.FileSpace, error) {
		reply, err := mountdir.Ask(ctx, m.dir, &fspb.Request{Op: &fspb.Request_Space{Space: &fspb.Empty{}}})
		if err != nil || reply.GetErrno() != 0 {
			return nil, cmp.Or[error](err, unix.Errno(reply.GetErrno()))
		}
		s, block := reply.GetSpace(), int64(reply.GetSpace().GetBlockSize())
		return &v1.FileSpace{
			Path: m.point, SizeBytes: int64(s.GetBlocks()) * block, FreeBytes: int64(s.GetAvailableBlocks()) * block,
			Inodes: int64(s.GetFiles()), FreeInodes: int64(s.GetFreeFiles()),
		}, nil
	})
}
