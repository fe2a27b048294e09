package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// A Program belongs to no resource: the one of a trigger. It runs in a control group
// of its own, and ends with all that it has started.
type Program struct {
	// Name tells it from all others that run.
	Name string
	// Argv is its absolute path and its arguments; no shell looks at them.
	Argv []string
	// Input is what it reads from its standard input.
	Input []byte
	// Env is added to the usual environment of programs, NAME=value.
	Env []string
	// Timeout after which it is killed.
	Timeout time.Duration
}

// ProgramResult is how a program ended.
type ProgramResult struct {
	// Status with which it exited; -1: it could not be run, or was killed, and Message says why.
	Status int
	// Message is the end of what it printed, at most 4 KiB, after why it did not exit by itself.
	Message string
}

// ProgramGroup is the place of programs among those of groups. No group has such a name.
const ProgramGroup = ".programs"

// withInput gives a program a file as its standard input, which nobody else can open any more.
const withInput = `exec 3<"$1" && rm -f -- "$1" && shift && exec "$@" <&3 3<&-`

// RunProgram runs a program to its end, or until ctx or the host ends.
func (h *Host) RunProgram(ctx context.Context, p Program) ProgramResult {
	if !h.enter() {
		return ProgramResult{Status: -1, Message: "clusterd is ending"}
	}
	defer h.running.Done()
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	defer context.AfterFunc(h.ctx, cancel)()
	o, err := h.runProgram(ctx, p)
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return ProgramResult{Status: -1, Message: Said(fmt.Sprintf("it took longer than %v and was killed", p.Timeout),
			o)}
	case ctx.Err() != nil:
		return ProgramResult{Status: -1, Message: Said("it was ended early", o)}
	case err != nil:
		return ProgramResult{Status: -1, Message: err.Error()}
	case o.Status < 0:
		return ProgramResult{Status: -1, Message: Said("it "+o.How, o)}
	}
	return ProgramResult{Status: o.Status, Message: o.Output}
}

// enter has Close wait for what begins now, until it calls running.Done; false: the host has been closed.
func (h *Host) enter() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed {
		h.running.Add(1)
	}
	return !h.closed
}

func Said(why string, o Outcome) string {
	if o.Output == "" {
		return why
	}
	return why + ": " + o.Output
}

func (h *Host) runProgram(ctx context.Context, p Program) (Outcome, error) {
	program := p.Argv[0]
	switch err := Executable(program); {
	case errors.Is(err, os.ErrNotExist):
		return Outcome{Status: -1}, fmt.Errorf("no program %s", program)
	case err != nil:
		return Outcome{Status: -1}, err
	}
	at := Place{Host: h, Group: ProgramGroup, Resource: p.Name}
	input := filepath.Join(h.RunDir, "agents", FileName(p.Name)+".input")
	if err := os.WriteFile(input, p.Input, 0o600); err != nil {
		return Outcome{Status: -1}, err
	}
	defer os.Remove(input)
	defer at.ForgetCall()
	return at.RunToEnd(ctx, Launch{
		Argv: append([]string{"/bin/sh", "-c", withInput, "holdfast", input}, p.Argv...), Env: p.Env,
	})
}

// RunToEnd is run without a second try: what was killed by somebody is not begun again.
func (p Place) RunToEnd(ctx context.Context, l Launch) (Outcome, error) {
	o, _, err := p.runOnce(ctx, l, true)
	o.Output = strings.TrimSpace(o.Output)
	return o, err
}

// ForgetCall removes the control group of a call that is over.
func (p Place) ForgetCall() {
	if p.Host.Cgroup == "" {
		return
	}
	p.Host.dirs.Lock()
	defer p.Host.dirs.Unlock()
	p.Host.fresh.forget(p.CallDir())
	RemoveCgroup(p.CallDir())
}

// ProgramPlace returns a new place for a program that belongs to no resource.
func (h *Host) ProgramPlace(name string) Place {
	return Place{Host: h, Group: ProgramGroup, Resource: fmt.Sprintf("%s-%d", name, h.ownCalls.Add(1))}
}
