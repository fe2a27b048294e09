//go:build !manual

// Command holdfast is everything: the daemons of a node, the command line that
// talks to them, and the lab. It only puts parts together; each part says in
// its own package what it does.
package main

import (
	"context"
	"os"
	"os/signal"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/cli"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM)
	streams := cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Terminal: cli.IsTerminal(os.Stderr),
		Width: cli.Columns(os.Stdout)}
	status := cli.Main(ctx, streams, cli.Arguments(os.Args), commands()...)
	stop()
	os.Exit(status)
}
