package main

import (
	"context"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/group/agents/network"
	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/node/clusterd"
	"github.com/holdfast-ha/holdfast/internal/node/fsd"
	"github.com/holdfast-ha/holdfast/internal/node/guardd"
	"github.com/holdfast-ha/holdfast/internal/node/iod"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/node/vold"
)

// Where a node keeps what is its own.
const (
	defaultStateDir = "/var/lib/holdfast"
	defaultRunDir   = "/run/holdfast"
)

// daemons are the commands that the system and guard start.
func daemons() []*cobra.Command {
	var watchdog string
	var mayRestart bool
	var leaveTime time.Duration
	var guard *cobra.Command
	guard = daemon("guard", "Run a node: send heartbeats, hold the lease and supervise clusterd",
		func(ctx context.Context, stateDir, runDir string) error {
			return guardd.Run(ctx, guardd.Options{
				StateDir: stateDir, RunDir: runDir, Watchdog: watchdog, MayRestart: mayRestart,
				LeaveTime: leaveTime, LeaveWhileProgress: !guard.Flags().Changed("leave-time"),
			})
		})
	guard.Flags().StringVar(&watchdog, "watchdog", "off", "reset this machine if guard fails or can't stop what runs: a device such as /dev/watchdog, auto (the first one, else softdog), or off")
	guard.Flags().BoolVar(&mayRestart, "allow-restart", false,
		"restart this machine when a package demands it (nodeFailFastEnabled, failFastEnabled of a service), "+
			"or when it is lost with a GFS2 mounted; without it the node only leaves the cluster")
	guard.Flags().DurationVar(&leaveTime, "leave-time", time.Minute,
		"how long the node may take to leave the cluster when guard gets SIGTERM; then everything is killed. "+
			"Without this flag and under systemd, the time counts from the latest progress")
	clusterd := daemon("clusterd", "Run the cluster's log, planner, agents and API; guard starts it",
		func(ctx context.Context, stateDir, runDir string) error {
			err := clusterd.Run(ctx, clusterd.Options{StateDir: stateDir, RunDir: runDir, Version: kit.Version()})
			if err != nil {
				err = &kit.Exit{Status: clusterd.Status(err), Err: err} // guard reads it
			}
			return err
		})
	volumed := daemon("volumed", "Run and supervise the volume daemons, iod and vold",
		func(ctx context.Context, stateDir, runDir string) error {
			warnUnlessFlusher()
			protect()
			ctx, stop := supervise.Signals(context.WithoutCancel(ctx))
			defer stop()
			drain := func(ctx context.Context) error {
				return iod.Drain(ctx, runDir) // the next iod releases the requests
			}
			release := func() error { return attach.ReleaseAll(runDir) }
			return keeper.Run(ctx, keeper.Options{StateDir: stateDir, RunDir: runDir, Drain: drain, Release: release})
		})
	helper := &cobra.Command{
		Use: attach.HelperCommand, Short: "What iod has done to block devices by another process", Hidden: true, DisableFlagParsing: true,
		RunE: func(_ *cobra.Command, args []string) error {
			if status := attach.Helper(args, os.Stdout, os.Stderr); status != 0 {
				os.Exit(status)
			}
			return nil
		},
	}
	iod := daemon("iod", "Serve the I/O of volumes; volumed starts it",
		func(ctx context.Context, stateDir, runDir string) error {
			protect()
			ctx, stop := supervise.Signals(context.WithoutCancel(ctx))
			defer stop()
			return iod.Run(ctx, iod.Options{StateDir: stateDir, RunDir: runDir})
		})
	vold := daemon("vold", "Manage disk groups and volumes; volumed starts it",
		func(ctx context.Context, stateDir, runDir string) error {
			protect()
			return vold.Run(ctx, vold.Options{StateDir: stateDir, RunDir: runDir})
		})
	return []*cobra.Command{
		guard, clusterd, volumed, iod, vold, helper, lockDaemon(), gfs2Call(), drillSandbox(), planScript(),
		guestStateKeeper(), probeListener(),
		fsDaemon(mountdir.Keeper, "Hold a mount of a cluster file system; a CFSMount resource starts it", fsd.Keep),
		fsDaemon(mountdir.Client, "Answer the kernel for such a mount; fs-keeper starts it", fsd.Answer),
		fsDaemon(mountdir.Server, "Serve the file system when this node is chosen; fs-keeper starts it", fsd.Serve),
	}
}

func probeListener() *cobra.Command {
	return &cobra.Command{
		Use: network.ProbeCommand + " PORT", Short: "Answer a load balancer; an IP resource starts it", Hidden: true,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return network.AnswerProbes(args[0]) },
	}
}

// fsDaemon is one of the daemons of a cluster file system's mount.
func fsDaemon(name, short string, run func(context.Context, fsd.Options) error) *cobra.Command {
	var c *cobra.Command
	c = daemon(name, short, func(ctx context.Context, stateDir, runDir string) error {
		if name == mountdir.Keeper { // the others inherit both
			warnUnlessFlusher()
			protect()
		}
		ctx, stop := supervise.Signals(context.WithoutCancel(ctx))
		defer stop()
		return run(ctx, fsd.Options{StateDir: stateDir, RunDir: runDir, Volume: c.Flags().Arg(0)})
	})
	c.Use, c.Args, c.Hidden = name+" GROUP/VOLUME", cobra.ExactArgs(1), true
	// Before an upgrade goes back to this program, it looks for its mounts' type here.
	c.Long = short + ".\nThe mount has the type fuse." + clusterfs.Subtype + " or " + clusterfs.SyncingMountType + "."
	return c
}

// errNoFlusher is set while the packages are initialized: only then does Go run on the first thread for sure.
var errNoFlusher = becomeFlusher()

func becomeFlusher() error {
	if len(os.Args) > 1 && (os.Args[1] == "volumed" || os.Args[1] == mountdir.Keeper) {
		return keeper.BecomeFlusher()
	}
	return nil
}

func warnUnlessFlusher() {
	if errNoFlusher != nil {
		slog.Warn(errNoFlusher.Error())
	}
}

// protect a daemon of the volumes from the lack of memory.
func protect() {
	if err := keeper.Protect(); err != nil {
		slog.Warn(err.Error())
	}
}

func daemon(use, short string, run func(ctx context.Context, stateDir, runDir string) error) *cobra.Command {
	var stateDir, runDir string
	c := &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(c *cobra.Command, _ []string) error {
			slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, nil)).With("daemon", use))
			return run(c.Context(), stateDir, runDir)
		},
	}
	c.Flags().StringVar(&stateDir, "state-dir", defaultStateDir, "directory for the node's identity, keys and log")
	c.Flags().StringVar(&runDir, "run-dir", defaultRunDir, "directory for sockets and locks")
	return c
}
