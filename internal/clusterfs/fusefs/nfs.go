//go:build linux

package fusefs

import (
	"github.com/hanwen/go-fuse/v2/fuse"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

func (s *Session) fromNFS(r *request) bool { return s.IsNFSServer != nil && s.IsNFSServer(r.Pid) }

// commitForNFS makes the change of a handled request durable, if the NFS server has asked for it. Its clients repeat
// only writes after a failover. For all else it relies on commit_metadata, which FUSE lacks.
func (s *Session) commitForNFS(r *request, errno fs.Errno) fs.Errno {
	if errno != fs.OK || !r.changes || r.Opcode == opWrite || !s.fromNFS(r) {
		return errno
	}
	switch r.Opcode { // a recall may come during the wait
	case opSetAttr:
		at[fuse.AttrOut](r.out).AttrValidNsec = 0
	case opSymlink, opMknod, opMkdir, opLink, opCreate:
		entry := at[fuse.EntryOut](r.out)
		entry.AttrValidNsec, entry.EntryValidNsec = 0, 0
	}
	return s.Client.Fsync(r.NodeId, false)
}
