package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A databaseFault is something that a database and its data must survive.
type databaseFault struct {
	name, what string
	// strike a node: the active one has the database. mend is called when commits go on; nil: there is nothing to mend.
	strike func(ctx context.Context, d *databaseLab, active, other string) (mend func(context.Context) error, err error)
}

var databaseFaults = []databaseFault{
	{"power", "the node that has the database loses its power", func(_ context.Context, d *databaseLab, active, _ string) (func(context.Context) error, error) {
		_, err := d.lab.Kill(active)
		return func(context.Context) error { return d.lab.Start(active) }, err
	}},
	{"network", "it loses all its links", func(_ context.Context, d *databaseLab, active, _ string) (func(context.Context) error, error) {
		_, err := d.lab.Cut(active)
		return func(context.Context) error { return d.lab.Heal(active) }, err
	}},
	{"pause", "it stands still, and goes on when the other one has taken over", func(_ context.Context, d *databaseLab, active, _ string) (func(context.Context) error, error) {
		return func(context.Context) error { return d.lab.Resume(active) }, d.lab.Pause(active, false)
	}},
	{"process", "the database is killed", func(_ context.Context, d *databaseLab, active, _ string) (func(context.Context) error, error) {
		// After some kills in a row it is moved, and kept away from there until somebody has looked.
		return func(ctx context.Context) error { return d.clear(ctx, active) }, d.lab.killOn(active, databaseDir)
	}},
	{"iod", "the data path (iod) of its node is killed", func(_ context.Context, d *databaseLab, active, _ string) (func(context.Context) error, error) {
		return nil, d.lab.killOn(active, "iod")
	}},
	{"vold", "vold is killed on both nodes", func(_ context.Context, d *databaseLab, active, other string) (func(context.Context) error, error) {
		return nil, errors.Join(d.lab.killOn(active, "vold"), d.lab.killOn(other, "vold"))
	}},
	{"other", "the other node loses its power", func(_ context.Context, d *databaseLab, _, other string) (func(context.Context) error, error) {
		_, err := d.lab.Kill(other)
		return func(context.Context) error { return d.lab.Start(other) }, err
	}},
	{"disk", "the disk of its node fails, and is replaced", failDisk},
	{"switch", "it is moved to the other node", func(ctx context.Context, d *databaseLab, active, other string) (func(context.Context) error, error) {
		c, err := d.lab.Client(active)
		if err != nil {
			return nil, err
		}
		return nil, c.Switch(ctx, databaseGroup, other)
	}},
}

func databaseFaultNames() (names []string) {
	for _, f := range databaseFaults {
		names = append(names, f.name)
	}
	return names
}

// killOn a node every process that has word among the words of its command line.
func (l *Lab) killOn(node, word string) error {
	p, err := l.rec.Plan.node(node)
	if err != nil {
		return err
	}
	killed := false
	for _, pid := range cgroup(p.Cgroup).processes() {
		line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // it may have ended
		if slices.Contains(strings.Split(string(line), "\x00"), word) {
			killed = unix.Kill(pid, unix.SIGKILL) == nil || killed
		}
	}
	if !killed {
		return fmt.Errorf("no %s runs on %s", word, node)
	}
	return nil
}

func (d *databaseLab) clear(ctx context.Context, node string) error {
	c, err := d.lab.Client(node)
	if err != nil {
		return err
	}
	return c.Clear(ctx, databaseGroup)
}

// failDisk puts the node's copy on a disk that can fail, has it fail, and replaces it.
func failDisk(ctx context.Context, d *databaseLab, active, _ string) (mend func(context.Context) error, err error) {
	weak := "/run/weak"
	replace := func(ctx context.Context, path string) error {
		return errors.Join(d.holdfast(ctx, active, "disk", "init", "--create", "768M", path), d.holdfast(ctx, active, "disk", "share", path),
			d.holdfast(ctx, active, "dg", "replace-disk", "data", active, path), d.await(ctx, active, v1.VolumeState_VOLUME_STATE_HEALTHY))
	}
	image := filepath.Join(d.lab.Dir(), "weak-"+active)
	if _, err := d.lab.Output(ctx, active, "sh", "-ec", fmt.Sprintf("truncate -s 900M %s; mkfs.ext4 -q -O ^has_journal %[1]s; mkdir -p %s; mount -o loop %[1]s %s", image, weak, weak)); err != nil {
		return nil, err
	}
	if err := replace(ctx, weak+"/disk"); err != nil {
		return nil, err
	}
	d.client.pause() // what counts begins now
	_, r, err := d.lab.rec.machine(active)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		sound := filepath.Join(d.lab.Dir(), fmt.Sprintf("disk-%s-%d", active, monotonic()))
		if err := replace(ctx, sound); err != nil {
			return err
		}
		_, err := d.lab.Output(ctx, active, "umount", "-l", weak)
		return errors.Join(err, os.Remove(image))
	}, shutdownFileSystem(fmt.Sprintf("/proc/%d/root%s", r.Init.PID, weak))
}

// DatabaseOptions of a bench.
type DatabaseOptions struct {
	// How often each fault is made.
	Runs int
	// Names of databaseFaults; empty: all.
	Faults []string
	// One of databaseNames; empty: the best that is here.
	Database string
}

// faultLimit is how long anything may take after a fault. It only ends what hangs.
const faultLimit = 5 * time.Minute

// DatabaseBench makes faults in turn while a client commits, and writes a table in Markdown of how long nothing was committed. In the end the
// database must have every acknowledged commit once, and both copies the same. The lab is removed if that is so, and is left for those
// who look into it if not.
func DatabaseBench(ctx context.Context, w io.Writer, o Options, b DatabaseOptions) error {
	for _, name := range b.Faults {
		if !slices.Contains(databaseFaultNames(), name) {
			return bad("there is no fault %q; there are %s", name, strings.Join(databaseFaultNames(), ", "))
		}
	}
	d, err := bringDatabase(ctx, io.Discard, o, b.Database)
	defer d.close()
	if err != nil {
		return err
	}
	outages := map[string][]time.Duration{}
	for run := range b.Runs {
		for _, f := range databaseFaults {
			if len(b.Faults) > 0 && !slices.Contains(b.Faults, f.name) {
				continue
			}
			outage, err := d.survive(ctx, f)
			if err != nil {
				return fmt.Errorf("%s, run %d: %w; the lab is left as it is: holdfast lab logs n1 --name %s, holdfast lab down --name %[4]s", f.what, run+1, err, d.lab.Name())
			}
			o.Progress(fmt.Sprintf("%s, %d of %d: %.2f s", f.what, run+1, b.Runs, outage.Seconds()))
			outages[f.name] = append(outages[f.name], outage)
		}
	}
	commits, err := d.verify(ctx)
	if err != nil {
		return fmt.Errorf("%w; the lab is left as it is", err)
	}
	t := tabwriter.NewWriter(w, 0, 0, 1, ' ', 0)
	fmt.Fprintln(t, "| what fails\t| times\t| longest time without a commit: median\t| worst\t|\n| ---\t| ---\t| ---\t| ---\t|")
	for _, f := range databaseFaults {
		if s, err := summarize(outages[f.name]); err == nil {
			fmt.Fprintf(t, "| %s\t| %d\t| %.2f s\t| %.2f s\t|\n", f.what, s.N, s.Median.Seconds(), s.Max.Seconds())
		}
	}
	fmt.Fprintf(t, "\n%d commits were acknowledged, and the database has each of them once. Both copies are alike.\n", commits)
	return errors.Join(t.Flush(), d.lab.Down())
}

// survive a fault: commits go on, and everything becomes whole again. The outage is the longest time without a commit until then.
func (d *databaseLab) survive(ctx context.Context, f databaseFault) (outage time.Duration, err error) {
	err = within(ctx, faultLimit, "all of it", func(ctx context.Context) error {
		active, other, err := d.active(ctx)
		if err != nil {
			return err
		}
		d.client.pause()
		mend, err := f.strike(ctx, d, active, other)
		if err != nil {
			return err
		}
		if err := d.client.more(ctx, 10); err != nil {
			return err
		}
		if mend != nil {
			if err := mend(ctx); err != nil {
				return err
			}
		}
		if active, _, err = d.active(ctx); err != nil {
			return err
		}
		if err := d.await(ctx, active, v1.VolumeState_VOLUME_STATE_HEALTHY); err != nil {
			return err
		}
		return d.client.more(ctx, 10)
	})
	return d.client.pause(), err
}

// verify that nothing is lost, and that all that is on either disk can be read and is right.
func (d *databaseLab) verify(ctx context.Context) (commits int, err error) {
	d.client.stop()
	if commits, err = d.client.check(ctx); err != nil {
		return 0, err
	}
	active, _, err := d.active(ctx)
	if err != nil {
		return 0, err
	}
	if err := errors.Join(d.holdfast(ctx, active, "volume", "scrub", databaseVolume), d.holdfast(ctx, active, "task", "watch")); err != nil {
		return 0, err
	}
	c, err := d.lab.Client(active)
	if err != nil {
		return 0, err
	}
	v, err := c.Volume(ctx, databaseVolume)
	if err == nil && (v.Healed != 0 || v.Lost != 0) {
		err = fmt.Errorf("the copies were not alike: %d blocks had to be mended, %d could not be", v.Healed, v.Lost)
	}
	return commits, err
}
