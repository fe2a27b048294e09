//go:build !manual

// Command holdfast is everything: the daemons of a node, the command line that
// talks to them, and the lab. It only puts parts together; each part says in
// its own package what it does.
package main

import (
	"context"
	"os"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/cli"
	"github.com/holdfast-ha/holdfast/internal/cli/compat"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func main() {
	ctx, stop := kit.UntilSignal(context.Background())
	streams := kit.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Terminal: kit.IsTerminal(os.Stderr),
		Width: kit.Columns(os.Stdout), Typed: kit.Typed}
	kit.Replace = func(program string) { _ = unix.Exec(program, os.Args, os.Environ()) }
	status := cli.Main(ctx, streams, compat.Arguments(os.Args), commands()...)
	stop()
	os.Exit(status)
}
