//go:build linux

package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// stepLimit is for each command and each wait of a directed machine.
const stepLimit = 3 * time.Minute

// A directed machine runs vmshell, and the test runs outside. Its methods end the test by a panic with a failure.
type directed struct {
	ctx     context.Context
	name    string
	args    []string
	socket  string
	verbose bool
	// slowdown of its clocks; 0: they keep the real pace.
	slowdown int

	qemu  *exec.Cmd
	port  net.Conn
	ended chan struct{}

	mu sync.Mutex
	// lines are those of the console since the last power-on, and answers those of vmshell, by their numbers.
	lines    []string
	answers  map[int]answer
	commands int
}

type answer struct {
	status int
	output string
}

type failure struct{ error }

func (d *directed) failf(format string, args ...any) {
	panic(failure{fmt.Errorf("%s: %s", d.name, fmt.Sprintf(format, args...))})
}

func (d *directed) must(err error) {
	if err != nil {
		d.failf("%v", cause(d.ctx, err))
	}
}

// wall returns how long a time of the machine lasts outside.
func (d *directed) wall(inside time.Duration) time.Duration {
	return time.Duration(max(d.slowdown, 1)) * inside
}

// powerOn returns before the machine has booted.
func (d *directed) powerOn() {
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: d.socket, Net: "unix"})
	d.must(err)
	defer l.Close()
	d.qemu = exec.CommandContext(d.ctx, qemu, append(slices.Clone(d.args),
		"-device", "virtio-serial-pci", "-chardev", "socket,id=shell,path="+d.socket,
		"-device", "virtserialport,chardev=shell")...)
	if d.slowdown > 0 {
		d.qemu.Env = append(d.qemu.Environ(), "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1",
			fmt.Sprint("FAKETIME=+0 x", 1/float64(d.slowdown)))
	}
	console, err := d.qemu.StdoutPipe()
	d.must(err)
	d.qemu.Stderr = d.qemu.Stdout
	d.must(d.qemu.Start())
	d.mu.Lock()
	d.lines, d.answers, d.ended = nil, map[int]answer{}, make(chan struct{})
	d.mu.Unlock()
	go d.readConsole(console, d.qemu, d.ended)
	d.must(l.SetDeadline(time.Now().Add(d.wall(stepLimit))))
	d.port, err = l.Accept()
	d.must(err)
	go d.readAnswers(d.port)
}

func (d *directed) readConsole(console io.Reader, emulator *exec.Cmd, ended chan struct{}) {
	for lines := bufio.NewScanner(console); lines.Scan(); {
		line := strings.TrimRight(lines.Text(), "\r")
		if d.verbose {
			fmt.Println(d.name+":", line)
		}
		d.mu.Lock()
		d.lines = append(d.lines, line)
		d.mu.Unlock()
	}
	_ = emulator.Wait() // the test kills it
	close(ended)
}

func (d *directed) readAnswers(port net.Conn) {
	defer port.Close()
	for in := bufio.NewReader(port); ; {
		line, err := in.ReadString('\n')
		var number int
		var a answer
		if _, bad := fmt.Sscanf(line, "%d %d %q", &number, &a.status, &a.output); err != nil || bad != nil {
			return
		}
		d.mu.Lock()
		d.answers[number] = a
		d.mu.Unlock()
	}
}

func (d *directed) powerOff() {
	if d.ended != nil {
		_ = d.qemu.Process.Kill() // it may be off already
		<-d.ended
	}
}

func (d *directed) isOff() bool {
	select {
	case <-d.ended:
		return true
	default:
		return false
	}
}

// until waits for a condition, which it tests with the lock held.
func (d *directed) until(what string, holds func() bool) {
	for end := time.Now().Add(d.wall(stepLimit)); ; d.must(retry.Sleep(d.ctx, 20*time.Millisecond)) {
		off := d.isOff()
		d.mu.Lock()
		done := holds()
		d.mu.Unlock()
		switch {
		case done:
			return
		case off:
			d.failf("the machine has ended during the wait for %s", what)
		case time.Now().After(end):
			d.failf("waited %v for %s", d.wall(stepLimit), what)
		}
	}
}

// start a command, and return a function that waits for its end.
func (d *directed) start(command string) func() answer {
	d.commands++
	number := d.commands
	if d.verbose {
		fmt.Printf("%s# %s\n", d.name, command)
	}
	_, err := fmt.Fprintf(d.port, "%d %q\n", number, command)
	d.must(err)
	return func() (a answer) {
		d.until(command, func() (done bool) {
			a, done = d.answers[number]
			return done
		})
		if d.verbose {
			fmt.Print(a.output)
		}
		return a
	}
}

// run a command that must succeed, and print all that is wanted.
func (d *directed) run(command string, want ...string) string {
	a := d.start(command)()
	if a.status != 0 || !containsAll(a.output, want) {
		d.failf("%s: status %d, want 0 and %q:\n%s", command, a.status, want, a.output)
	}
	return a.output
}

// refuses runs a command that must fail, and say why.
func (d *directed) refuses(command string, want ...string) {
	if a := d.start(command)(); a.status == 0 || !containsAll(a.output, want) {
		d.failf("%s: status %d, want a failure with %q:\n%s", command, a.status, want, a.output)
	}
}

// await repeats a command until it succeeds, and prints all that is wanted.
func (d *directed) await(command string, want ...string) {
	for end := time.Now().Add(d.wall(stepLimit)); ; d.must(retry.Sleep(d.ctx, d.wall(time.Second))) {
		a := d.start(command)()
		if a.status == 0 && containsAll(a.output, want) {
			return
		}
		if time.Now().After(end) {
			d.failf("%s: status %d, waited for 0 and %q:\n%s", command, a.status, want, a.output)
		}
	}
}

func containsAll(text string, parts []string) bool {
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}

// awaitLine waits until the console shows a text.
func (d *directed) awaitLine(text string) {
	d.until(fmt.Sprintf("%q on the console", text), func() bool {
		return slices.ContainsFunc(d.lines, func(line string) bool { return strings.Contains(line, text) })
	})
}

// console returns all that the machine has said since its last power-on.
func (d *directed) console() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.Join(d.lines, "\n")
}
