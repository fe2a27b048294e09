package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A Server is a type whose resource is one daemon that stays in the foreground and can be asked whether it works. The
// frame starts, finds and stops it as the type Process does; the type adds what is particular to its program.
type Server struct {
	Name, Description, Notes string
	Attributes               []*v1.Attribute
	Check                    func(r *attr.Rules)
	// programs are its names on the usual systems, if it has the attribute Program; else locate finds it.
	programs []string
	Locate   func(a map[string]string) (string, error)
	// Command starts it; verify only reads its configuration, and may be or return nil.
	Command, verify func(program string, a map[string]string) []string
	// Stop asks it to end; Reload, if not 0, has it read its configuration again.
	Stop, Reload unix.Signal
	// AsUser: it does not change to the user that its attribute User names by itself.
	AsUser bool
	// Patience is its onlineTimeout, in seconds; 0: a minute.
	Patience int
	// Prepare runs before each start, and may be nil.
	Prepare func(s Served) error
	// confinement is nil if no distribution gives it a profile of AppArmor.
	confinement *confinement
	// UsualLogs is where the distribution's unit has it write. Its log gets the SELinux label of that directory.
	UsualLogs string
	// Ask does what a client does.
	Ask func(ctx context.Context, s Served) error
	// full says why a question has failed with err, if that is for lack of room. It may ask again, and may be nil.
	full func(ctx context.Context, s Served, err error, again host.Question) string
	// complaint matches the lines of its log that explain a failure; nil: its type explains by itself.
	complaint *regexp.Regexp
	// format notes that of its data in a drill; nil: any version runs them.
	format func(ctx context.Context, program string, a map[string]string, d *host.Findings)
	// logs are the files to which its configuration sends errors; may be nil.
	logs func(ctx context.Context, s Served) []string
	// reloading is nil if it refuses nothing that verify accepts.
	reloading *reloading
}

const reloadAction = "reload"

func (s Server) Kind() host.Kind {
	attributes := slices.Clone(s.Attributes)
	if s.Locate == nil {
		attributes = append(attributes, &v1.Attribute{Name: "Program", Kind: attr.Path,
			Description: fmt.Sprintf("The daemon. If not given, `%s` is looked for in the usual directories.",
				s.programs[0])})
	}
	attributes = append(attributes,
		&v1.Attribute{Name: "Options", Kind: attr.List, Description: "Further arguments of the daemon."},
		&v1.Attribute{Name: "StopWait", Kind: attr.Duration, Default: "90s",
			Description: "Time between the request to end and the kill."})
	t := &v1.ResourceType{
		Name: s.Name, Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true, Description: s.Description,
		Attributes: attributes,
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(60),
			MonitorTimeout: attr.Seconds(40),
			OnlineTimeout:  attr.Seconds(max(60, s.Patience)), OfflineTimeout: attr.Seconds(120),
			CleanTimeout:    attr.Seconds(30),
			OnlineWaitLimit: proto.Uint32(0), RestartLimit: proto.Uint32(2),
		},
	}
	if s.Reload != 0 {
		t.SupportedActions = []string{reloadAction}
	}
	k := host.Kind{Type: t, Notes: s.Notes, Check: attr.CheckBy(s.Check), Run: s.run, Drill: s.drill}
	if s.full != nil {
		k.Weigh = func(ctx context.Context, h *host.Host, c agent.Call, ask host.Question) error {
			return s.Resource(h, c).weigh(ctx, ask)
		}
	}
	return k
}

func (s Server) program(a map[string]string) (string, error) {
	switch {
	case s.Locate != nil:
		return s.Locate(a)
	case a["Program"] != "":
		return host.Installed(a["Program"])
	}
	return host.Installed(s.programs...)
}

// drill looks at no file: configuration and data may be on a disk that comes with the group.
func (s Server) drill(ctx context.Context, a map[string]string, d *host.Findings) {
	program, err := s.program(a)
	if err != nil {
		d.Missing("%v", err)
	} else {
		d.Executable("Program", program)
	}
	if err == nil && s.format != nil {
		s.format(ctx, program, a, d)
	}
	d.User(a["User"])
	d.Port(ctx, a["Port"])
	d.Unchecked("its configuration and data")
	if !s.AsUser {
		d.Found = nil // root starts the program
	}
	d.WayTo(a["DataDir"])
	d.ReachableBy(a["User"])
}

// Served is a resource of a server.
type Served struct {
	host.Daemon
	server *Server
	// Attributes are all of them. Those of the daemon are what the type Process would have.
	Attributes map[string]string
	// Program is its path; absent says why there is none.
	Program string
	Absent  error
}

func (s *Server) Resource(h *host.Host, c agent.Call) Served {
	a := c.Attributes
	r := Served{server: s, Attributes: a}
	if r.Absent = host.ErrNotInstalled; c.Entry != agent.Clean { // the search may read a disk that hangs
		r.Program, r.Absent = s.program(a)
	}
	r.Daemon = host.Daemon{Place: h.PlaceOf(c), Attributes: map[string]string{},
		StopWait: attr.ParseDuration(a["StopWait"]),
		Argv:     []string{s.Name}}
	if r.Absent == nil {
		r.Argv = append(s.Command(r.Program, a), attr.Words(a["Options"])...)
	}
	if s.AsUser {
		r.Daemon.Attributes["User"] = a["User"]
	}
	return r
}

func (s Server) run(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	return s.Resource(h, c).CarryOut(ctx, c)
}

func (s Served) CarryOut(ctx context.Context, c agent.Call) agent.Result {
	var err error
	switch c.Entry {
	case agent.Monitor:
		return s.monitor(ctx, c.Watch)
	case agent.Online:
		err = s.Online(ctx)
	case agent.Offline:
		return s.Offline(ctx)
	case agent.Clean:
		err = s.Clean(ctx)
	case agent.Action:
		err = s.reload(ctx)
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

// Running returns the daemon's process, if there is one. A database that somebody else has started on the same data
// is taken over, since a second one must not start here or elsewhere.
func (s Served) Running() ([]host.Process, error) {
	procs, left, _, err := s.Find()
	if err != nil || len(procs) > 0 || left > 0 || s.Attributes["DataDir"] == "" || s.Absent != nil {
		return procs, err
	}
	// Paths are compared, not files: a look at a directory on a lost disk would hang.
	data := filepath.Clean(s.Attributes["DataDir"])
	program, err := filepath.EvalSymlinks(s.Program)
	if err != nil {
		return nil, err
	}
	var strangers []host.ProcStat
	err = host.EachProcess(func(st host.ProcStat) {
		if host.Exe(st.Pid) == program && host.IsStranger(st.Pid) && worksIn(st.Pid, data) {
			strangers = append(strangers, st)
		}
	})
	if procs = host.Roots(strangers); err != nil || len(procs) == 0 {
		return nil, err
	}
	return procs[:1], s.Save(host.Record{Main: procs[0]})
}

func worksIn(pid int, dir string) bool {
	cwd, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	return err == nil && cwd == dir
}

func (s Served) Answers(ctx context.Context) error {
	if s.Absent != nil {
		return s.Absent
	}
	return s.weigh(ctx, func(ctx context.Context) error {
		return host.Promptly(ctx, host.CheckTime, func(ctx context.Context) error { return s.server.Ask(ctx, s) })
	})
}

func (s Served) monitor(ctx context.Context, watch bool) agent.Result {
	if _, err := s.Running(); err != nil {
		return host.Failed(err)
	}
	r := s.Daemon.Monitor(watch)
	if r.State != v1.ResourceState_RESOURCE_STATE_ONLINE {
		return r
	}
	switch err := host.Twice(ctx, s.Answers); {
	case host.IsBusy(err):
		r = host.SayBusy(r, err)
	case err != nil:
		return host.Unanswered(ctx, fmt.Errorf("it runs and does not work: %w", err))
	}
	r.Watched, r.WatchedPartly = false, r.Watched
	return r
}

// verified: the daemon accepts its configuration.
func (s Served) verified(ctx context.Context) error {
	if s.Absent != nil || s.server.verify == nil {
		return s.Absent
	}
	argv := s.server.verify(s.Program, s.Attributes)
	if argv == nil {
		return nil
	}
	_, err := s.Output(ctx, host.Launch{Argv: argv})
	return err
}

// Online returns when the daemon answers, so that what requires it can rely on it.
func (s Served) Online(ctx context.Context) error {
	if runs, err := s.AwaitRunning(ctx); runs || err != nil {
		return err
	}
	if err := s.verified(ctx); err != nil {
		return err
	}
	if s.server.Prepare != nil {
		if err := s.server.Prepare(s); err != nil {
			return err
		}
	}
	unpermitted := s.permit(ctx) // the administrator's own rules may do, so it starts anyway
	err := s.start(ctx)
	if err != nil && unpermitted != nil {
		return fmt.Errorf("%w; AppArmor may be the cause: %w", err, unpermitted)
	}
	return err
}

func (s Served) start(ctx context.Context) error {
	if err := s.labelLog(); err != nil {
		s.Host.Log.Warn("SELinux may refuse a server its log", "resource", s.Resource, "err", err)
	}
	marks := markLogs(s.startLogs(ctx))
	if err := s.Begin(ctx); err != nil {
		return err
	}
	err := s.awaitAnswer(ctx)
	if err == nil || s.server.complaint == nil {
		return err
	}
	return s.withComplaints(err, marks.since())
}

// AwaitRunning waits for the answer of a daemon that runs already. It returns false if there is none, or if it was
// ending: "pg_ctl stop" and its like return before the process has gone.
func (s Served) AwaitRunning(ctx context.Context) (runs bool, err error) {
	procs, err := s.Running()
	if err != nil || len(procs) == 0 {
		return false, err
	}
	err = s.awaitAnswer(ctx)
	if err != nil && !slices.ContainsFunc(procs, host.Process.Alive) {
		return false, nil
	}
	return true, err
}

func (s Served) awaitAnswer(ctx context.Context) error {
	return host.AwaitService(ctx, func(ctx context.Context) error {
		err := s.Answers(ctx)
		// Asked second: the answer may be that of another daemon, whose port this one could not get.
		if procs, _, _, _ := s.Find(); len(procs) == 0 {
			return host.Final{Err: errors.New(s.whyEnded(ctx))}
		}
		return err
	})
}

// whyEnded waits a moment for the exit status: a process is seen to be gone before the watcher has that.
func (s Served) whyEnded(ctx context.Context) string {
	moment, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for main := s.Record().Main; main.Pid != 0; {
		if _, known := s.Host.Watcher.ExitOf(main); known || retry.Sleep(moment, 5*time.Millisecond) != nil {
			break
		}
	}
	_, _, why, _ := s.Find()
	return why
}

func (s Served) Offline(ctx context.Context) agent.Result {
	procs, err := s.Running()
	if err != nil {
		return host.Failed(err)
	}
	killed, err := s.Stop(ctx, s.server.Stop, procs, s.StopWait)
	return host.StoppedWithin("StopWait", s.StopWait, killed, err)
}
