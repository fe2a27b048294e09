//go:build linux

package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

// The recipe nfs needs a kernel with an NFS server. The client is on n2, and the service begins on n1.

var nfsMachine = machine{
	name: "nfs", direct: testNFS, slowdown: 5,
	modules: []string{
		"crc32c_generic", "virtio_pci", "virtio_blk", "virtio_net", "virtio_console", "ext4", "nbd", "nfsd", "nfsv4",
	},
	packages: []string{"nfs-kernel-server", "nfs-common", "libtirpc-common", "netbase"},
	files: []string{"usr/sbin/rpc.nfsd", "usr/sbin/rpc.mountd", "usr/sbin/nfsdcld", "usr/sbin/exportfs",
		"sbin/mount.nfs", "etc/netconfig", "etc/protocols", "etc/services", "etc/rpc"},
	programs: []string{"mkfs.ext4"},
}

var nfsSteps = []pairStep{
	{"a cluster forms", bootPair},
	{"the recipe makes an export from a directory", createExport},
	{"a client keeps its lock through two switches", switchExport},
	{"it keeps its lock and its writes when the server loses its power", killExport},
}

func testNFS(ctx context.Context, m *machine, k *bootimage.Kernel, work string, verbose bool) error {
	return m.runOnPair(ctx, nfsSteps, [2]*bootimage.Kernel{k, k}, work, verbose)
}

// installNFS does what the packages do when they are installed.
const installNFS = `mkdir -p /var/lib/nfs /srv /mnt; touch /var/lib/nfs/etab
	printf 'root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n' >/etc/passwd
	printf '127.0.0.1 localhost\n10.9.0.1 n1\n10.9.0.2 n2\n' >/etc/hosts`

func createExport(n1, n2 *directed) {
	n1.run(installNFS + "\nmkdir /tmp/old; echo gloves >/tmp/old/order; chown -R 65534:65534 /tmp/old")
	n2.run(installNFS)
	said := n1.run("holdfast service create nfs files --yes --disk n1:"+ownDisk+" --disk n2:"+ownDisk+
		" --size 32M --address 10.9.0.100/24 --from /tmp/old", "files runs on n1, and n2 can take it over")
	_, arguments, found := strings.Cut(said, "mount -t nfs4 ")
	if !found {
		n1.failf("the recipe prints no line for a client:\n%s", said)
	}
	n2.run("/sbin/mount.nfs -o vers=4 " + arguments) // busybox's mount calls no helper
	n2.run("cat /mnt/order", "gloves")
	background(n2, "keep", "/mnt/lock", "client")
	n2.awaitLine("client holds")
	background(n2, "append", "/mnt/records", "client")
	awaitRecord(n2)
}

// awaitRecord waits until the server has acknowledged a further record, and returns how many it has then.
func awaitRecord(client *directed) int {
	next := strings.Count(client.console(), "client synced") + 2 // the first may be on its way already
	client.awaitLine(fmt.Sprint("client synced ", next))
	return next
}

// isLocked asks the server's own file system.
const isLocked = "/test load try /srv/files/data/lock"

func switchExport(n1, n2 *directed) {
	n1.run(isLocked, "blocked=true")
	n1.run("holdfast service test files", "is back on n1")
	awaitRecord(n2)
	n1.run(isLocked, "blocked=true")
}

func killExport(n1, n2 *directed) {
	n1.await("holdfast volume list | grep data", "healthy")
	n1.powerOff()
	acknowledged := awaitRecord(n2)
	n2.run(isLocked, "blocked=true")
	n2.run(fmt.Sprintf("seq %d | sed 's/^/client /' >/tmp/want", acknowledged))
	n2.run(fmt.Sprintf("head -n %d /srv/files/data/records | cmp - /tmp/want", acknowledged))
}
