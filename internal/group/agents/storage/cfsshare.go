package storage

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// nfsClientsDir at the top of a cluster file system has the list of the clients that may reclaim locks.
const nfsClientsDir = ".holdfast-nfs"

var cfsShareSetting = host.Setting{
	Name: clusterfs.ShareType, Description: "The kernel's NFS server with one directory of a cluster file system. " +
		"Its clients' locks bind programs on all nodes, also while it moves.",
	Notes: "See [Share a cluster file system](../tasks/nfs.md). Let its group depend locally on that of " +
		"the [CFSMount](#cfsmount), and let the address require it. A file system has one such resource, and a node " +
		"has one NFS server. It serves version 4 only, and sets `fs.leases-enable` to 0 while it runs.",
	Attributes: slices.Concat(shareSetting.Attributes, []*v1.Attribute{nfsThreadsAttribute, nfsGraceAttribute}),
	Tools:      slices.Concat(shareSetting.Tools, nfsSetting.Tools),
	Check:      checkCFSShare,
	Look:       lookCFSShare, Up: startCFSShare, Down: stopCFSShare,
}

func cfsShareKind() host.Kind {
	k := cfsShareSetting.Kind()
	k.Type.Limits.MonitorInterval = attr.Seconds(2) // the monitor frees the files that were reserved for reclaims
	findTools := k.Drill
	k.Drill = func(ctx context.Context, a map[string]string, d *host.Findings) {
		findTools(ctx, a, d)
		if export, mounted := mountedExport(host.Subject{Place: d.Host.Place(d.Key), Attributes: a}); mounted {
			if err := export.checkMount(); err != nil {
				d.Fails("%v", err)
			}
		}
	}
	return k
}

// unsafeExportOptions say why they are.
var unsafeExportOptions = map[string]string{
	"async":         "a failover would lose writes that clients have synced",
	"fsid":          "the resource chooses one that is the same on all nodes",
	"subtree_check": "a rename on another node would make handles stale",
	"crossmnt":      "the locks of another file system would not outlast a failover",
}

func checkCFSShare(a map[string]string) []error {
	errs := slices.Concat(shareSetting.Check(a), nfsSetting.Check(a))
	for option := range strings.SplitSeq(a["Options"], ",") {
		name, _, _ := strings.Cut(option, "=")
		if why := unsafeExportOptions[name]; why != "" {
			errs = append(errs, attr.FaultOf("Options", "%s; leave out %s", why, name))
		}
	}
	return errs
}

func lookCFSShare(ctx context.Context, r host.Subject) (agent.Result, error) {
	export, begun := begunExport(r)
	server, err := lookNFS(ctx, r)
	switch {
	case err != nil:
		return server, err
	case server.State == v1.ResourceState_RESOURCE_STATE_OFFLINE && begun:
		return host.IsFailing("the NFS server has ended")
	case server.State != v1.ResourceState_RESOURCE_STATE_ONLINE:
		return server, nil
	case !begun:
		return host.IsFailing("the mount of %s has ended", r.Attributes["PathName"])
	case !leasesAreOff():
		return host.IsFailing("somebody has set fs.leases-enable, so clients could cache what other nodes change")
	}
	if share, err := shareSetting.Look(ctx, r); err != nil {
		return share, err
	} else if share.State != v1.ResourceState_RESOURCE_STATE_ONLINE {
		return host.IsFailing("%s", share.Message)
	}
	switch err := export.tend(ctx); {
	case errors.Is(err, errOtherExporter):
		return host.IsFailing("%v", err)
	case err != nil: // a move would not help
		server.Confidence, server.Message = 50, err.Error()
	}
	return server, nil
}

func startCFSShare(ctx context.Context, r host.Subject) error {
	if now, err := lookCFSShare(ctx, r); err != nil || now.State == v1.ResourceState_RESOURCE_STATE_ONLINE {
		return err
	}
	export, err := exportOf(r)
	if err != nil {
		return err
	}
	if err := errors.Join(stopCFSShare(ctx, r), mountNFSControls(ctx, r)); err != nil {
		return err
	}
	if nfsThreads() > 0 {
		return errOtherNFSServer
	}
	epoch, err := export.begin(ctx)
	if err != nil {
		return err
	}
	clients, err := prepareClientList(export.order.Point, epoch)
	if err != nil {
		return err
	}
	if err := turnLeasesOff(r); err != nil {
		return err
	}
	fsid := sha256.Sum256([]byte(r.Resource))
	options := fmt.Sprintf("%s,no_subtree_check,fsid=%x", r.Attributes["Options"], fsid[:16])
	r.Attributes = maps.Clone(r.Attributes)
	r.Attributes["Options"], r.Attributes["StateDir"] = strings.TrimPrefix(options, ","), clients
	if err := exportDirectory(ctx, r); err != nil {
		return err
	}
	if err := startNFS(ctx, r); err != nil {
		return err
	}
	if err := checkTracker(r); err != nil {
		return errors.Join(err, stopCFSShare(ctx, r)) // else the next monitor would find it online
	}
	return nil
}

// prepareClientList returns the directory for an epoch's list. Clients in that of another must not reclaim: programs
// may have had their locks meanwhile.
func prepareClientList(point string, epoch uint64) (string, error) {
	dir := filepath.Join(point, nfsClientsDir)
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return "", err
	}
	var st unix.Stat_t
	if err := unix.Lstat(dir, &st); err != nil {
		return "", fmt.Errorf("%s: %w", dir, err)
	}
	if st.Mode&unix.S_IFMT != unix.S_IFDIR || st.Uid != 0 { // a user could steer where root writes
		return "", fmt.Errorf("%s is no directory of root: give it back to root with chown -R, or remove it", dir)
	}
	return filepath.Join(dir, fmt.Sprintf("%016x", epoch)), nil
}

// stopCFSShare ends the server first, so that no client meets it without the export.
func stopCFSShare(ctx context.Context, r host.Subject) error {
	if err := stopNFS(ctx, r); err != nil {
		return err
	}
	if err := errors.Join(shareSetting.Down(ctx, r), restoreLeases(r)); err != nil {
		return err
	}
	if export, begun := begunExport(r); begun {
		return export.end(ctx)
	}
	return nil
}
