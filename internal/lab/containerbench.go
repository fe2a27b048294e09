package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/guest/oci"
	"github.com/holdfast-ha/holdfast/internal/lab/busybox"
)

const benchedContainers = 50

// plainContainers starts with runtime $1 all bundles in directory $2 at once.
const plainContainers = `cd "$2" && ls | xargs -P 0 -I NAME "$1" run --detach --bundle NAME NAME >/dev/null 2>&1`

func (c *commandLine) benchContainers() *cobra.Command {
	return &cobra.Command{
		Use: "containers", Args: cobra.NoArgs,
		Short: "Start 50 containers on one node, beside the plain runtime, and measure them idle",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withContainerLab(cmd, c.benchOptions(cmd).Options, measureContainers)
		},
	}
}

func measureContainers(ctx context.Context, w io.Writer, l *Lab) error {
	node, file := l.rec.Plan.Nodes[0], filepath.Join(l.Dir(), "containers.yaml")
	root, bundles := filepath.Join(l.Dir(), "root"), filepath.Join(l.Dir(), "bundles")
	group := fmt.Appendf(nil, "kind: Group\nname: boxes\nsystemList: [%s]\nresources:\n", node.Name)
	for i := range benchedContainers {
		group = fmt.Appendf(group, "- {name: box%d, type: Container, attributes: {RootFS: %q, ReadOnly: true, "+
			"Command: /bin/sleep 365d, StopSignal: KILL}}\n", i, root)
	}
	runtime, err := oci.FindRuntime()
	err = errors.Join(err, busybox.Install(root), os.WriteFile(file, group, 0o644))
	timed := func(argv ...string) float64 { // does nothing after an error
		begin := monotonic()
		if err == nil {
			_, err = l.Output(ctx, node.Name, argv...)
		}
		return (monotonic() - begin).Seconds()
	}
	idle := func() float64 { // percent of a core
		const rest = 65 * time.Second // includes a monitor of each container
		before, err1 := cgroup(node.Cgroup).cpu()
		if err == nil {
			err = retry.Sleep(ctx, rest)
		}
		after, err2 := cgroup(node.Cgroup).cpu()
		err = errors.Join(err, err1, err2)
		return 100 * float64(after-before) / float64(rest)
	}
	without := idle()
	timed(l.rec.Binary, "apply", "-f", file)
	start := timed(l.rec.Binary, "group", "online", "boxes", "--node", node.Name)
	with := idle()
	timed("cp", "-r", "/run/holdfast/bundles", bundles)
	stop := timed(l.rec.Binary, "group", "offline", "boxes")
	plain := timed("sh", "-c", plainContainers, "-", runtime, bundles)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "start of %d containers: %.2f s; %s alone: %.2f s; ratio %.2f\nstop: %.2f s\n"+
		"all processes of the idle node: %.2f %% of a core; without containers: %.2f %%\n", benchedContainers, start,
		filepath.Base(runtime), plain, start/plain, stop, with, without)
	return err
}
