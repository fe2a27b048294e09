package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// TailSize is how much of a program's output is kept for messages.
	TailSize = 4 << 10
	// KillTime is how long the end of a killed program is waited for.
	KillTime = 5 * time.Second
)

// Launch is a program to be started for a resource.
type Launch struct {
	Argv    []string
	Dir     string
	User    string
	Env     []string
	Service bool // in the service's control group, its output in the service's log
	Keep    bool // of a service: what a start leaves that failed is for clean
	Nice    int
	Output  int // so much of what it prints is kept; 0: tailSize
}

// Start runs l. The returned program has to be waited for and released, or handed over.
func (p Place) Start(l Launch, careful bool) (*Child, error) {
	c := invocation{argv: l.Argv, dir: cmp.Or(l.Dir, "/"), input: -1, log: -1, sys: syscall.SysProcAttr{Setsid: true}}
	prepare := p.asNative
	if p.Inside != "" {
		prepare = p.asGuest
	}
	if err := prepare(l, &c); err != nil {
		return nil, err
	}
	if l.Service {
		log, err := p.BeginLog(l.Argv[0])
		if err != nil {
			return nil, err
		}
		defer log.Close()
		c.log = int(log.Fd())
	}
	var started *Child
	var err error
	if p.Host.Cgroup == "" {
		started, err = spawn(c)
	} else {
		started, err = p.startInside(c, l.Service, careful)
	}
	if err != nil && p.Inside != "" {
		return nil, fmt.Errorf("%s can't be run in container %s: %w", l.Argv[0], p.Inside, err)
	}
	if err != nil {
		return nil, InWords(l.Argv[0], err)
	}
	if !p.Host.ordinary {
		ordinary(started.Pid)
	}
	if l.Nice != 0 {
		_ = unix.Setpriority(unix.PRIO_PGRP, started.Pid, l.Nice) // failing means that it has ended already
	}
	if l.Service && p.Host.Cgroup == "" {
		p.Host.ProtectionChanged(p.Group)
	}
	return started, nil
}

const DefaultPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Identity tells a program for whom it runs.
func (p Place) Identity() []string {
	return []string{"HOLDFAST_NODE=" + p.Host.Node, "HOLDFAST_GROUP=" + p.Group, "HOLDFAST_RESOURCE=" + p.Resource}
}

// asNative gives c the user and the environment of a program of the node.
func (p Place) asNative(l Launch, c *invocation) error {
	home := "/"
	name := "root"
	if l.User != "" {
		cred, u, err := Credential(l.User)
		if err != nil {
			return err
		}
		name, home = u.Username, u.HomeDir
		if os.Getuid() == 0 || u.Uid != strconv.Itoa(os.Getuid()) {
			c.sys.Credential = cred
		}
	} else if u, err := user.Current(); err == nil {
		name, home = u.Username, u.HomeDir
	}
	mark := callVariable
	if l.Service {
		mark = serviceVariable
	}
	c.env = Environment([]string{
		DefaultPath, "LANG=C.UTF-8",
		"HOME=" + home, "USER=" + name, "LOGNAME=" + name, "SHELL=/bin/sh",
		mark + "=" + p.mark(),
	}, append(p.Identity(), l.Env...))
	return nil
}

// Environment is base with more; of two with one name the later counts.
func Environment(base, more []string) []string {
	at := make(map[string]int, len(base)+len(more))
	out := base[:0]
	for _, list := range [][]string{base, more} {
		for _, v := range list {
			name, _, _ := strings.Cut(v, "=")
			if i, twice := at[name]; twice {
				out[i] = v
				continue
			}
			at[name] = len(out)
			out = append(out, v)
		}
	}
	return out
}

// isOrdinary: what this process starts has by inheritance what ordinary would give it.
func isOrdinary() bool {
	attr, err1 := unix.SchedGetAttr(0, 0)
	adj, err2 := os.ReadFile("/proc/self/oom_score_adj")
	return errors.Join(err1, err2) == nil && attr.Policy == unix.SCHED_NORMAL && attr.Nice == 0 &&
		strings.TrimSpace(string(adj)) == "0"
}

// ordinary gives a process the default scheduling and no protection from the out-of-memory killer, whatever this
// process has. Failing means that it had them already, or that nobody may change them.
func ordinary(pid int) {
	_ = unix.SchedSetAttr(pid, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}, 0)
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), []byte("0"), 0)
}

func Credential(name string) (*syscall.Credential, *user.User, error) {
	u, err := user.Lookup(name)
	if err != nil {
		return nil, nil, fmt.Errorf("user %s does not exist on this node", name)
	}
	uid, err1 := strconv.ParseUint(u.Uid, 10, 32)
	gid, err2 := strconv.ParseUint(u.Gid, 10, 32)
	ids, err3 := u.GroupIds()
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, nil, fmt.Errorf("user %s: %w", name, err)
	}
	cred := &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	for _, id := range ids {
		if g, err := strconv.ParseUint(id, 10, 32); err == nil {
			cred.Groups = append(cred.Groups, uint32(g))
		}
	}
	return cred, u, nil
}

// Outcome of a program.
type Outcome struct {
	Status int            // exit status; -1: it did not exit by itself
	signal syscall.Signal // that killed it
	How    string         // "exited with status 3", "was killed by signal 9"
	Output string         // the end of what it printed
}

// Run runs a program to its end. What it leaves behind is killed, unless it is a service's start program that
// succeeded. err: it could not be started, or ctx ended, and then its whole tree was killed.
func (p Place) Run(ctx context.Context, l Launch) (Outcome, error) {
	o, direct, err := p.runOnce(ctx, l, false)
	if direct && err == nil && o.signal == syscall.SIGKILL && !l.Service {
		// Not by this process. Most likely guard has killed its control group before (see startInside). A service never
		// comes here: its group is always new, and if guard kills it, that is meant.
		p.Host.fresh.forget(p.CallDir())
		o, _, err = p.runOnce(ctx, l, true)
	}
	return o, err
}

func (p Place) runOnce(ctx context.Context, l Launch, careful bool) (o Outcome, direct bool, err error) {
	o.Status = -1
	c, err := p.Start(l, careful)
	if err != nil {
		return o, false, err
	}
	tail := &TailBuffer{Size: cmp.Or(l.Output, TailSize)}
	ws, err := c.Wait(ctx, tail)
	over := ctx.Err() != nil && err != nil
	evidence := ""
	switch {
	case err == nil:
		o.Status, o.How = ws.ExitStatus(), DescribeExit(ws)
		if ws.Signaled() {
			o.signal = ws.Signal()
		}
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		evidence = p.evidence(l, c.Pid)
	}
	var kerr error
	if !l.Service || o.Status != 0 && !l.Keep || over {
		killing, cancel := context.WithTimeout(context.WithoutCancel(ctx), KillTime)
		defer cancel()
		if l.Service {
			kerr = p.Kill(killing)
		} else {
			kerr = p.killCall(killing, c.Pid)
		}
	}
	if err != nil {
		c.deadline(time.Now().Add(KillTime))
		if _, werr := c.ended(); werr != nil {
			c.abandon()
			return o, c.direct, &cutOff{cause: err, text: fmt.Sprintf("%s can't be killed%s", l.Argv[0], evidence)}
		}
	}
	c.rest(tail)
	c.Release()
	o.Output = tail.String()
	if l.Service {
		o.Output = p.LogTail()
	}
	switch {
	case over:
		if said := LastLines(o.Output); said != "" {
			evidence += "; its last output: " + said
		}
		if evidence == "" {
			evidence = "; it was ended"
		}
		err = &cutOff{cause: err, text: l.Argv[0] + evidence}
	case err != nil:
		err = fmt.Errorf("%s: %w", l.Argv[0], err)
	}
	if kerr != nil {
		err = errors.Join(err, fmt.Errorf("what %s has left can't be ended: %w", l.Argv[0], kerr))
	}
	return o, c.direct, err
}

// cutOff is why a program that was ended early has no outcome.
type cutOff struct {
	cause error
	text  string
}

func (c *cutOff) Error() string { return c.text }
func (c *cutOff) Unwrap() error { return c.cause }

func DescribeExit(ws syscall.WaitStatus) string {
	switch {
	case ws.Signaled():
		return fmt.Sprintf("was killed by signal %d", ws.Signal())
	case ws.Exited():
		return fmt.Sprintf("exited with status %d", ws.ExitStatus())
	}
	return "has ended"
}

// Failure puts an unsuccessful program into words.
func (o Outcome) Failure(l Launch) error {
	msg := fmt.Sprintf("%s %s", l.Argv[0], o.How)
	if said := LastLines(o.Output); said != "" {
		msg += ": " + said
	}
	return &ExitError{Status: o.Status, Output: o.Output, message: msg}
}

// An ExitError is the failure of a program that has run.
type ExitError struct {
	Status  int
	Output  string
	message string
}

func (e *ExitError) Error() string { return e.message }
