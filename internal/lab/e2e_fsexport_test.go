package lab

import (
	"errors"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
)

// This process stands in for the kernel's NFS server: a node of a lab sees both as thread 0. internal/dev/vmtest has
// the real one.
func TestClusterFSKeepsLocksForNFSClients(t *testing.T) {
	s := newFSSite(t)
	s.holdfast("n1", "dg master data --to n1")
	s.eventually("the server follows the master", func() bool { return s.whole() == "n1" })
	s.beginExport()
	files := map[string]*os.File{}
	for _, name := range []string{"held", "closed", "unlocked"} {
		f, err := os.Create(s.on("n1", name))
		s.must(err)
		defer f.Close()
		s.must(unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}))
		files[name] = f
	}
	s.must(unix.FcntlFlock(files["unlocked"].Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_UNLCK}))
	s.must(files["closed"].Close())
	s.wantLock("unlocked", nil)
	s.wantLock("closed", unix.EAGAIN)
	s.refused("n2", "a node exports", s.rec.Binary+" fs forget-clients "+fsVolume)

	_, err := s.Kill("n1")
	s.must(err)
	s.wantLock("held", unix.EAGAIN)
	s.wantLock("other", nil)
	s.eventually("fs show names the reservation", func() bool {
		return strings.Contains(s.holdfast("n2", "fs show "+fsVolume), "NFS clients that may reclaim")
	})
	s.holdfast("n2", "fs forget-clients "+fsVolume)
	s.wantLock("held", nil)
}

// beginExport does what a CFSShare on n1 does before it starts the NFS server.
func (s fsSite) beginExport() {
	dir := mountdir.Of(s.rec.Plan.Nodes[0].RunDir(), fsVolume)
	s.must(dir.Note(mountdir.Exports, "files"))
	begin := &fspb.Export{Step: fspb.Export_STEP_BEGIN, Name: "files"}
	reply, err := mountdir.Ask(s.ctx, dir, &fspb.Request{Op: &fspb.Request_Export{Export: begin}})
	s.must(err)
	if reply.GetErrno() != 0 {
		s.t.Fatal(reply)
	}
}

// wantLock tries for a lock on n2.
func (s fsSite) wantLock(name string, want error) {
	s.t.Helper()
	f, err := os.Create(s.on("n2", name))
	s.must(err)
	defer f.Close()
	if err := unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); !errors.Is(err, want) {
		s.t.Errorf("a lock on the file %s gives %v, want %v", name, err, want)
	}
}
