//go:build linux

package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

const (
	qemu = "qemu-system-x86_64"
	// bootLimit for one machine, from power-on to the end.
	bootLimit = 4 * time.Minute
	// Self-tests of ciphers and defences against speculation only slow an emulated processor.
	kernelArguments = "console=ttyS0 panic=-1 loglevel=5 no_timer_check rdinit=/init cryptomgr.notests mitigations=off"
)

// Lines of the console that vminit and tests write.
const (
	lineExit     = "vmtest: exit "
	lineReset    = "vmtest: the machine is to be reset within "
	lineSurvived = "vmtest: the machine was not reset"
	lineService  = "vmtest: the service starts"
)

// test boots the machine, and that of the survivors, and judges their consoles.
func (m *machine) test(ctx context.Context, k *bootimage.Kernel, work string, verbose bool) error {
	if m.direct != nil {
		return m.direct(ctx, m, k, work, verbose)
	}
	image, err := m.image(ctx, k, work)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, bootLimit, fmt.Errorf("the machine has not ended within %v", bootLimit))
	defer cancel()
	if m.survivors == "" {
		c, err := m.boot(ctx, k, image, work, verbose)
		return c.judge(m, err)
	}
	rest := &machine{name: m.name + "-rest", run: m.survivors, wire: [2]string{m.name + ".b", m.name + ".a"}}
	first := *m
	first.wire = [2]string{m.name + ".a", m.name + ".b"}
	var c, others *console
	var errFirst, errRest error
	var both sync.WaitGroup
	both.Go(func() {
		if c, errFirst = first.boot(ctx, k, image, work, verbose); errFirst != nil || c.resetDue.IsZero() {
			cancel() // there is nothing to take over
		}
	})
	both.Go(func() { others, errRest = rest.boot(ctx, k, image, work, verbose) })
	both.Wait()
	if err := errors.Join(c.judge(m, errFirst), others.judge(rest, errRest)); err != nil {
		return err
	}
	if others.service.Before(c.ended) {
		return fmt.Errorf("the service has started elsewhere %v before its machine was reset", c.ended.Sub(others.service))
	}
	fmt.Printf("     the service has started elsewhere %v after the reset\n", others.service.Sub(c.ended).Round(100*time.Millisecond))
	return nil
}

// boot runs the machine until it ends, and returns what it has said.
func (m *machine) boot(ctx context.Context, k *bootimage.Kernel, image, work string, verbose bool) (*console, error) {
	args := append([]string{
		"-machine", "q35,accel=tcg", "-cpu", "max", "-smp", "2", "-m", "1024",
		"-display", "none", "-monitor", "none", "-serial", "stdio", "-no-reboot",
		"-kernel", k.Image, "-initrd", image, "-append", kernelArguments + " vmtest=" + m.run,
	}, m.qemu...)
	if m.disk != "" {
		path := filepath.Join(work, m.name+".disk")
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, cmp.Or(m.diskMiB, 16)<<20)); err != nil {
			return &console{}, err
		}
		args = append(args, "-drive", "if=virtio,format=raw,cache=unsafe,file="+path+","+m.disk)
	}
	if m.wire[0] == "" {
		args = append(args, "-nic", "none")
	} else {
		args = append(args, "-device", "virtio-net-pci,netdev=wire,mac="+m.mac(), "-netdev", fmt.Sprintf(
			"dgram,id=wire,local.type=unix,local.path=%s,remote.type=unix,remote.path=%s", filepath.Join(work, m.wire[0]), filepath.Join(work, m.wire[1])))
	}
	cmd := exec.CommandContext(ctx, qemu, args...)
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return &console{}, err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return &console{}, err
	}
	c := &console{}
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		line := strings.TrimRight(lines.Text(), "\r")
		if verbose {
			fmt.Println(m.name+":", line)
		}
		c.line(line, time.Now())
	}
	err = cause(ctx, cmd.Wait())
	c.ended = time.Now()
	return c, err
}

// mac differs between the two ends of a wire.
func (m *machine) mac() string {
	return fmt.Sprintf("52:54:00:00:00:%02x", m.wire[0][len(m.wire[0])-1])
}

// judge what a machine has said, given how its emulator ended.
func (c *console) judge(m *machine, err error) error {
	if verr := c.verdict(m, c.ended); err != nil || verr != nil {
		return fmt.Errorf("%s: %w\n%s", m.name, errors.Join(err, verr), strings.Join(c.last, "\n"))
	}
	fmt.Print(c.passed)
	return nil
}

// console is what a machine has said.
type console struct {
	exit     string // status of the test binary, empty: it has not ended
	resetDue time.Time
	within   time.Duration
	panicked string
	survived bool
	passed   string
	service  time.Time // when it has last started here
	ended    time.Time
	last     []string
	all      strings.Builder
}

var testLine = regexp.MustCompile(`^\s*--- (PASS|FAIL|SKIP): .*`)

func (c *console) line(line string, now time.Time) {
	if c.last = append(c.last, line); len(c.last) > 120 {
		c.last = c.last[1:]
	}
	c.all.WriteString(line + "\n")
	if rest, ok := strings.CutPrefix(line, lineExit); ok {
		c.exit = rest
	}
	if rest, ok := strings.CutPrefix(line, lineReset); ok {
		c.within, _ = time.ParseDuration(rest)
		c.resetDue = now.Add(c.within)
	}
	if strings.Contains(line, lineService) {
		c.service = now
	}
	if strings.HasPrefix(line, lineSurvived) {
		c.survived = true
	}
	if strings.Contains(line, "Kernel panic") {
		c.panicked = line
	}
	if testLine.MatchString(line) {
		c.passed += "     " + line + "\n"
	}
}

// resetSlack is for a machine that is emulated on a busy one, both before and after its time.
const resetSlack = 30 * time.Second

func (c *console) verdict(m *machine, now time.Time) error {
	text := c.all.String()
	switch {
	case c.panicked != "":
		return errors.New(c.panicked)
	case strings.Contains(c.passed, "--- SKIP"):
		return errors.New("a test was skipped")
	case c.survived:
		return errors.New(lineSurvived)
	case m.console != "" && !strings.Contains(text, m.console):
		return fmt.Errorf("the console does not show %q", m.console)
	case m.reset && c.exit != "":
		return fmt.Errorf("the test has ended with status %s, where the machine should have been reset", c.exit)
	case m.reset && c.resetDue.IsZero():
		return errors.New("the machine was reset before it was due, or never started")
	case m.reset && now.After(c.resetDue.Add(resetSlack)):
		return fmt.Errorf("it was reset %v late", now.Sub(c.resetDue).Round(time.Second))
	case m.reset:
		c.passed += fmt.Sprintf("     reset %v after it was left alone (due within %v)\n", now.Sub(c.resetDue.Add(-c.within)).Round(100*time.Millisecond), c.within)
		return nil
	case c.exit != "0":
		return fmt.Errorf("the tests ended with status %q", c.exit)
	case !strings.Contains(c.passed, "--- PASS"):
		return errors.New("no test has run")
	}
	return nil
}
