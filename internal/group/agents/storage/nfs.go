package storage

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/agents/dnsquery"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

const nfsdControl = "/proc/fs/nfsd"

var errOtherNFSServer = errors.New("another NFS server runs on this node: stop and disable nfs-server.service")

var (
	nfsThreadsAttribute = &v1.Attribute{Name: "Nproc", Kind: attr.Integer, Default: "8",
		Description: "Number of the server's threads."}
	nfsGraceAttribute = &v1.Attribute{Name: "GraceTime", Kind: attr.Integer, Default: "90",
		Description: "Seconds in which clients reclaim locks after a start, and others get none. Also their lease."}
)

var nfsSetting = host.Setting{
	Name: "NFS", Description: "The kernel's NFS server with its daemons. Clients keep their open files and locks " +
		"when it moves.",
	Notes: "See [Serve NFS](../tasks/nfs.md). A node has one NFS server, so disable `nfs-server.service`, and let " +
		"no two groups with this type share a node. Version 3 needs the node's rpcbind, and no other rpc.statd.",
	Attributes: []*v1.Attribute{
		{Name: "StateDir", Kind: attr.Path,
			Description: "Directory on the shared file system for the list of clients. Without it they lose their " +
				"locks."},
		nfsThreadsAttribute,
		nfsGraceAttribute,
		{Name: "Version3", Kind: attr.Boolean, Default: "false", Description: "Serve version 3 beside version 4."},
	},
	Tools: []string{"rpc.nfsd", "rpc.mountd", "nfsdcld", "unshare"},
	Check: attr.CheckBy(func(r *attr.Rules) {
		r.Between("Nproc", 1, 8192)
		r.Between("GraceTime", 10, 240)
	}),
	Look: lookNFS, Up: startNFS, Down: stopNFS,
}

func nfsThreads() int { return attr.Number(kernelValue(nfsdControl + "/threads")) }

func nfsState(r host.Subject, part string) string {
	if r.Attributes["StateDir"] == "" {
		return filepath.Join(r.Host.RunDir, "nfs", part)
	}
	return filepath.Join(r.Attributes["StateDir"], part)
}

// nfsDaemons are the commands of the server's helpers. Each goes into the background.
func nfsDaemons(r host.Subject) [][]string {
	all := [][]string{{"nfsdcld", "--storagedir", nfsState(r, "v4")}}
	if r.Attributes["Version3"] != "true" {
		return append(all, []string{"rpc.mountd", "--no-nfs-version", "3"})
	}
	return append(all, []string{"rpc.statd", "--no-notify", "--state-directory-path", nfsState(r, "v3")},
		[]string{"rpc.mountd"})
}

func lookNFS(_ context.Context, r host.Subject) (agent.Result, error) {
	members, err := r.Members()
	switch {
	case err != nil:
		return agent.Result{}, err
	case nfsThreads() == 0 && len(members) == 0:
		return host.IsDown("the NFS server does not run")
	case !r.IsHere() && len(members) == 0:
		// Another group's server, or the system's: not this resource's to stop.
		return host.IsDown("another NFS server runs on this node")
	case nfsThreads() == 0:
		return host.IsFailing("the kernel's NFS server has no threads")
	}
	var names []string
	for _, m := range members {
		names = append(names, kernelValue(fmt.Sprintf("/proc/%d/comm", m.Pid)))
	}
	for _, d := range nfsDaemons(r) {
		if !slices.Contains(names, d[0]) {
			return host.IsFailing("%s has ended", d[0])
		}
	}
	result, _ := host.IsUp()
	result.WatchedPartly = r.Watch(true, host.Roots(members))
	return result, nil
}

// withHostName runs a program under another host name. Clients of NFS 4.1 reclaim locks only from a server that has
// the name of the one that gave them.
const withHostName = `echo "$0" >/proc/sys/kernel/hostname && exec "$@"`

func startNFS(ctx context.Context, r host.Subject) error {
	if now, err := lookNFS(ctx, r); err != nil || now.State == v1.ResourceState_RESOURCE_STATE_ONLINE {
		return err
	}
	if err := errors.Join(stopNFS(ctx, r), mountNFSControls(ctx, r)); err != nil {
		return err
	}
	if nfsThreads() > 0 {
		return errOtherNFSServer
	}
	if err := errors.Join(makeNFSState(r), r.MarkHere()); err != nil {
		return err
	}
	for _, d := range nfsDaemons(r) {
		file, err := host.Installed(d[0])
		if err != nil {
			return err
		}
		if _, err := r.Output(ctx, host.Launch{Argv: append([]string{file}, d[1:]...), Service: true}); err != nil {
			return err
		}
	}
	if err := awaitTracker(ctx, r); err != nil {
		r.Host.Log.Warn("NFS clients may not be able to reclaim their locks", "error", err)
	}
	nfsd, err := host.Installed("rpc.nfsd")
	if err != nil {
		return err
	}
	v3 := "--no-nfs-version"
	if r.Attributes["Version3"] == "true" {
		v3 = "--nfs-version"
	}
	return r.Do(ctx, "unshare", "--uts", "/bin/sh", "-c", withHostName, r.Resource, nfsd, v3, "3",
		"--grace-time", r.Attributes["GraceTime"], "--lease-time", r.Attributes["GraceTime"], r.Attributes["Nproc"])
}

// makeNFSState makes the directories for the lists of clients. rpc.statd changes to the user who owns its own.
func makeNFSState(r host.Subject) error {
	if dir := r.Attributes["StateDir"]; dir != "" && host.Missing(filepath.Dir(dir)) {
		return fmt.Errorf("%s does not exist: is its file system mounted?", filepath.Dir(dir))
	}
	if err := os.MkdirAll(nfsState(r, "v4"), 0o755); err != nil || r.Attributes["Version3"] != "true" {
		return err
	}
	owner := "root"
	for _, name := range []string{"statd", "rpcuser"} {
		if _, _, err := host.Credential(name); err == nil {
			owner = name
		}
	}
	return errors.Join(host.OwnDirectory(nfsState(r, "v3"), owner), host.OwnDirectory(nfsState(r, "v3/sm"), owner),
		host.OwnDirectory(nfsState(r, "v3/sm.bak"), owner))
}

// mountNFSControls mounts the file systems through which the daemons talk to the kernel.
func mountNFSControls(ctx context.Context, r host.Subject) error {
	if host.Missing(nfsdControl) {
		if err := r.Do(ctx, "modprobe", "nfsd"); err != nil {
			return err
		}
	}
	if host.Missing(nfsdControl + "/threads") {
		if err := unix.Mount("nfsd", nfsdControl, "nfsd", 0, ""); err != nil {
			return fmt.Errorf("mount %s: %w", nfsdControl, err)
		}
	}
	pipes := "/var/lib/nfs/rpc_pipefs"
	if said, err := r.Tool(ctx, "nfsconf", "--get", "general", "pipefs-directory"); err == nil && filepath.IsAbs(said) {
		pipes = said
	}
	if !host.Missing(pipes + "/nfsd") {
		return nil
	}
	if err := errors.Join(os.MkdirAll(pipes, 0o755), unix.Mount("sunrpc", pipes, "rpc_pipefs", 0, "")); err != nil {
		return fmt.Errorf("mount %s: %w", pipes, err)
	}
	return nil
}

// stopNFS ends the threads first, which releases the clients' files and locks and keeps their records.
func stopNFS(ctx context.Context, r host.Subject) error {
	if r.IsHere() {
		if err := stopNFSThreads(); err != nil {
			return err
		}
	}
	return r.StopLeftovers(ctx)
}

func stopNFSThreads() error {
	if nfsThreads() == 0 {
		return nil
	}
	return host.WriteCgroup(nfsdControl, "threads", "0\n")
}

var nfsRestartSetting = host.Setting{
	Name: "NFSRestart", Description: "Tells clients of NFS version 3 to reclaim their locks. Version 4 does not " +
		"need it.",
	Notes: "Let it require the [IP](#ip) resource. It keeps trying in the background to reach clients that are away.",
	Attributes: []*v1.Attribute{
		{Name: "StateDir", Kind: attr.Path, Required: true, Description: "That of the [NFS](#nfs) resource."},
		{Name: "Address", Kind: attr.Text, Required: true,
			Description: "The name or address by which clients have mounted."},
	},
	Tools: []string{"sm-notify"},
	Check: attr.CheckBy(func(r *attr.Rules) {
		_, err := netip.ParseAddr(r.Attributes["Address"])
		r.Must("Address", err == nil || dnsquery.DomainName.MatchString(r.Attributes["Address"]) &&
			r.Attributes["Address"][0] != '-',
			"a name or an address")
	}),
	Look: func(_ context.Context, r host.Subject) (agent.Result, error) {
		if !r.IsHere() {
			return host.IsDown(host.NotHere)
		}
		return host.IsUp()
	},
	Up: func(ctx context.Context, r host.Subject) error {
		notify, err := host.Installed("sm-notify")
		if err != nil || r.IsHere() {
			return err
		}
		argv := []string{notify, "-f", "-P", nfsState(r, "v3"), "-v", r.Attributes["Address"]}
		if _, err := r.Output(ctx, host.Launch{Argv: argv, Service: true}); err != nil {
			return err
		}
		return r.MarkHere()
	},
	Down: func(ctx context.Context, r host.Subject) error { return r.StopLeftovers(ctx) },
}
