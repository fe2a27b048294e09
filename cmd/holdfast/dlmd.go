package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/node/dlmd"
)

// lockDaemon is the daemon of GFS2.
func lockDaemon() *cobra.Command {
	var revision uint64
	c := daemon(gfs2.Daemon, "Control the kernel's lock manager; a GFS2Mount resource starts it",
		func(ctx context.Context, stateDir, runDir string) error {
			protect()
			signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP) // its end would cost a reset
			return dlmd.Run(ctx, dlmd.Options{StateDir: stateDir, RunDir: runDir, Revision: revision})
		})
	c.Flags().Uint64Var(&revision, "revision", 0, "ignore older records of the lockspaces")
	c.Hidden = true
	return c
}

// gfs2Call mounts or unmounts for the agent.
func gfs2Call() *cobra.Command {
	return &cobra.Command{
		Use: gfs2.Call, Short: "Mount or unmount a GFS2 for its agent", Hidden: true, DisableFlagParsing: true,
		Run: func(_ *cobra.Command, args []string) { os.Exit(dlmd.Call(args)) },
	}
}
