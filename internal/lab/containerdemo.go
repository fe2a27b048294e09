package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/guest/oci"
	"github.com/holdfast-ha/holdfast/internal/lab/busybox"
)

// countingPage answers NODE:COUNT once the visit is on the disks.
const countingPage = `#!/bin/sh
echo >>/visits && count=$(wc -l </visits) && sync /visits || exit
printf 'Content-Type: text/plain\r\n\r\n%s:%s\n' "$HOLDFAST_NODE" "$count"
`

func (c *commandLine) demoContainer() *cobra.Command {
	return &cobra.Command{
		Use: "demo-container", Args: cobra.NoArgs,
		Short: "Show a container whose page goes on counting through a move, a kill, a cut and a power loss",
		RunE: func(cmd *cobra.Command, _ []string) error {
			o := c.benchOptions(cmd).Options
			o.Nodes, o.Arbiters, o.Sample = 2, 1, "volumes"
			return withContainerLab(cmd, o, showContainer)
		},
	}
}

// withContainerLab runs f in a new lab, and removes that afterwards.
func withContainerLab(cmd *cobra.Command, o Options, f func(context.Context, io.Writer, *Lab) error) (err error) {
	if _, err := oci.FindRuntime(); err != nil || os.Geteuid() != 0 {
		return bad("containers need root, and: apt-get install runc busybox-static")
	}
	ctx, stop := interruptible(cmd)
	defer stop()
	o.Attached = true
	l, err := Make(ctx, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Down()) }()
	if _, err := l.AwaitSettled(ctx); err != nil {
		return err
	}
	return f(ctx, cmd.OutOrStdout(), l)
}

type containerDemo struct {
	databaseLab
	prober *Prober
}

// showContainer needs a lab of two nodes with an arbiter and the sample "volumes".
func showContainer(ctx context.Context, w io.Writer, l *Lab) (err error) {
	d := &containerDemo{databaseLab: databaseLab{stage: stage{w: w, lab: l}}}
	if err := d.install(ctx); err != nil {
		return err
	}
	if d.prober, err = l.startProber(d.address()+":80", 50*time.Millisecond, time.Second); err != nil {
		return err
	}
	defer d.prober.Close()
	isBox := func(argv []string) bool { return slices.Equal(argv, []string{"sleep", "365d"}) }
	for _, step := range []struct {
		title, serves string
		do            func() error
	}{
		{"A client reads the page 20 times a second", "n1", func() error { return nil }},
		{"Move the container to n2", "n2", func() error {
			return d.holdfast(ctx, "n1", "group", "switch", "counter", "--to", "n2")
		}},
		{"Kill the container: it restarts in place, with the server inside", "n2", func() error {
			if n, _, err := l.KillProcesses("n2", isBox); n != 1 {
				return errors.Join(fmt.Errorf("n2 has %d containers", n), err)
			}
			return l.awaitOutput(ctx, "n2", "Holdfast starts", 2, "cat", "/run/holdfast/log/counter.server.log")
		}},
		{"Cut the network of n2", "n1", func() error { _, err := l.Cut("n2"); return err }},
		{"Check that guard has ended the container on n2, and connect n2 again", "n1", func() error {
			if left, err := l.find("n2", isBox); err != nil || len(left) > 0 {
				return errors.Join(fmt.Errorf("UNSAFE: n2 still has the processes %v", left), err)
			}
			return d.heal(ctx, "n2")
		}},
		{"Power off n1", "n2", func() error { _, err := l.Kill("n1"); return err }},
	} {
		d.say("== %s", step.title)
		err := within(ctx, upLimit, step.title, func(ctx context.Context) error {
			return d.observe(ctx, step.serves, step.do)
		})
		if err != nil {
			return err
		}
	}
	if err := d.holdfast(ctx, "n2", "map", "counter"); err != nil {
		return err
	}
	return d.checkCounts()
}

func (d *containerDemo) install(ctx context.Context) error {
	d.say("== A root file system on a volume that is mirrored over two nodes")
	root, file := filepath.Join(d.lab.Dir(), "root"), filepath.Join(d.lab.Dir(), "container.yaml")
	group, err := fillSample("container.yaml", map[string]string{
		"Nodes": "[n1, n2]", "Mount": databaseMount, "Device": databaseDevice, "Address": d.address(),
	})
	if err := errors.Join(err, d.lab.AddPoints(ctx), busybox.Install(root), os.MkdirAll(root+"/www/cgi-bin", 0o755),
		os.WriteFile(root+"/www/cgi-bin/index.cgi", []byte(countingPage), 0o755),
		os.WriteFile(root+"/visits", nil, 0o644), os.WriteFile(file, []byte(group), 0o644)); err != nil {
		return err
	}
	if err := d.mirror(ctx, 32); err != nil {
		return err
	}
	if _, err := d.lab.Output(ctx, "n1", "mkfs.ext4", "-q", "-d", root, databaseDevice); err != nil {
		return err
	}
	if err := d.holdfast(ctx, "n1", "dg", "deport", "data"); err != nil {
		return err
	}
	if err := d.holdfast(ctx, "n1", "apply", "-f", file); err != nil {
		return err
	}
	_, err = d.lab.AwaitSettled(ctx)
	return err
}

func (d *containerDemo) heal(ctx context.Context, node string) error {
	if err := d.lab.Heal(node); err != nil {
		return err
	}
	if _, err := d.lab.AwaitSettled(ctx); err != nil {
		return err
	}
	return d.await(ctx, node, v1.VolumeState_VOLUME_STATE_HEALTHY)
}

// observe does something, waits for the page of a node, and reports the pause.
func (d *containerDemo) observe(ctx context.Context, node string, do func() error) error {
	last := monotonic()
	if err := do(); err != nil {
		return err
	}
	_, err := d.prober.Await(ctx, monotonic(), func(all []Probe) bool {
		return slices.ContainsFunc(all, func(p Probe) bool { return strings.HasPrefix(p.Node, node+":") })
	})
	if err != nil {
		return err
	}
	var pause time.Duration
	var page string
	for _, p := range d.prober.Since(last) {
		if p.Good() {
			pause, last, page = max(pause, p.End-last), max(last, p.End), p.Node
		}
	}
	fmt.Fprintf(d.w, "The page says %s. The longest pause was %.2f s.\n", page, pause.Seconds())
	return nil
}

// checkCounts: each answer is higher than all that the client had when it asked.
func (d *containerDemo) checkCounts() error {
	count := func(p Probe) int {
		_, text, _ := strings.Cut(p.Node, ":")
		n, _ := strconv.Atoi(text) // 0: the answer was cut off
		return n
	}
	answers := slices.DeleteFunc(d.prober.Take(), func(p Probe) bool { return count(p) == 0 })
	for _, early := range answers {
		for _, late := range answers {
			if early.End < late.Begin && count(early) >= count(late) {
				return fmt.Errorf("UNSAFE: the page said %s after %s", late.Node, early.Node)
			}
		}
	}
	d.say("The client got %d answers, and the count never went back.", len(answers))
	return nil
}
