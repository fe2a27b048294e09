package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/linux/thread"
)

// fsBench measures the cluster file system beside XFS on a volume like its own, that XFS through FUSE, GlusterFS and
// MooseFS. All have a copy on n1 and on n2. n1 has the disk group, and the master of MooseFS.
type fsBench struct {
	fsLab
	files, repeats int
	jobs           string
}

// fsTarget is a directory to measure, and the same one through another node; other is empty for XFS.
type fsTarget struct{ dir, other string }

// The targets, in the order of their columns.
const (
	onXFS = iota
	onRelay
	onServer
	onOtherNode
	onGluster
	onMoose
)

const plainVolume = "data/plain"

func (c *commandLine) benchFS() *cobra.Command {
	var b fsBench
	cmd := &cobra.Command{
		Use: "fs", Args: cobra.NoArgs,
		Short: "Measure the cluster file system beside XFS on a volume, plain FUSE, GlusterFS and MooseFS",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			for _, program := range []string{"glusterd", "dbench", "mfsmaster", "mfschunkserver", "mfsmount"} {
				if _, err := exec.LookPath(program); err != nil || os.Geteuid() != 0 {
					return bad("it needs root, and: apt-get install glusterfs-server dbench " +
						"moosefs-master moosefs-chunkserver moosefs-client")
				}
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			thread.SlowMonitor(time.Millisecond) // a job is one thread, and the other core is the daemons'
			o := c.benchOptions(cmd).Options
			o.Nodes, o.Sample, o.Attached, b.w = 3, "volumes", true, io.Discard
			if b.lab, err = Bring(ctx, o); err != nil {
				return err
			}
			defer func() { err = errors.Join(err, b.lab.Down()) }()
			return b.run(ctx, cmd.OutOrStdout())
		},
	}
	cmd.Flags().IntVar(&b.files, "files", 20_000, "small files in the archive")
	cmd.Flags().IntVar(&b.repeats, "repeats", 3, "measurements of each figure, of which the median counts")
	cmd.Flags().StringVar(&b.jobs, "jobs", "", "only the rows that match this regular expression")
	return cmd
}

func (b *fsBench) run(ctx context.Context, out io.Writer) error {
	chosen, err := regexp.Compile(b.jobs)
	if err != nil || b.repeats < 1 || b.files < 1 {
		return bad("--jobs needs a regular expression, and --repeats and --files a number above 0")
	}
	targets, err := b.prepare(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "| job | XFS | XFS through FUSE | on the server | on another node | GlusterFS there | "+
		"MooseFS there | × XFS | × GlusterFS |")
	fmt.Fprintln(out, "|---|---|---|---|---|---|---|---|---|")
	for _, job := range b.allJobs(ctx) {
		if !chosen.MatchString(job.name) {
			continue
		}
		rates, err := b.measure(job, targets)
		if err != nil {
			return fmt.Errorf("%s: %w", job.name, err)
		}
		fmt.Fprintf(out, "| %s |", job.name)
		for _, rate := range rates {
			fmt.Fprintf(out, " %.0f |", rate)
		}
		fmt.Fprintf(out, " %.2f | %.2f |\n", rates[onOtherNode]/rates[onXFS], rates[onOtherNode]/rates[onGluster])
	}
	mebibytes, err := b.peakOfClient("n2")
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "\nThe client has needed %d MiB at most.\n", mebibytes)
	if !chosen.MatchString("pauses") {
		return nil
	}
	return b.measurePauses(ctx, out)
}

// measure takes the targets in turns, so that a slow minute of the machine hits all. It returns their medians.
func (b *fsBench) measure(job fsJob, targets []fsTarget) (medians []float64, _ error) {
	rates := make([][]float64, len(targets))
	for range b.repeats {
		for i, t := range targets {
			rate, err := job.run(t)
			if err != nil {
				return nil, fmt.Errorf("in %s: %w", t.dir, err)
			}
			rates[i] = append(rates[i], rate)
		}
	}
	for _, r := range rates {
		slices.Sort(r)
		medians = append(medians, r[len(r)/2])
	}
	return medians, nil
}

// through returns the path by which this process reaches a directory of a node.
func (f fsLab) through(node, dir string) string {
	_, r, _ := f.lab.rec.machine(node) // the node exists
	return fmt.Sprintf("/proc/%d/root%s", r.Init.PID, dir)
}

// prepareScripts run in the lab's directory. Each node needs its own place for GlusterFS's state. MooseFS would
// raise its own priority above that of the jobs.
var prepareScripts = []struct{ nodes, script string }{
	{"n1 n2", `holdfast disk init --create $((2 * SIZE + 256))M $PWD/disk-$NODE
		holdfast disk share $PWD/disk-$NODE
		mkdir -p brick-$NODE gluster plain /run/gluster
		for d in /var/lib/glusterd /var/log/glusterfs /run/gluster; do mount -t tmpfs none $d; done
		glusterd --pid-file /run/gluster/pid`},
	{"n1", `holdfast dg create data --shared n1=$PWD/disk-n1 n2=n2:$PWD/disk-n2
		holdfast fs create data/home --size ${SIZE}M --mirrors 2 --mount $PWD/home
		holdfast volume create data/plain --size ${SIZE}M --mirrors 2
		holdfast volume attach data/plain --here
		mkfs.xfs -q -K -l size=64m /dev/holdfast/data/plain
		mount /dev/holdfast/data/plain plain
		gluster peer probe $N2
		until gluster peer status | grep -q 'Peer in Cluster'; do sleep 0.1; done
		gluster --mode=script volume create home replica 2 $N1:$PWD/brick-n1 $N2:$PWD/brick-n2 force
		gluster volume start home`},
	{"n1 n2", `mount -t glusterfs $N1:/home gluster`},
	{"n1", `mkdir plain/relayed relay
		holdfast lab relay-fs $PWD/plain/relayed $PWD/relay >relay.log 2>&1 &
		until mountpoint -q relay; do kill -0 $!; sleep 0.1; done`},
	{"n1", `mkdir moose moose-master; cd moose-master
		printf 'MFSM NEW' >metadata.mfs
		printf '%s / rw,maproot=0\n' $N1 $N2 >exports
		printf '%s\n' WORKING_{USER,GROUP}=root NICE_LEVEL=0 DATA_PATH=$PWD EXPORTS_FILENAME=$PWD/exports >config
		mfsmaster -c $PWD/config start`},
	{"n1 n2", `mkdir -p moose-$NODE/chunks; cd moose-$NODE
		echo $PWD/chunks >disks
		printf '%s\n' WORKING_{USER,GROUP}=root NICE_LEVEL=0 DATA_PATH=$PWD HDD_CONF_FILENAME=$PWD/disks >config
		echo MASTER_HOST=$N1 >>config
		mfschunkserver -c $PWD/config start
		mfsmount -H $N1 -o mfsnice=0 ../moose`},
	{"n2", `mfssetgoal 2 moose
		mfssettrashtime 0 moose
		timeout 60 sh -c 'until echo >moose/probe; mfsfileinfo moose/probe | grep -q "copy 2"; do sleep 0.1; done'`},
}

func (b *fsBench) prepare(ctx context.Context) ([]fsTarget, error) {
	dir, plan := b.lab.Dir(), b.lab.rec.Plan
	// A small file takes two blocks at most, and the files of all repeats stay.
	mebibytes := 2048 + 2*b.repeats*b.files*8/1024
	words := fmt.Sprintf("holdfast() { %q \"$@\"; }; cd %q; SIZE=%d N1=%s N2=%s", b.lab.rec.Binary, dir, mebibytes,
		plan.Nodes[0].Ports[0].Address.Addr(), plan.Nodes[1].Ports[0].Address.Addr())
	for _, step := range prepareScripts {
		for node := range strings.FieldsSeq(step.nodes) {
			if _, err := b.lab.Output(ctx, node, "bash", "-ec", words+" NODE="+node+"\n"+step.script); err != nil {
				return nil, err
			}
		}
	}
	if _, err := b.whole(ctx); err != nil {
		return nil, err
	}
	gluster := filepath.Join(dir, "gluster")
	moose := filepath.Join(dir, "moose")
	return []fsTarget{
		onXFS:       {dir: b.through("n1", filepath.Join(dir, "plain"))},
		onRelay:     {dir: b.through("n1", filepath.Join(dir, "relay"))},
		onServer:    {b.through("n1", b.point()), b.through("n2", b.point())},
		onOtherNode: {b.through("n2", b.point()), b.through("n1", b.point())},
		onGluster:   {b.through("n2", gluster), b.through("n1", gluster)},
		onMoose:     {b.through("n2", moose), b.through("n1", moose)},
	}, nil
}

var peakMemory = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)

// peakOfClient returns the most memory that a node's client has used.
func (f fsLab) peakOfClient(node string) (mebibytes int, _ error) {
	pids, err := f.lab.find(node, func(argv []string) bool { return len(argv) > 1 && argv[1] == mountdir.Client })
	if err != nil || len(pids) != 1 {
		return 0, errors.Join(fmt.Errorf("%s has no client", node), err)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pids[0]))
	if err != nil {
		return 0, err
	}
	var kibibytes int
	_, err = fmt.Sscanf(peakMemory.FindString(string(status)), "VmHWM: %d", &kibibytes)
	return kibibytes >> 10, err
}
