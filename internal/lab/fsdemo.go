package lab

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
)

const fsVolume = "data/home"

// fsLab is three nodes with a disk each, which all mount one file system.
type fsLab struct{ stage }

func (f fsLab) point() string { return filepath.Join(f.lab.Dir(), "home") }

// create the disk group and the file system, with a copy on each node.
func (f fsLab) create(ctx context.Context, mebibytes int) error {
	nodes := f.lab.Nodes()
	group := []string{"dg", "create", "data", "--shared"}
	for _, node := range nodes {
		disk := f.lab.disk(node)
		if err := f.holdfast(ctx, node, "disk", "init", "--create", fmt.Sprint(2*mebibytes, "M"), disk); err != nil {
			return err
		}
		if err := f.holdfast(ctx, node, "disk", "share", disk); err != nil {
			return err
		}
		if node != nodes[0] {
			disk = node + ":" + disk
		}
		group = append(group, node+"="+disk)
	}
	if err := f.holdfast(ctx, nodes[0], group...); err != nil {
		return err
	}
	args := []string{"fs", "create", fsVolume, "--size", fmt.Sprint(mebibytes, "M"),
		"--mirrors", fmt.Sprint(len(nodes)), "--mount", f.point()}
	f.say("%s$ holdfast %s", nodes[0], strings.Join(args, " "))
	// It formats the volume, whose device only the node itself sees.
	out, err := f.lab.Output(ctx, nodes[0], append([]string{f.lab.rec.Binary}, args...)...)
	fmt.Fprintf(f.w, "%s", out)
	return err
}

// whole waits until all nodes mount the file system and all copies are complete. It returns the server's node.
func (f fsLab) whole(ctx context.Context) (server string, _ error) {
	first := f.lab.Nodes()[0]
	client, err := f.lab.Client(first)
	if err != nil {
		return "", err
	}
	for {
		lacks := "the cluster is not healthy"
		if st, err := client.Status(ctx); err == nil && st.GetHealth() == v1.Health_HEALTH_HEALTHY {
			server, lacks = f.settledServer(ctx, client)
		}
		if lacks == "" {
			return server, nil
		}
		if retry.Sleep(ctx, 100*time.Millisecond) != nil {
			return "", fmt.Errorf("%s: %w", lacks, context.Cause(ctx))
		}
	}
}

func (f fsLab) settledServer(ctx context.Context, client *Client) (server, lacks string) {
	volume, err := client.Volume(ctx, fsVolume)
	if err != nil || volume.GetState() != v1.VolumeState_VOLUME_STATE_HEALTHY {
		return "", "the volume is not healthy"
	}
	fs, err := client.ClusterFS(ctx, fsVolume)
	if err != nil || fs.GetTrouble() != "" {
		return "", "the file system has no server"
	}
	for _, m := range fs.GetMounts() {
		if !m.GetMounted() || m.GetMessage() != "" {
			return "", fmt.Sprintf("the mount on %s is %s %s", m.GetNode(), m.GetState(), m.GetMessage())
		}
	}
	return fs.GetServer(), ""
}

// killDaemons sends SIGKILL to some of a node's daemons.
func (f fsLab) killDaemons(node string, names ...string) error {
	_, _, err := f.lab.KillProcesses(node, func(argv []string) bool {
		return len(argv) > 1 && slices.Contains(names, argv[1])
	})
	return err
}

// orderScript takes orders: each is a row of the database, and a synced file. It prints those that are done.
const orderScript = `cd "$1" && while :; do
	order=$2-$((i += 1))
	sqlite3 -cmd '.timeout 60000' shop.db "INSERT INTO orders VALUES ('$order')" || exit
	echo $order | dd of=orders/$order conv=fsync status=none || exit
	echo $order
	sleep 0.02
done`

// clerk runs that script on a node.
type clerk struct {
	stop func()

	mu     sync.Mutex
	orders []string
	last   time.Time
	// gap is the longest time between two orders since it was last read.
	gap time.Duration
	// ended is why the script has ended; nil: it runs.
	ended error
}

type fsDemo struct {
	fsLab
	clerks map[string]*clerk
	// former clerks have lost their nodes.
	former []*clerk
}

// FSDemo shows a cluster file system that all nodes write while nodes and daemons fail. It leaves the lab.
func FSDemo(ctx context.Context, w io.Writer, o Options) (err error) {
	if _, err := exec.LookPath("sqlite3"); err != nil {
		return errors.New("the demo needs the program sqlite3")
	}
	o.Nodes, o.Sample, o.Progress = 3, "volumes", indented(w)
	d := &fsDemo{fsLab: fsLab{stage{w: w}}, clerks: map[string]*clerk{}}
	d.say("== Three nodes with a disk each")
	if d.lab, err = Bring(ctx, o); err != nil {
		return err
	}
	defer d.stopClerks()
	return within(ctx, 5*time.Minute, "the demo", d.show)
}

func (d *fsDemo) show(ctx context.Context) error {
	if client, err := d.lab.Client("n1"); err != nil {
		return err
	} else if _, err := client.ClusterFS(ctx, fsVolume); err != nil {
		if err := d.create(ctx, 512); err != nil {
			return err
		}
	}
	server, err := d.whole(ctx)
	if err != nil {
		return err
	}
	d.say("== Each node takes orders: a row in one SQLite database, and a file in one directory")
	const prepare = `cd "$1" && rm -rf orders shop.db* && mkdir orders &&
		sqlite3 shop.db 'CREATE TABLE orders (name UNIQUE)'`
	if _, err := d.lab.Output(ctx, "n1", "sh", "-c", prepare, "sh", d.point()); err != nil {
		return err
	}
	for _, step := range []func(context.Context, string) (string, error){d.cutPower, d.pauseOther, d.killAll} {
		if err := d.startClerks(ctx); err != nil {
			return err
		}
		if server, err = step(ctx, server); err != nil {
			return err
		}
	}
	d.stopClerks()
	if err := d.audit(ctx); err != nil {
		return err
	}
	d.say("The lab stays: holdfast lab exec n1 --name %s -- ls %s", d.lab.Name(), d.point())
	return d.holdfast(ctx, "n1", "fs", "show", fsVolume)
}

func (d *fsDemo) cutPower(ctx context.Context, server string) (string, error) {
	d.say("== %s serves the file system, and loses its power", server)
	if _, err := d.lab.Kill(server); err != nil {
		return "", err
	}
	if err := d.outlive(ctx, server); err != nil {
		return "", err
	}
	if err := d.lab.Start(server); err != nil {
		return "", err
	}
	return d.whole(ctx)
}

func (d *fsDemo) pauseOther(ctx context.Context, server string) (string, error) {
	other := slices.DeleteFunc(d.lab.Nodes(), func(node string) bool { return node == server })[0]
	d.say("== %s is paused beyond its lease, with whatever locks it has", other)
	if err := d.lab.Pause(other, false); err != nil {
		return "", err
	}
	client, err := d.lab.Client(server)
	for gone := false; err == nil && !gone; err = retry.Sleep(ctx, 100*time.Millisecond) {
		fs, _ := client.ClusterFS(ctx, fsVolume) // the leader may be the one that is paused
		gone = slices.ContainsFunc(fs.GetMounts(), func(m *v1.ClusterFSMount) bool { return m.Session == 0 })
	}
	if err := errors.Join(err, d.outlive(ctx, other), d.lab.Resume(other)); err != nil {
		return "", err
	}
	return d.whole(ctx)
}

func (d *fsDemo) killAll(ctx context.Context, _ string) (string, error) {
	d.say("== All nodes lose the file system's client and server, and the volume daemons, to SIGKILL")
	for _, node := range d.lab.Nodes() {
		if err := d.killDaemons(node, mountdir.Client, mountdir.Server, "iod", "vold"); err != nil {
			return "", err
		}
	}
	if err := d.outlive(ctx, ""); err != nil {
		return "", err
	}
	return d.whole(ctx)
}

// startClerks starts those that do not run, and waits until all work.
func (d *fsDemo) startClerks(ctx context.Context) error {
	for _, node := range d.lab.Nodes() {
		if d.clerks[node] != nil {
			continue
		}
		name := node + "." + strconv.Itoa(len(d.former))
		life, stop := context.WithCancel(ctx)
		c := &clerk{stop: stop, last: time.Now()}
		cmd := d.lab.Command(life, "sh", "-c", orderScript, "sh", d.point(), name)
		var said bytes.Buffer
		cmd.Stderr, cmd.WaitDelay, d.clerks[node] = &said, time.Second, c
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = d.lab.StartOn(node, cmd)
		}
		if err != nil {
			return err
		}
		go func() {
			for lines := bufio.NewScanner(out); lines.Scan(); {
				c.mu.Lock()
				c.orders, c.gap, c.last = append(c.orders, lines.Text()), max(c.gap, time.Since(c.last)), time.Now()
				c.mu.Unlock()
			}
			err := cmd.Wait()
			c.mu.Lock()
			defer c.mu.Unlock()
			c.ended = fmt.Errorf("the clerk on %s has ended: %v %s", node, err, bytes.TrimSpace(said.Bytes()))
		}()
	}
	_, err := d.awaitOrders(ctx)
	return err
}

// awaitOrders waits until each clerk has taken some more, and returns the longest gaps since the last call.
func (d *fsDemo) awaitOrders(ctx context.Context) (gaps []string, _ error) {
	const more = 5
	for _, node := range d.lab.Nodes() {
		c := d.clerks[node]
		for goal := 0; c != nil; {
			c.mu.Lock()
			count, gap, ended := len(c.orders), c.gap, c.ended
			if goal == 0 {
				goal = count + more
			}
			if count >= goal {
				c.gap, gaps = 0, append(gaps, fmt.Sprintf("%s waited %.1f s at most", node, gap.Seconds()))
			}
			c.mu.Unlock()
			if count >= goal {
				break
			}
			if err := cmp.Or(ended, retry.Sleep(ctx, 20*time.Millisecond)); err != nil {
				return nil, err
			}
		}
	}
	return gaps, nil
}

// outlive checks that all clerks go on but the one of a lost node.
func (d *fsDemo) outlive(ctx context.Context, lost string) error {
	if c := d.clerks[lost]; c != nil {
		d.former = append(d.former, c)
		delete(d.clerks, lost)
	}
	gaps, err := d.awaitOrders(ctx)
	if err == nil {
		fmt.Fprintf(d.w, "  No error; %s.\n", strings.Join(gaps, ", "))
	}
	return err
}

func (d *fsDemo) stopClerks() {
	for node, c := range d.clerks {
		c.stop()
		d.former = append(d.former, c)
		delete(d.clerks, node)
	}
}

// audit checks on each node that the database is sound, and that each order which was done has its row and its file.
func (d *fsDemo) audit(ctx context.Context) error {
	var orders []string
	for _, c := range d.former {
		c.mu.Lock()
		orders = append(orders, c.orders...)
		c.mu.Unlock()
	}
	const read = `cd "$1" && sqlite3 -cmd '.timeout 60000' shop.db 'PRAGMA integrity_check' 'SELECT name FROM orders' &&
		cat orders/*`
	for _, node := range d.lab.Nodes() {
		out, err := d.lab.Output(ctx, node, "sh", "-c", read, "sh", d.point())
		if err != nil {
			return err
		}
		seen := map[string]int{}
		for _, word := range strings.Fields(string(out)) {
			seen[word]++
		}
		if seen["ok"] != 1 {
			return fmt.Errorf("%s finds the database damaged: %.300s", node, out)
		}
		for _, order := range orders {
			if seen[order] != 2 {
				return fmt.Errorf("%s lacks the row or the file of order %s", node, order)
			}
		}
	}
	d.say("== All nodes have the row and the file of each of the %d orders", len(orders))
	return nil
}

func (c *commandLine) demoFS() *cobra.Command {
	return &cobra.Command{
		Use:   "demo-fs",
		Short: "Show a file system that three nodes write through a power cut, a pause and killed daemons",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errors.New("nodes with disks and mounts of their own are made: run it as root")
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			return FSDemo(ctx, cmd.OutOrStdout(), c.options(cmd))
		},
	}
}
