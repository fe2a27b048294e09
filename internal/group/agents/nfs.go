package agents

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

const nfsdControl = "/proc/fs/nfsd"

var nfsSetting = setting{
	name: "NFS", description: "The kernel's NFS server with its daemons. Clients keep their open files and locks " +
		"when it moves.",
	notes: "See [Serve NFS](../tasks/nfs.md). A node has one NFS server, so disable `nfs-server.service`, and let " +
		"no two groups with this type share a node. Version 3 needs the node's rpcbind, and no other rpc.statd.",
	attributes: []*v1.Attribute{
		{Name: "StateDir", Kind: path,
			Description: "Directory on the shared file system for the list of clients. Without it they lose their " +
				"locks."},
		{Name: "Nproc", Kind: whole, Default: "8", Description: "Number of the server's threads."},
		{Name: "GraceTime", Kind: whole, Default: "90",
			Description: "Seconds in which clients reclaim locks after a start, and others get none. Also their " +
				"lease."},
		{Name: "Version3", Kind: flag, Default: "false", Description: "Serve version 3 beside version 4."},
	},
	tools: []string{"rpc.nfsd", "rpc.mountd", "nfsdcld", "unshare"},
	check: checkBy(func(r *rules) {
		r.between("Nproc", 1, 8192)
		r.between("GraceTime", 10, 240)
	}),
	look: lookNFS, up: startNFS, down: stopNFS,
}

func nfsThreads() int { return number(kernelValue(nfsdControl + "/threads")) }

func nfsState(r subject, part string) string {
	if r.a["StateDir"] == "" {
		return filepath.Join(r.h.runDir, "nfs", part)
	}
	return filepath.Join(r.a["StateDir"], part)
}

// nfsDaemons are the commands of the server's helpers. Each goes into the background when it is ready.
func nfsDaemons(r subject) [][]string {
	all := [][]string{{"nfsdcld", "--storagedir", nfsState(r, "v4")}}
	if r.a["Version3"] != "true" {
		return append(all, []string{"rpc.mountd", "--no-nfs-version", "3"})
	}
	return append(all, []string{"rpc.statd", "--no-notify", "--state-directory-path", nfsState(r, "v3")},
		[]string{"rpc.mountd"})
}

func lookNFS(_ context.Context, r subject) (agent.Result, error) {
	members, err := r.members()
	switch {
	case err != nil:
		return agent.Result{}, err
	case nfsThreads() == 0 && len(members) == 0:
		return isDown("the NFS server does not run")
	case !r.isHere() && len(members) == 0:
		// Another group's server, or the system's: not this resource's to stop.
		return isDown("another NFS server runs on this node")
	case nfsThreads() == 0:
		return isFailing("the kernel's NFS server has no threads")
	}
	var names []string
	for _, m := range members {
		names = append(names, kernelValue(fmt.Sprintf("/proc/%d/comm", m.Pid)))
	}
	for _, d := range nfsDaemons(r) {
		if !slices.Contains(names, d[0]) {
			return isFailing("%s has ended", d[0])
		}
	}
	result, _ := isUp()
	result.WatchedPartly = r.watch(true, roots(members))
	return result, nil
}

// withHostName runs a program under another host name. Clients of NFS 4.1 reclaim locks only from a server that has
// the name of the one that gave them.
const withHostName = `echo "$0" >/proc/sys/kernel/hostname && exec "$@"`

func startNFS(ctx context.Context, r subject) error {
	if now, err := lookNFS(ctx, r); err != nil || now.State == v1.ResourceState_RESOURCE_STATE_ONLINE {
		return err
	}
	if err := errors.Join(stopNFS(ctx, r), mountNFSControls(ctx, r)); err != nil {
		return err
	}
	if nfsThreads() > 0 {
		return errors.New("another NFS server runs on this node: stop and disable nfs-server.service")
	}
	if err := errors.Join(makeNFSState(r), r.markHere()); err != nil {
		return err
	}
	for _, d := range nfsDaemons(r) {
		file, err := installed(d[0])
		if err != nil {
			return err
		}
		if _, err := r.output(ctx, launch{argv: append([]string{file}, d[1:]...), service: true}); err != nil {
			return err
		}
	}
	nfsd, err := installed("rpc.nfsd")
	if err != nil {
		return err
	}
	v3 := "--no-nfs-version"
	if r.a["Version3"] == "true" {
		v3 = "--nfs-version"
	}
	return r.do(ctx, "unshare", "--uts", "/bin/sh", "-c", withHostName, r.resource, nfsd, v3, "3",
		"--grace-time", r.a["GraceTime"], "--lease-time", r.a["GraceTime"], r.a["Nproc"])
}

// makeNFSState makes the directories for the lists of clients. rpc.statd changes to the user who owns its own.
func makeNFSState(r subject) error {
	if dir := r.a["StateDir"]; dir != "" && missing(filepath.Dir(dir)) {
		return fmt.Errorf("%s does not exist: is its file system mounted?", filepath.Dir(dir))
	}
	if err := os.MkdirAll(nfsState(r, "v4"), 0o755); err != nil || r.a["Version3"] != "true" {
		return err
	}
	owner := "root"
	for _, name := range []string{"statd", "rpcuser"} {
		if _, _, err := credential(name); err == nil {
			owner = name
		}
	}
	return errors.Join(ownDirectory(nfsState(r, "v3"), owner), ownDirectory(nfsState(r, "v3/sm"), owner),
		ownDirectory(nfsState(r, "v3/sm.bak"), owner))
}

// mountNFSControls mounts the file systems through which the daemons talk to the kernel.
func mountNFSControls(ctx context.Context, r subject) error {
	if missing(nfsdControl) {
		if err := r.do(ctx, "modprobe", "nfsd"); err != nil {
			return err
		}
	}
	if missing(nfsdControl + "/threads") {
		if err := unix.Mount("nfsd", nfsdControl, "nfsd", 0, ""); err != nil {
			return fmt.Errorf("mount %s: %w", nfsdControl, err)
		}
	}
	pipes := "/var/lib/nfs/rpc_pipefs"
	if said, err := r.tool(ctx, "nfsconf", "--get", "general", "pipefs-directory"); err == nil && filepath.IsAbs(said) {
		pipes = said
	}
	if !missing(pipes + "/nfsd") {
		return nil
	}
	if err := errors.Join(os.MkdirAll(pipes, 0o755), unix.Mount("sunrpc", pipes, "rpc_pipefs", 0, "")); err != nil {
		return fmt.Errorf("mount %s: %w", pipes, err)
	}
	return nil
}

// stopNFS ends the threads first, which releases the clients' files and locks and keeps their records.
func stopNFS(ctx context.Context, r subject) error {
	if r.isHere() && nfsThreads() > 0 {
		if err := writeCgroup(nfsdControl, "threads", "0\n"); err != nil {
			return err
		}
	}
	return r.stopLeftovers(ctx)
}

var nfsRestartSetting = setting{
	name: "NFSRestart", description: "Tells clients of NFS version 3 to reclaim their locks. Version 4 does not " +
		"need it.",
	notes: "Let it require the [IP](#ip) resource. It keeps trying in the background to reach clients that are away.",
	attributes: []*v1.Attribute{
		{Name: "StateDir", Kind: path, Required: required, Description: "That of the [NFS](#nfs) resource."},
		{Name: "Address", Kind: text, Required: required,
			Description: "The name or address by which clients have mounted."},
	},
	tools: []string{"sm-notify"},
	check: checkBy(func(r *rules) {
		_, err := netip.ParseAddr(r.a["Address"])
		r.must("Address", err == nil || domainName.MatchString(r.a["Address"]) && r.a["Address"][0] != '-',
			"a name or an address")
	}),
	look: func(_ context.Context, r subject) (agent.Result, error) {
		if !r.isHere() {
			return isDown(notHere)
		}
		return isUp()
	},
	up: func(ctx context.Context, r subject) error {
		notify, err := installed("sm-notify")
		if err != nil || r.isHere() {
			return err
		}
		argv := []string{notify, "-f", "-P", nfsState(r, "v3"), "-v", r.a["Address"]}
		if _, err := r.output(ctx, launch{argv: argv, service: true}); err != nil {
			return err
		}
		return r.markHere()
	},
	down: func(ctx context.Context, r subject) error { return r.stopLeftovers(ctx) },
}
