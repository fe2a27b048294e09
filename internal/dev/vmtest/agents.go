//go:build linux

package main

import (
	"context"

	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

var agentsMachine = machine{
	name: "agents", pkg: "./internal/group/agents/storage", run: "^TestVM",
	modules: []string{"crc32c_generic", "loop", "dm_mod", "raid1", "iscsi_target_mod", "target_core_iblock",
		"iscsi_tcp",
		"sd_mod", "nfsd", "nfsv3", "nfsv4"},
	packages: []string{"lvm2", "mdadm", "open-iscsi", "nfs-kernel-server", "nfs-common", "rpcbind", "libtirpc-common",
		"netbase"},
	files: []string{"sbin/lvm", "sbin/mdadm", "sbin/iscsid", "sbin/iscsiadm", "sbin/rpcbind", "sbin/rpc.statd",
		"sbin/sm-notify", "usr/sbin/rpc.nfsd", "usr/sbin/rpc.mountd", "usr/sbin/nfsdcld", "usr/sbin/exportfs",
		"etc/netconfig", "etc/protocols", "etc/services", "etc/rpc"},
}

func (m *machine) addPackages(ctx context.Context, a *bootimage.Archive) error {
	if len(m.packages) == 0 {
		return nil
	}
	cache, err := bootimage.Cache()
	if err != nil {
		return err
	}
	root, err := bootimage.Unpack(ctx, cache, m.packages)
	if err != nil {
		return err
	}
	for _, name := range m.files {
		a.Unpacked(ctx, root, name)
	}
	a.Link("bin/unshare", "/bin/busybox")
	return nil
}
