//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

// The recipe cfs-nfs, with Linux 6.1 on n1 and 6.12 on n2. The client is on n2, and the export begins on n1.

var cfsNFSMachine = machine{
	name: "cfs-nfs", direct: testCFSNFS, slowdown: 5,
	modules:  slices.Concat(nfsMachine.modules, []string{"fuse", "xfs", "loop"}),
	packages: nfsMachine.packages, files: nfsMachine.files,
	programs: []string{"mkfs.xfs"},
}

var cfsNFSSteps = []pairStep{
	{"a cluster forms", formCluster},
	{"both nodes mount a cluster file system", createClusterFS},
	{"locks, appends and mappings hold on both kernels", raceOnBothKernels},
	{"the recipe exports a directory of it", shareDirectory},
	{"a client and a node see each other's writes and locks", workTogether},
	{"a client's lock binds the nodes through two switches", switchShare},
	{"it binds them when the daemons are killed", killShareDaemons},
	{"it binds them when the exporter and the file system's server lose their power", killExporter},
	{"a stopped export keeps its locks until its clients are forgotten", abandonShare},
	{"a silent client loses its lock", silenceClient},
	{"a deletion frees the locks", deleteShare},
}

// shared is the directory that the client has at /mnt.
const shared = "/srv/home/pub"

func testCFSNFS(ctx context.Context, m *machine, first *bootimage.Kernel, work string, verbose bool) error {
	second, err := fetchSecondKernel(ctx)
	if err != nil {
		return err
	}
	return m.runOnPair(ctx, cfsNFSSteps, [2]*bootimage.Kernel{first, second}, work, verbose)
}

func createClusterFS(n1, _ *directed) {
	// An emulated processor would mirror the usual log of 64 MiB for minutes. Nodes need this size to write behind.
	n1.run("holdfast volume create data/home --size 96M --mirrors 2; holdfast volume attach data/home")
	n1.run("mkfs.xfs -q -K --unsupported /dev/holdfast/data/home; holdfast volume detach data/home")
	n1.run("holdfast fs create data/home --adopt --mount /srv/home")
}

func raceOnBothKernels(n1, n2 *directed) {
	for _, load := range []string{"closing", "mapped", "pieces"} {
		var programs []func() answer
		for tag, d := range []*directed{n1, n2, n1, n2} {
			programs = append(programs, d.start(fmt.Sprintf("/test load %s /srv/home/%[1]s %d", load, tag)))
		}
		for _, wait := range programs {
			if a := wait(); a.status != 0 {
				n1.failf("the load %s: %s", load, a.output)
			}
		}
	}
	for _, d := range []*directed{n1, n2} {
		d.run("cat /srv/home/closing", "80")
		d.run("od -An -tu1 -N1 /srv/home/mapped", " 80")
		d.run("sort /srv/home/pieces | uniq -c | awk '{print $1, length($2)}'", strings.Repeat("20 4096\n", 4))
		d.run("/test load overfill /srv/home/full", "msync: no space left")
	}
	n1.await("holdfast fs list", "impaired on n1 n2")
	n1.run("holdfast resource action fs-data-home acknowledge --node n1", "has lost writes")
	n1.run("holdfast resource action fs-data-home acknowledge --node n2", "has lost writes")
	n1.await("holdfast fs list", "served")
}

func shareDirectory(n1, n2 *directed) {
	const create = "holdfast service create cfs-nfs files --yes --address 10.9.0.100/24 --set path="
	n1.run(installNFS)
	n2.run(installNFS)
	n1.run("mkdir -m 777 " + shared)
	n1.refuses(create+shared+" --set options=rw,async", "leave out async")
	n1.run(create+shared, "files runs on n1, and n2 can take it over", "mount -t nfs4 10.9.0.100:"+shared+" /mnt")
	n2.run("/sbin/mount.nfs -o vers=4 10.9.0.100:" + shared + " /mnt") // busybox's mount calls no helper
}

func workTogether(n1, n2 *directed) {
	for _, word := range []string{"boots", "socks", "shoes"} { // with a delegation, the client would keep the first
		n2.run("echo "+word+" >"+shared+"/order; cat /mnt/order; cat /mnt/order", word+"\n"+word)
	}
	n2.run("touch /mnt/count /mnt/node")
	client := n2.start("/test load count /mnt/count 10")
	n1.run("/test load count " + shared + "/count 10")
	if a := client(); a.status != 0 {
		n2.failf("the client's count: %s", a.output)
	}
	n2.run("cat /mnt/count", "20")
	holder := background(n2, "keep", shared+"/node", "insider")
	n2.awaitLine("insider holds")
	n2.run("/test load try /mnt/node", taken)
	n2.run("kill " + holder)
	n2.await("/test load try /mnt/node", "blocked=false fcntl=true")
}

// switchShare starts what runs until the export is abandoned. The rivals wait for the client's lock, so they would get
// it in the shortest gap.
func switchShare(n1, n2 *directed) {
	n2.run("mkdir -p /mnt/deep/down")
	background(n2, "own", "/mnt/deep/down/records", "client")
	awaitRecord(n2)
	background(n1, "keep", shared+"/deep/down/records", "rival")
	background(n2, "keep", shared+"/deep/down/records", "rival")
	n1.await("holdfast fs show data/home | grep -c 'process .* on n1'", "2")
	n1.run("mv " + shared + "/deep/down " + shared + "/moved") // only its handle leads to the file now
	for _, node := range []string{"n2", "n1"} {
		n1.run("holdfast group switch files --to " + node)
		awaitReclaim(n1, n2, node)
	}
}

// awaitReclaim waits until a node has the client's lock for it, and nothing is reserved.
func awaitReclaim(n1, n2 *directed, exporter string) (acknowledged int) {
	n2.await("holdfast fs show data/home >/tmp/shown; cat /tmp/shown; ! grep reclaim /tmp/shown || exit 1\n" +
		"grep 'process .* on " + exporter + "' /tmp/shown")
	acknowledged = awaitRecord(n2)
	demandNoRival(n1, n2)
	return acknowledged
}

func demandNoRival(nodes ...*directed) {
	for _, d := range nodes {
		if strings.Contains(d.console(), "rival holds") {
			d.failf("UNSAFE: a program has got the lock of an NFS client")
		}
	}
}

func killShareDaemons(n1, n2 *directed) {
	n1.run("kill -9 $(pidof nfsdcld)")
	awaitReclaim(n1, n2, "n2")
	n1.run("holdfast group clear files")
	n2.run("echo 0 >/proc/fs/nfsd/threads") // no agent knows of this stop before the locks are gone
	awaitReclaim(n1, n2, "n1")
	n1.run("holdfast group clear files")
	n1.run("kill -9 $(ps -o pid,args | awk '/fs-[c]lient|fs-[s]erver/ {print $1}')")
	awaitRecord(n2)
	awaitReclaim(n1, n2, "n1")
}

func killExporter(n1, n2 *directed) {
	n1.run("holdfast dg master data --to n1")
	n1.await("holdfast fs list | grep 'served  *n1 '")
	n1.await("holdfast volume list | grep home", "healthy")
	n2.run("mkdir /mnt/last; for i in $(seq 20); do touch /mnt/last/$i; done; rm /mnt/last/1; chmod 751 /mnt/last/20")
	n1.powerOff()
	acknowledged := awaitReclaim(n1, n2, "n2")
	n2.run(fmt.Sprintf("seq %d | sed 's/^/client /' >/tmp/want", acknowledged))
	n2.run(fmt.Sprintf("head -n %d %s/moved/records | cmp - /tmp/want", acknowledged, shared))
	n2.run("cd "+shared+"/last; ls | wc -l; stat -c %a 20", "19\n751")
}

func abandonShare(_, n2 *directed) {
	n2.refuses("holdfast fs forget-clients data/home", "a node exports data/home")
	n2.run("holdfast group offline files; cat /proc/sys/fs/leases-enable | grep -x 1")
	n2.run("/test load try "+shared+"/order", free)
	n2.await("holdfast status || true", "forget-clients")
	demandNoRival(n2)
	n2.run("holdfast fs forget-clients data/home")
	n2.awaitLine("rival holds")
	n2.run("kill $(ps -o pid,args | awk '/records [r]ival/ {print $1}')")       // else it refuses the reclaim
	n2.run("holdfast export | sed '/GraceTime/s/90/10/' | holdfast apply -f -") // for the next step
	n2.run("holdfast group online files")
	n2.awaitLine("records: input/output error")
}

func silenceClient(_, n2 *directed) {
	const route = " local 10.9.0.100 dev eth0 table 255"
	background(n2, "keep", "/mnt/silent", "silent")
	n2.awaitLine("silent holds")
	n2.run("/test load try "+shared+"/silent", "blocked=true")
	n2.run("ip route del" + route)
	background(n2, "keep", shared+"/silent", "heir")
	n2.awaitLine("heir holds")
	n2.run("ip route add" + route)
}

func deleteShare(_, n2 *directed) {
	background(n2, "keep", "/mnt/final", "final")
	n2.awaitLine("final holds")
	n2.run("holdfast service delete files")
	n2.run("/test load try "+shared+"/final", free)
}
