package agents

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

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// A server is a type whose resource is one daemon that stays in the foreground and can be asked whether it works. The
// frame starts, finds and stops it as the type Process does; the type adds what is particular to its program.
type server struct {
	name, description, notes string
	attributes               []*v1.Attribute
	check                    func(r *rules)
	// programs are its names on the usual systems, if it has the attribute Program; else locate finds it.
	programs []string
	locate   func(a map[string]string) (string, error)
	// command starts it; verify only reads its configuration, and may be or return nil.
	command, verify func(program string, a map[string]string) []string
	// stop asks it to end; reload, if not 0, has it read its configuration again.
	stop, reload unix.Signal
	// asUser: it does not change to the user that its attribute User names by itself.
	asUser bool
	// patience is its onlineTimeout, in seconds; 0: a minute.
	patience int
	// prepare runs before each start, and may be nil.
	prepare func(s served) error
	// ask does what a client does.
	ask func(ctx context.Context, s served) error
	// full says why a question has failed with err, if that is for lack of room. It may ask again, and may be nil.
	full func(ctx context.Context, s served, err error, again question) string
	// complaint matches the lines of its log that explain a failure; nil: its type explains by itself.
	complaint *regexp.Regexp
	// logs are the files to which its configuration sends errors; may be nil.
	logs func(ctx context.Context, s served) []string
	// reloading is nil if it refuses nothing that verify accepts.
	reloading *reloading
}

const reloadAction = "reload"

func (s server) kind() kind {
	attributes := slices.Clone(s.attributes)
	if s.locate == nil {
		attributes = append(attributes, &v1.Attribute{Name: "Program", Kind: path,
			Description: fmt.Sprintf("The daemon. If not given, `%s` is looked for in the usual directories.",
				s.programs[0])})
	}
	attributes = append(attributes,
		&v1.Attribute{Name: "Options", Kind: list, Description: "Further arguments of the daemon."},
		&v1.Attribute{Name: "StopWait", Kind: span, Default: "90s",
			Description: "Time between the request to end and the kill."})
	t := &v1.ResourceType{
		Name: s.name, Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true, Description: s.description,
		Attributes: attributes,
		Limits: &v1.Limits{
			MonitorInterval: seconds(10), OfflineMonitorInterval: seconds(60), MonitorTimeout: seconds(40),
			OnlineTimeout: seconds(max(60, s.patience)), OfflineTimeout: seconds(120), CleanTimeout: seconds(30),
			OnlineWaitLimit: proto.Uint32(0), RestartLimit: proto.Uint32(2),
		},
	}
	if s.reload != 0 {
		t.SupportedActions = []string{reloadAction}
	}
	k := kind{typ: t, notes: s.notes, check: checkBy(s.check), run: s.run, drill: s.drill}
	if s.full != nil {
		k.weigh = func(ctx context.Context, h *Host, c agent.Call, ask question) error {
			return s.resource(h, c).weigh(ctx, ask)
		}
	}
	return k
}

func (s server) program(a map[string]string) (string, error) {
	switch {
	case s.locate != nil:
		return s.locate(a)
	case a["Program"] != "":
		return installed(a["Program"])
	}
	return installed(s.programs...)
}

// drill looks at no file: configuration and data may be on a disk that comes with the group.
func (s server) drill(_ context.Context, a map[string]string, d *findings) {
	program, err := s.program(a)
	d.installed(program, err)
	d.user(a["User"])
	if s.asUser && err == nil {
		d.found = append(d.found, usedPath{program, unix.X_OK})
		d.reachableBy(a["User"])
	}
}

// served is a resource of a server.
type served struct {
	daemon
	server *server
	// attributes are all of them. Those of the daemon are what the type Process would have.
	attributes map[string]string
	// program is its path; absent says why there is none.
	program string
	absent  error
}

func (s *server) resource(h *Host, c agent.Call) served {
	a := c.Attributes
	r := served{server: s, attributes: a}
	if r.absent = errNotInstalled; c.Entry != agent.Clean { // the search may read a disk that hangs
		r.program, r.absent = s.program(a)
	}
	r.daemon = daemon{place: h.placeOf(c), a: map[string]string{}, stopWait: duration(a["StopWait"]),
		argv: []string{s.name}}
	if r.absent == nil {
		r.argv = append(s.command(r.program, a), listed(a["Options"])...)
	}
	if s.asUser {
		r.a["User"] = a["User"]
	}
	return r
}

func (s server) run(ctx context.Context, h *Host, c agent.Call) agent.Result {
	return s.resource(h, c).carryOut(ctx, c)
}

func (s served) carryOut(ctx context.Context, c agent.Call) agent.Result {
	var err error
	switch c.Entry {
	case agent.Monitor:
		return s.monitor(ctx, c.Watch)
	case agent.Online:
		err = s.online(ctx)
	case agent.Offline:
		return s.offline(ctx)
	case agent.Clean:
		err = s.clean(ctx)
	case agent.Action:
		err = s.reload(ctx)
	}
	if err != nil {
		return failed(err)
	}
	return agent.Result{}
}

// running returns the daemon's process, if there is one. A database that somebody else has started on the same data
// is taken over, since a second one must not start here or elsewhere.
func (s served) running() ([]process, error) {
	procs, left, _, err := s.find()
	if err != nil || len(procs) > 0 || left > 0 || s.attributes["DataDir"] == "" || s.absent != nil {
		return procs, err
	}
	// Paths are compared, not files: a look at a directory on a lost disk would hang.
	data := filepath.Clean(s.attributes["DataDir"])
	program, err := filepath.EvalSymlinks(s.program)
	if err != nil {
		return nil, err
	}
	var strangers []procStat
	err = eachProcess(func(st procStat) {
		if exe(st.Pid) == program && isStranger(st.Pid) && worksIn(st.Pid, data) {
			strangers = append(strangers, st)
		}
	})
	if procs = roots(strangers); err != nil || len(procs) == 0 {
		return nil, err
	}
	return procs[:1], s.save(record{Main: procs[0]})
}

func worksIn(pid int, dir string) bool {
	cwd, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	return err == nil && cwd == dir
}

func (s served) answers(ctx context.Context) error {
	if s.absent != nil {
		return s.absent
	}
	return s.weigh(ctx, func(ctx context.Context) error {
		return promptly(ctx, checkTime, func(ctx context.Context) error { return s.server.ask(ctx, s) })
	})
}

func (s served) monitor(ctx context.Context, watch bool) agent.Result {
	if _, err := s.running(); err != nil {
		return failed(err)
	}
	r := s.daemon.monitor(watch)
	if r.State != v1.ResourceState_RESOURCE_STATE_ONLINE {
		return r
	}
	switch err := twice(ctx, s.answers); {
	case isBusy(err):
		r = sayBusy(r, err)
	case err != nil:
		return unanswered(ctx, fmt.Errorf("it runs and does not work: %w", err))
	}
	r.Watched, r.WatchedPartly = false, r.Watched
	return r
}

// verified: the daemon accepts its configuration.
func (s served) verified(ctx context.Context) error {
	if s.absent != nil || s.server.verify == nil {
		return s.absent
	}
	argv := s.server.verify(s.program, s.attributes)
	if argv == nil {
		return nil
	}
	_, err := s.output(ctx, launch{argv: argv})
	return err
}

// online returns when the daemon answers, so that what requires it can rely on it.
func (s served) online(ctx context.Context) error {
	procs, err := s.running()
	switch {
	case err != nil:
		return err
	case len(procs) > 0:
		return s.awaitAnswer(ctx)
	}
	if err := s.verified(ctx); err != nil {
		return err
	}
	if s.server.prepare != nil {
		if err := s.server.prepare(s); err != nil {
			return err
		}
	}
	marks := markLogs(s.startLogs(ctx))
	if err := s.begin(ctx); err != nil {
		return err
	}
	err = s.awaitAnswer(ctx)
	if err == nil || s.server.complaint == nil {
		return err
	}
	return s.withComplaints(err, marks.since())
}

func (s served) awaitAnswer(ctx context.Context) error {
	return awaitService(ctx, func(ctx context.Context) error {
		err := s.answers(ctx)
		// Asked second: the answer may be that of another daemon, whose port this one could not get.
		if procs, _, _, _ := s.find(); len(procs) == 0 {
			return final{errors.New(s.whyEnded(ctx))}
		}
		return err
	})
}

// whyEnded waits a moment for the exit status: a process is seen to be gone before the watcher has that.
func (s served) whyEnded(ctx context.Context) string {
	moment, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for main := s.record().Main; main.Pid != 0; {
		if _, known := s.h.watcher.exitOf(main); known || retry.Sleep(moment, pollPause) != nil {
			break
		}
	}
	_, _, why, _ := s.find()
	return why
}

func (s served) offline(ctx context.Context) agent.Result {
	procs, err := s.running()
	if err != nil {
		return failed(err)
	}
	killed, err := s.stop(ctx, s.server.stop, procs, s.stopWait)
	return stoppedWithin("StopWait", s.stopWait, killed, err)
}

// ownDirectory makes a directory for sockets that a reboot has removed, and gives it to a user.
func ownDirectory(dir, user string) error {
	if !missing(dir) {
		return nil
	}
	owner, _, err := credential(user)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(dir, 0o755), os.Chown(dir, int(owner.Uid), int(owner.Gid)))
}
