package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var applicationKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "Application", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "An application that is started, stopped, monitored and cleaned up by programs. It is online if " +
			"MonitorProgram, PidFiles and MonitorProcesses all say so, as far as they are set.",
		Attributes: []*v1.Attribute{
			{Name: "StartProgram", Kind: attr.Command, Required: true,
				Description: "Starts it and ends, with status 0 if that worked. What it leaves running is the " +
					"application."},
			{Name: "StopProgram", Kind: attr.Command,
				Description: "Stops it, or asks it to stop. Without it all of its processes get SIGTERM. What still " +
					"runs after StopWait is killed."},
			{Name: "MonitorProgram", Kind: attr.Command, Looks: true,
				Description: "Exit status 0 or 110: online, 101 to 109: online with a confidence of 10 to 90 " +
					"percent, 1 or 100: offline, anything else: " +
					"can't tell."},
			{Name: "CleanProgram", Kind: attr.Command,
				Description: "Forces it down; afterwards all of its processes are killed anyway. The first argument " +
					"is the reason: 0 offline hung, 1 offline ineffective, 2 " +
					"online hung, 3 online ineffective, 4 unexpected offline, 5 monitor hung."},
			{Name: "PidFiles", Kind: attr.Text,
				Description: "Files with the numbers of processes that must run, separated by blanks."},
			{Name: "MonitorProcesses", Kind: attr.Text,
				Description: "Command lines of processes that must run, separated by semicolons."},
			{Name: "User", Kind: attr.Text,
				Description: "User to run the programs as; the user of the cluster's daemons if not given."},
			{Name: "WorkDir", Kind: attr.Path, Default: "/", Description: "Directory to run them in."},
			{Name: "Environment", Kind: attr.Text,
				Description: "Variables, NAME=value, separated by blanks. Nothing else is inherited."},
			{Name: "StopWait", Kind: attr.Duration, Default: "30s",
				Description: "Time that its processes are given to end before they are killed."},
			host.InsideAttribute,
		},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(30), OfflineMonitorInterval: attr.Seconds(300),
			OnlineTimeout: attr.Seconds(300), OfflineTimeout: attr.Seconds(300),
			MonitorTimeout: attr.Seconds(60), CleanTimeout: attr.Seconds(60), OnlineWaitLimit: proto.Uint32(2),
			RestartLimit: proto.Uint32(2),
		},
	},
	Check: checkApplication,
	Run:   host.MayRunInside(runApplication),
	Drill: drillApplication,
}

func checkApplication(a map[string]string) []error {
	var errs []error
	if a["MonitorProgram"] == "" && a["PidFiles"] == "" && a["MonitorProcesses"] == "" {
		errs = append(errs, errors.New("one of MonitorProgram, PidFiles and MonitorProcesses is needed to tell "+
			"whether it runs"))
	}
	if _, err := attr.Variables(a["Environment"]); err != nil {
		errs = append(errs, attr.FaultOf("Environment", "%w", err))
	}
	if _, err := pidFiles(a["PidFiles"]); err != nil {
		errs = append(errs, attr.FaultOf("PidFiles", "%w", err))
	}
	if _, err := commandLines(a["MonitorProcesses"]); err != nil {
		errs = append(errs, attr.FaultOf("MonitorProcesses", "%w", err))
	}
	return errs
}

func pidFiles(s string) ([]string, error) {
	files, err := shellwords.Split(s)
	for _, f := range files {
		if !strings.HasPrefix(f, "/") {
			return nil, fmt.Errorf("%q is not an absolute path", f)
		}
	}
	return files, err
}

func commandLines(s string) ([][]string, error) {
	var out [][]string
	for _, part := range strings.FieldsFunc(s, func(r rune) bool { return r == ';' || r == '\n' }) {
		argv, err := shellwords.Split(part)
		if err != nil {
			return nil, err
		}
		if len(argv) > 0 {
			out = append(out, argv)
		}
	}
	return out, nil
}

// application is a resource of type Application.
type application struct {
	host.Place
	a        map[string]string
	env      []string
	files    []string
	commands [][]string
}

func runApplication(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	app := application{Place: h.PlaceOf(c), a: c.Attributes}
	var err1, err2, err3 error
	app.env, err1 = attr.Variables(c.Attributes["Environment"])
	app.files, err2 = pidFiles(c.Attributes["PidFiles"])
	app.commands, err3 = commandLines(c.Attributes["MonitorProcesses"])
	err := errors.Join(err1, err2, err3)
	if err != nil {
		return host.Failed(err)
	}
	switch c.Entry {
	case agent.Monitor:
		return app.monitor(ctx, c.Watch)
	case agent.Online:
		err = app.online(ctx)
	case agent.Offline:
		killed, err := app.offline(ctx)
		return host.StoppedWithin("StopWait", attr.ParseDuration(app.a["StopWait"]), killed, err)
	case agent.Clean:
		err = app.clean(ctx, c.CleanReason)
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

// launch prepares a program of the application; nil if it has none of that kind.
func (a application) launch(attribute string, args ...string) (*host.Launch, error) {
	if a.a[attribute] == "" {
		return nil, nil
	}
	argv, err := attr.SplitCommand(a.a[attribute])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", attribute, err)
	}
	return &host.Launch{Argv: append(argv, args...), Dir: a.a["WorkDir"], User: a.a["User"], Env: a.env}, nil
}

func (a application) online(ctx context.Context) error {
	l, err := a.launch("StartProgram")
	if err != nil {
		return err
	}
	if r := a.monitor(ctx, false); r.State == v1.ResourceState_RESOURCE_STATE_ONLINE {
		return nil
	}
	l.Service = true
	if err := a.Save(host.Record{Starting: true}); err != nil {
		return err
	}
	o, err := a.Run(ctx, *l)
	switch {
	case err != nil:
	case o.Status != 0:
		err = o.Failure(*l)
	default:
		members, merr := a.Members()
		if merr != nil {
			return merr
		}
		r := host.Record{Forked: true}
		if len(members) > 0 {
			r.Session = members[0].Session
		}
		return a.Save(r)
	}
	return errors.Join(err, a.ForgetRecord())
}

func (a application) monitor(ctx context.Context, watch bool) agent.Result {
	var procs []host.Process
	for _, f := range a.files {
		p, why, ok := a.FromPidFile(f)
		if !ok {
			return a.offlineBecause(why)
		}
		procs = append(procs, p)
	}
	if len(a.commands) > 0 {
		more, missing, err := a.running()
		switch {
		case err != nil:
			return host.Failed(err)
		case missing != "":
			return a.offlineBecause("no process " + missing)
		}
		procs = append(procs, more...)
	}
	warning, err := guardLogins(a.Place, procs)
	if err != nil {
		return host.Failed(err)
	}
	r := a.askProgram(ctx, watch, procs)
	r.Warning = warning
	return r
}

// askProgram gives MonitorProgram the last word on an application whose processes run.
func (a application) askProgram(ctx context.Context, watch bool, procs []host.Process) agent.Result {
	l, err := a.launch("MonitorProgram")
	if err != nil {
		return host.Failed(err)
	}
	if l == nil {
		return host.Found(true, a.Watch(watch, procs), "")
	}
	if len(procs) == 0 {
		// The end of what it stands on is a good moment to ask the program, though not the only one.
		members, err := a.Members()
		if err != nil {
			return host.Failed(err)
		}
		procs = host.Roots(members)
	}
	o, err := a.Run(ctx, *l)
	if err != nil {
		return host.Failed(err)
	}
	switch {
	case o.Status == 1 || o.Status == 100:
		why := o.Output
		if why == "" {
			why = fmt.Sprintf("%s %s", l.Argv[0], o.How)
		}
		return a.offlineBecause(why)
	case o.Status == 0 || o.Status > 100 && o.Status <= 110:
		r := host.Found(true, false, "")
		r.WatchedPartly = a.Watch(watch, procs)
		if o.Status > 100 {
			r.Confidence = (o.Status - 100) * 10
		}
		return r
	}
	return agent.Result{State: v1.ResourceState_RESOURCE_STATE_UNKNOWN, Message: o.Failure(*l).Error()}
}

func (a application) offlineBecause(why string) agent.Result {
	a.Watch(false, nil)
	return host.Found(false, false, why)
}

// running finds a process for each of MonitorProcesses; missing is the first that has none.
func (a application) running() (procs []host.Process, missing string, err error) {
	candidates, err := a.Members()
	if err != nil {
		return nil, "", err
	}
	byAge := func(a, b host.ProcStat) int {
		return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.Pid, b.Pid))
	}
	// The oldest counts: a child looks the same until it becomes another program.
	slices.SortFunc(candidates, byAge)
	for _, argv := range a.commands {
		is := func(st host.ProcStat) bool { return host.IsCommand(st.Pid, argv) }
		i := slices.IndexFunc(candidates, is)
		if i < 0 && a.Inside == "" {
			// A start program may have had it started by somebody else, a service manager say.
			if err := host.EachProcess(func(st host.ProcStat) {
				if is(st) && host.IsStranger(st.Pid) {
					candidates = append(candidates, st)
				}
			}); err != nil {
				return nil, "", err
			}
			i = slices.IndexFunc(candidates, is)
		}
		if i < 0 {
			return nil, strings.Join(argv, " "), nil
		}
		procs = append(procs, candidates[i].Process)
	}
	return procs, "", nil
}

// known are the processes that pid files name.
func (a application) known() []host.Process {
	var procs []host.Process
	for _, f := range a.files {
		if p, _, ok := a.FromPidFile(f); ok {
			procs = append(procs, p)
		}
	}
	return procs
}

func (a application) offline(ctx context.Context) (killed bool, err error) {
	l, err := a.launch("StopProgram")
	if err != nil {
		return false, err
	}
	if l == nil {
		return a.Stop(ctx, unix.SIGTERM, a.known(), attr.ParseDuration(a.a["StopWait"]))
	}
	o, err := a.RunCall(ctx, "stop", *l)
	if err != nil {
		return false, err
	}
	if o.Status != 0 {
		return false, o.Failure(*l)
	}
	// It may only have asked. Offline means that nothing runs any more, whatever a pid file says.
	patient, cancel := context.WithTimeout(ctx, attr.ParseDuration(a.a["StopWait"]))
	defer cancel()
	left, err := a.Processes()
	if err != nil {
		return false, err
	}
	for _, m := range left {
		if killed = m.WaitGone(patient) != nil || killed; killed && ctx.Err() != nil {
			return false, ctx.Err()
		}
	}
	return killed, a.End(ctx, nil)
}

func (a application) clean(ctx context.Context, reason agent.CleanReason) error {
	procs := a.known()
	l, err := a.launch("CleanProgram", fmt.Sprint(uint8(reason)))
	if err != nil {
		return err
	}
	if l != nil {
		// Half of the time is left for the kill, which does not depend on the program.
		part := ctx
		if end, ok := ctx.Deadline(); ok {
			var cancel context.CancelFunc
			part, cancel = context.WithTimeout(ctx, time.Until(end)/2)
			defer cancel()
		}
		o, err := a.RunCall(part, "clean", *l)
		switch {
		case err == nil && o.Status != 0:
			err = o.Failure(*l)
		case err != nil && part.Err() != nil && ctx.Err() == nil:
			err = fmt.Errorf("%s did not end within half of the time for clean", l.Argv[0])
		}
		if err != nil {
			return errors.Join(err, a.End(ctx, procs))
		}
	}
	return a.End(ctx, procs)
}

func drillApplication(_ context.Context, a map[string]string, d *host.Findings) {
	for _, what := range []string{"StartProgram", "StopProgram", "MonitorProgram", "CleanProgram"} {
		d.Program(what, a[what], a)
	}
	d.User(a["User"])
	d.Directory("WorkDir", a["WorkDir"])
	d.ReachableBy(a["User"])
}
