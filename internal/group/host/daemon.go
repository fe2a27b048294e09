package host

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// Daemon is a resource of type Process.
type Daemon struct {
	Place
	Argv       []string
	Env        []string
	Attributes map[string]string
	StopWait   time.Duration
}

func (d Daemon) Online(ctx context.Context) error {
	if procs, _, _, _ := d.Find(); len(procs) > 0 {
		return nil
	}
	return d.Begin(ctx)
}

// Begin starts the program.
func (d Daemon) Begin(ctx context.Context) error {
	// Whatever is left of an earlier run would stand in the way of this one.
	if err := d.Kill(ctx); err != nil {
		return err
	}
	d.Host.Watcher.Bury(d.Record().Main)
	if err := d.Save(Record{Starting: true}); err != nil {
		return err
	}
	c, err := d.Start(Launch{Argv: d.Argv, Dir: d.Attributes["WorkDir"], User: d.Attributes["User"], Env: d.Env,
		Service: true}, false)
	if err != nil {
		_ = d.ForgetRecord()
		return err
	}
	defer c.Release()
	st, err := ReadStat(c.Pid)
	if err != nil {
		return err
	}
	// From here on the watcher reaps it.
	if err := d.Host.Watcher.Child(st.Process, d.Key()); err != nil {
		return err
	}
	r := Record{Main: st.Process, Session: st.Session}
	if d.Attributes["PidFile"] != "" {
		r.FileUntil = SinceBoot() + TimeLeft(ctx)
	}
	return d.Save(r)
}

func (d Daemon) Monitor(watch bool) agent.Result {
	procs, left, why, err := d.Find()
	if err != nil {
		return Failed(err)
	}
	watched := d.Watch(watch, procs)
	if len(procs) > 0 {
		return Found(true, watched, "")
	}
	return Leftovers(Found(false, false, why), left)
}

// Find returns the processes on which the service stands; none if it does not run, and then how many others of it are
// left, and the reason.
func (d Daemon) Find() (procs []Process, left int, why string, err error) {
	r := d.Record()
	status, ended := d.Host.Watcher.ExitOf(r.Main)
	mainAlive := !ended && r.Main.Alive()
	if f := d.Attributes["PidFile"]; f != "" {
		p, why, ok := d.FromPidFile(f)
		switch {
		case ok:
			return []Process{p}, 0, "", nil
		case mainAlive:
			return []Process{r.Main}, 0, "", nil // it has not written the file yet
		}
		members, err := d.Members()
		if inBackground := !ended || status.Exited() && status.ExitStatus() == 0; inBackground && len(members) > 0 &&
			SinceBoot() < r.FileUntil {
			return Roots(members), 0, "", nil // nor has what it has left in the background
		}
		return nil, len(members), d.Ending(r, why), err
	}
	if mainAlive {
		return []Process{r.Main}, 0, "", nil
	}
	members, err := d.Members()
	if err != nil {
		return nil, 0, "", err
	}
	switch {
	case len(members) == 0 && d.Host.Cgroup == "":
		procs, why, err := d.adopt(r)
		return procs, 0, why, err
	case len(members) == 0:
	case r.Main.Pid == 0 || ended && status.Exited() && status.ExitStatus() == 0:
		// What was started has ended well and left something: it has gone into the background. If one process leads the
		// others the service stands on that one, else on any of them.
		top := Roots(members)
		if i := slices.IndexFunc(top, func(p Process) bool { return IsCommand(p.Pid, d.Argv) }); i >= 0 &&
			r.Main.Pid == 0 {
			top = top[i : i+1]
		}
		next := Record{Session: r.Session, Forked: true}
		if len(top) == 1 {
			next.Main = top[0]
		}
		if next != r {
			if err := d.Save(next); err != nil {
				return nil, 0, "", err
			}
		}
		return top, 0, "", nil
	}
	return nil, len(members), d.Ending(r, ""), nil
}

// adopt finds a program that nothing marks as this service, by its command line. Only without control groups.
func (d Daemon) adopt(r Record) ([]Process, string, error) {
	var out []Process
	err := EachProcess(func(st ProcStat) {
		if IsCommand(st.Pid, d.Argv) && IsStranger(st.Pid) {
			out = append(out, st.Process)
		}
	})
	if len(out) > 0 {
		return out[:1], "", err
	}
	return nil, d.Ending(r, ""), err
}

// Ending says how the main process ended, if that is known.
func (d Daemon) Ending(r Record, otherwise string) string {
	if status, known := d.Host.Watcher.ExitOf(r.Main); known {
		return fmt.Sprintf("process %d %s", r.Main.Pid, DescribeExit(status))
	}
	switch {
	case otherwise != "":
		return otherwise
	case r.Main.Pid != 0:
		return fmt.Sprintf("process %d has ended", r.Main.Pid)
	}
	return fmt.Sprintf("no process of %s", d.Argv[0])
}

func (d Daemon) Offline(ctx context.Context) agent.Result {
	procs, _, _, err := d.Find()
	if err != nil {
		return Failed(err)
	}
	killed, err := d.Stop(ctx, cmp.Or(unix.SignalNum("SIG"+d.Attributes["StopSignal"]), unix.SIGTERM), procs,
		d.StopWait)
	return StoppedWithin("StopWait", d.StopWait, killed, err)
}

func (d Daemon) Clean(ctx context.Context) error {
	if d.Attributes["PidFile"] == "" && d.Host.Cgroup != "" {
		return d.End(ctx, []Process{d.Record().Main}) // all others are in its control group
	}
	procs, _, _, err := d.Find()
	if err != nil {
		return err
	}
	return d.End(ctx, procs)
}
