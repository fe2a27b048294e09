package storage

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// cfsExport is what a CFSShare says to its file system's server (docs/design/cluster-fs-share.md).
type cfsExport struct {
	host.Subject
	dir   mountdir.Dir
	order mountdir.Order
}

var (
	errOtherExporter = errors.New("the file system is no longer exported by this node")
	errNoFSServer    = errors.New("clients wait: the file system's server does not answer")
)

// findExport looks among the cluster file systems of this node.
func findExport(r host.Subject, wanted func(cfsExport) bool) (_ cfsExport, found bool) {
	for _, dir := range mountdir.All(r.Host.RunDir) {
		order, err := dir.Order()
		if e := (cfsExport{r, dir, order}); err == nil && wanted(e) {
			return e, true
		}
	}
	return cfsExport{}, false
}

// begunExport finds none once the mount has ended, also if there is a new one.
func begunExport(r host.Subject) (_ cfsExport, found bool) {
	return findExport(r, func(e cfsExport) bool { return e.dir.Noted(mountdir.Exports) == r.Resource })
}

// mountedExport finds the mount that has a resource's directory.
func mountedExport(r host.Subject) (_ cfsExport, found bool) {
	mount := mountOfPath(r.Attributes["PathName"])
	return findExport(r, func(e cfsExport) bool {
		return e.order.Point == mount.Point && clusterfs.IsMountType(mount.FSType)
	})
}

// exportOf is mountedExport with the checks for a start.
func exportOf(r host.Subject) (cfsExport, error) {
	path := r.Attributes["PathName"]
	e, found := mountedExport(r)
	if !found {
		return e, fmt.Errorf("%s is in no cluster file system that this node mounts; see holdfast fs list", path)
	}
	if err := e.checkMount(); err != nil {
		return e, err
	}
	plain, _ := filepath.EvalSymlinks(path)
	if info, err := os.Stat(path); err != nil || !info.IsDir() || plain != path {
		return e, fmt.Errorf("%s is no directory, or its path has a symbolic link", path)
	}
	return e, nil
}

func (e cfsExport) checkMount() error {
	if !e.order.Exportable {
		return fmt.Errorf("an older release has mounted %s here, so clients would lose their handles: run holdfast "+
			"fs unmount %[1]s --nodes %s, and mount it again", e.order.Volume, e.Host.Node)
	}
	if e.order.Flags&unix.MS_RDONLY != 0 {
		return fmt.Errorf("this node mounts %s read-only, so it can't keep the list of clients", e.order.Volume)
	}
	return nil
}

// mountOfPath does not touch the path, which may hang.
func mountOfPath(path string) (found mounts.Mount) {
	all, _ := mounts.Read(mounts.Own) // then it is in none
	for _, m := range all {
		if strings.HasPrefix(path+"/", m.Point+"/") && len(m.Point) >= len(found.Point) {
			found = m
		}
	}
	return found
}

// step waits for a client that restarts, and for a server that says to try again.
func (e cfsExport) step(ctx context.Context, q *fspb.Export) (*fspb.ExportState, error) {
	for {
		reply, err := mountdir.Ask(ctx, e.dir, &fspb.Request{Op: &fspb.Request_Export{Export: q}})
		switch errno := unix.Errno(reply.GetErrno()); {
		case err != nil:
			err = errNoFSServer
		case reply.GetExport() == nil:
			return nil, fmt.Errorf("a daemon of %s is of a release without exports: finish the upgrade", e.order.Volume)
		case errno == unix.EAGAIN:
			err = errors.New("the NFS server before this one still holds locks; see holdfast fs show")
		case errno == unix.EBUSY:
			return nil, fmt.Errorf("%s has the export %s: stop that, and run holdfast fs forget-clients %[1]s",
				e.order.Volume, reply.GetExport().GetName())
		case errno != 0:
			return nil, fmt.Errorf("%s can't store the record of its export: %w", e.order.Volume, errno)
		default:
			return reply.GetExport(), nil
		}
		if !host.Rest(ctx, 100*time.Millisecond) {
			return nil, err
		}
	}
}

func (e cfsExport) begin(ctx context.Context) (epoch uint64, _ error) {
	if other := e.dir.Noted(mountdir.Exports); other != "" {
		return 0, fmt.Errorf("resource %s exports %s already", other, e.order.Volume)
	}
	if err := e.dir.Note(mountdir.Exports, e.Resource); err != nil {
		return 0, err
	}
	state, err := e.step(ctx, &fspb.Export{Step: fspb.Export_STEP_BEGIN, Name: e.Resource, FreshEpoch: rand.Uint64()})
	return state.GetEpoch(), err
}

// end does not wait long for a server. The client passes the step on when it has one, and no lock depends on it.
func (e cfsExport) end(ctx context.Context) error {
	if err := e.dir.Note(mountdir.Exports, ""); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if _, err := e.step(ctx, &fspb.Export{Step: fspb.Export_STEP_END}); err != nil {
		e.Host.Log.Warn("a file system has not heard of its export's end", "volume", e.order.Volume, "error", err)
	}
	return nil
}

// tend frees the locks that no client will use again. The look comes before the NFS server is checked, so a stop after
// that check frees nothing.
func (e cfsExport) tend(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	seen, err := e.step(ctx, &fspb.Export{Step: fspb.Export_STEP_LOOK})
	switch {
	case err != nil:
		return errors.Join(err, e.dir.Note(mountdir.Silent, ""))
	case seen.GetSession() != e.order.Session:
		return errOtherExporter
	case !reclaimsAreOver():
		return nil
	}
	if _, err := e.step(ctx, &fspb.Export{Step: fspb.Export_STEP_SETTLE, Seen: seen}); err != nil {
		return err
	}
	return e.expireSilentClients()
}

// expireSilentClients takes those that two monitors in a row have found silent. Just after the file system has paused,
// a client's renewal may still wait for a thread.
func (e cfsExport) expireSilentClients() error {
	before, now := strings.Fields(e.dir.Noted(mountdir.Silent)), silentNFSClients()
	for _, client := range now {
		if slices.Contains(before, client) {
			e.Host.Log.Info("an NFS client's lease is over, and it loses its locks", "resource", e.Resource)
			expireNFSClient(client)
		}
	}
	return e.dir.Note(mountdir.Silent, strings.Join(now, " "))
}
