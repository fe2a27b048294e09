package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

const (
	databaseGroup  = "database"
	databaseVolume = "data/db"
)

// A databaseLab is two nodes with a disk each, an arbiter, and a database on a volume that is mirrored over both disks. A client
// commits all the time.
type databaseLab struct {
	stage
	db     database
	client *ledger
}

// bringDatabase makes the lab, or takes the one that is there, and starts the client.
func bringDatabase(ctx context.Context, w io.Writer, o Options, name string) (d *databaseLab, err error) {
	o.Nodes, o.Arbiters, o.Sample = 2, 1, "volumes"
	d = &databaseLab{stage: stage{w: w}}
	self, err := os.Executable()
	if err != nil {
		return d, err
	}
	if d.db, err = findDatabase(name, self); err != nil {
		return d, err
	}
	d.say("== Two nodes with a disk each, and an arbiter")
	if d.lab, err = Bring(ctx, o); err != nil {
		return d, err
	}
	st, err := d.lab.AwaitSettled(ctx)
	if err != nil {
		return d, err
	}
	if !slices.ContainsFunc(st.Groups, func(g *v1.GroupInfo) bool { return g.Name == databaseGroup }) {
		if err := d.create(ctx); err != nil {
			return d, fmt.Errorf("%w; holdfast lab down --name %s removes what has been made", err, d.lab.Name())
		}
	}
	if _, err := d.lab.AwaitSettled(ctx); err != nil {
		return d, err
	}
	d.client = d.lab.startLedger(d.db, d.address())
	return d, d.commits(ctx)
}

func (d *databaseLab) address() string { return d.lab.rec.Plan.service().Addr().String() }

func (d *databaseLab) close() {
	if d.client != nil {
		d.client.stop()
	}
}

// create the volume, the database and its group.
func (d *databaseLab) create(ctx context.Context) error {
	first := d.lab.Nodes()[0]
	d.say("== One volume over both disks")
	if err := d.mirror(ctx, 512); err != nil {
		return err
	}
	if err := d.format(ctx, first); err != nil {
		return err
	}
	if err := d.holdfast(ctx, first, "dg", "deport", "data"); err != nil {
		return err
	}
	d.say("== A group of the cluster: the volume, an address, and %s", d.db.title)
	file, err := d.groupFile("database.yaml")
	if err != nil {
		return err
	}
	return d.holdfast(ctx, first, "apply", "-f", file)
}

// format the volume with a file system and an empty database.
func (d *databaseLab) format(ctx context.Context, node string) error {
	for _, argv := range slices.Concat(
		[][]string{{"mkfs.ext4", "-q", databaseDevice}, {"mkdir", "-p", databaseMount},
			{"mount", databaseDevice, databaseMount}},
		d.db.create, [][]string{{"umount", databaseMount}},
	) {
		if _, err := d.lab.Output(ctx, node, argv...); err != nil {
			return err
		}
	}
	return nil
}

func (d *databaseLab) disk(node string) string { return d.lab.disk(node) }

// share makes a disk group of a disk of each node, with so many MiB each, and imports it on the first.
func (d *databaseLab) share(ctx context.Context, size int) error {
	first, second, room := d.lab.Nodes()[0], d.lab.Nodes()[1], fmt.Sprintf("%dM", size)
	for _, step := range []struct {
		node string
		args []string
	}{
		{first, []string{"disk", "init", "--create", room, d.disk(first)}},
		{second, []string{"disk", "init", "--create", room, d.disk(second)}},
		{second, []string{"disk", "share", d.disk(second)}},
		{first, []string{"dg", "create", "data", "--shared", first + "=" + d.disk(first), second + "=" + second + ":" + d.disk(second)}},
	} {
		if err := d.holdfast(ctx, step.node, step.args...); err != nil {
			return err
		}
	}
	return nil
}

// mirror makes a volume of so many MiB over a disk of each node, attached where its group is imported.
func (d *databaseLab) mirror(ctx context.Context, size int) error {
	if err := d.share(ctx, size+size/4+128); err != nil {
		return err
	}
	return d.createVolume(ctx, size)
}

func (d *databaseLab) createVolume(ctx context.Context, size int) error {
	first := d.lab.Nodes()[0]
	err := d.holdfast(ctx, first, "volume", "create", databaseVolume, "--size", fmt.Sprintf("%dM", size), "--mirrors",
		"2")
	if err != nil {
		return err
	}
	return d.holdfast(ctx, first, "volume", "attach", databaseVolume)
}

// groupFile is the database's group as people would write it.
func (d *databaseLab) groupFile(sample string) (string, error) {
	attributes, err := json.Marshal(d.db.attributes) // which is YAML, too
	if err != nil {
		return "", err
	}
	var b bytes.Buffer
	if d.db.agent != "" {
		types, err := ocfTypes(d.lab.rec.Binary, d.db.agent)
		if err != nil {
			return "", err
		}
		b.WriteString(types + "---\n")
	}
	group, err := fillSample(sample, map[string]string{
		"Nodes": "[" + strings.Join(d.lab.Nodes(), ", ") + "]", "Mount": databaseMount, "Device": databaseDevice,
		"Address": d.address(), "Type": d.db.kind, "Attributes": string(attributes),
	})
	if err != nil {
		return "", err
	}
	b.WriteString(group)
	path := filepath.Join(d.lab.Dir(), strings.TrimPrefix(d.lab.cluster+"-", "-")+sample)
	return path, os.WriteFile(path, b.Bytes(), 0o644)
}

// commits waits until some more are acknowledged.
func (d *databaseLab) commits(ctx context.Context) error {
	return within(ctx, outageLimit, "a commit", func(ctx context.Context) error { return d.client.more(ctx, 10) })
}

// active is the node that has the database, and the other one.
func (d *databaseLab) active(ctx context.Context) (active, other string, err error) {
	st, err := d.lab.AwaitSettled(ctx)
	if err != nil {
		return "", "", err
	}
	for _, g := range st.Groups {
		if g.Name == databaseGroup {
			active = g.Node
		}
	}
	nodes := d.lab.Nodes()
	return active, nodes[1-slices.Index(nodes, active)], nil
}

// await one of these states of the volume, as a node sees it.
func (d *databaseLab) await(ctx context.Context, node string, states ...v1.VolumeState) error {
	c, err := d.lab.Client(node)
	if err != nil {
		return err
	}
	return within(ctx, settleLimit, "the mirror", func(ctx context.Context) error {
		for {
			v, err := c.Volume(ctx, databaseVolume)
			if err == nil && slices.Contains(states, v.State) {
				return nil
			}
			select {
			case <-ctx.Done():
				return fmt.Errorf("the volume is %v: %w: %w", v.GetState(), context.Cause(ctx), err)
			case <-time.After(statusPoll):
			}
		}
	})
}

// DatabaseDemo shows a service and its data surviving the loss of its machine, without shared storage. It leaves the lab for
// people to play with. database is one of databaseNames; empty: the best that is here.
func DatabaseDemo(ctx context.Context, w io.Writer, o Options, database string) error {
	o.Progress = indented(w)
	d, err := bringDatabase(ctx, w, o, database)
	defer d.close()
	if err != nil {
		return err
	}
	active, other, err := d.active(ctx)
	if err != nil {
		return err
	}
	if err := d.holdfast(ctx, other, "status"); err != nil {
		return err
	}
	d.say("A client commits one row after the other from now on, and remembers what was acknowledged.")

	d.say("== Power off %s, where it runs", active)
	d.client.pause()
	if _, err := d.lab.Kill(active); err != nil {
		return err
	}
	if err := d.commits(ctx); err != nil {
		return err
	}
	fmt.Fprintf(w, "%s has taken over: %.2f s without a commit, the recovery of file system and database included.\n", other, d.client.pause().Seconds())
	if _, err := d.lab.Output(ctx, other, "sh", "-c", "head -c 100M /dev/urandom >"+databaseMount+"/imported && sync -f "+databaseMount); err != nil {
		return err
	}
	fmt.Fprintln(w, "100 MB were written to the volume, beside the commits. The disk of "+active+" lacks all that:")
	if err := d.holdfast(ctx, other, "volume", "show", databaseVolume); err != nil {
		return err
	}

	d.say("== Power on %s: its disk gets what it has missed, and nothing else", active)
	begin := monotonic()
	if err := d.lab.Start(active); err != nil {
		return err
	}
	if err := d.await(ctx, other, v1.VolumeState_VOLUME_STATE_SYNCING, v1.VolumeState_VOLUME_STATE_HEALTHY); err != nil {
		return err
	}
	if err := d.holdfast(ctx, other, "task", "watch"); err != nil {
		return err
	}
	if err := d.await(ctx, other, v1.VolumeState_VOLUME_STATE_HEALTHY); err != nil {
		return err
	}
	fmt.Fprintf(w, "Both copies are alike again, %.1f s after the power came back.\n", (monotonic() - begin).Seconds())
	if err := within(ctx, settleLimit, "rejoining", func(ctx context.Context) error {
		_, err := d.lab.AwaitStatus(ctx, func(s *v1.StatusResponse) string {
			if s.Health != v1.Health_HEALTH_HEALTHY {
				return s.Verdict
			}
			return ""
		})
		return err
	}); err != nil {
		return err
	}
	if err := d.holdfast(ctx, other, "status"); err != nil {
		return err
	}
	d.client.stop()
	commits, err := d.client.check(ctx)
	if err != nil {
		return err
	}
	d.say("%d commits were acknowledged, and the database has all of them.", commits)
	d.tips(ctx, databaseGroup, active, other,
		"exec "+other+" -- "+fmt.Sprintf(d.db.ask, d.address()), "ask the database")
	return nil
}
