package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

// outputPatience is how long the output of a test program may stay open after its end.
const outputPatience = 10 * time.Second

var errOutputOpen = exec.ErrWaitDelay

// test2json is the path of Go's tool that turns the output of a test program into events.
var test2json = sync.OnceValues(func() (string, error) {
	out, err := exec.Command("go", "tool", "-n", "test2json").Output()
	if err != nil {
		return "", fmt.Errorf("go tool test2json: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
})

// follow runs a test program, and counts its results.
func follow(ctx context.Context, tests *exec.Cmd, dir string, verbose bool) (*tally, error) {
	path, err := test2json()
	if err != nil {
		return nil, err
	}
	converter := exec.CommandContext(ctx, path, "-t", "-p", dir)
	converter.Stderr = os.Stderr
	text, err := converter.StdinPipe()
	if err != nil {
		return nil, err
	}
	events, err := converter.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := converter.Start(); err != nil {
		return nil, err
	}
	// The program gets a pipe of its own. With the converter's, a process that it leaves behind would block the run.
	output := io.MultiWriter(text)
	tests.Stdout, tests.Stderr, tests.WaitDelay = output, output, outputPatience
	ended := make(chan error, 1)
	go func() {
		ended <- tests.Run()
		text.Close()
	}()
	var report strings.Builder
	out := io.Writer(&report) // printed in one piece, since other programs run meanwhile
	if verbose {
		out = os.Stdout
	}
	t, readErr := read(events, out, verbose)
	_, _ = io.Copy(io.Discard, events) // after an error
	err = errors.Join(<-ended, readErr, converter.Wait())
	if ctx.Err() == nil {
		fmt.Print(report.String())
	}
	if err != nil && len(t.failed) == 0 {
		err = fmt.Errorf("%w\n%s", err, t.rest)
	}
	return t, err
}
