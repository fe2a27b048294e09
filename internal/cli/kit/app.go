package kit

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

// Streams of a command.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
	// Terminal: Err is one, so progress may update its line.
	Terminal bool
	// Width is how many columns Out has, if it is a terminal; 0: lines may have any length.
	Width int
	// Typed reports whether a person has typed the command, and can answer a question. Nil: nobody has.
	Typed func() bool
}

// App is one run of the command line.
type App struct {
	Streams
	API       string
	ClientDir string
	Output    string
	// Site is another cluster to which the daemon passes all calls; empty: it answers them.
	Site string
	// Rehearses is the flag of [App.WithRehearsal].
	Rehearses bool
	// agreed is the flag of [App.WithYes].
	agreed bool
	// Root makes the tree of commands, for a command that runs other ones.
	Root func(*App) *cobra.Command
}

// Nested returns another run of the command line, within this one.
func (a *App) Nested(s Streams) *App { return &App{Streams: s, Site: a.Site, Root: a.Root} }

// Execute a command line, print its error, and return its exit status.
func (a *App) Execute(ctx context.Context, args []string) int {
	root := a.Root(a)
	root.SetArgs(args)
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return errcode.ExitOK
	}
	exit := new(Exit)
	if errors.As(err, &exit) && exit.Err == nil {
		return exit.Status
	}
	status := a.Fail(err)
	if exit.Err != nil {
		return exit.Status
	}
	return status
}

// Columns of a terminal; 0: f is none.
func Columns(f *os.File) int {
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0
	}
	return int(size.Col)
}

// IsTerminal says whether f is one.
func IsTerminal(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && os.Getenv("TERM") != "dumb"
}

// RunNative runs one of Holdfast's commands against the same daemon.
func (a *App) RunNative(ctx context.Context, s Streams, command string, flags, operands []string) error {
	s.Typed = nil // the outer command has its own manners, and no --yes
	root := a.Root(a.Nested(s))
	root.SetArgs(slices.Concat(strings.Fields(command), flags,
		[]string{"--api=" + a.API, "--client-dir=" + a.ClientDir, "--"}, operands))
	return root.ExecuteContext(ctx)
}
