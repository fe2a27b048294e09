package process

import (
	"context"
	"path/filepath"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var processKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "Process", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "One daemon: a program that stays in the foreground, or one that forks into the background. Its " +
			"end is noticed at once.",
		Attributes: []*v1.Attribute{
			{Name: "PathName", Kind: attr.Path, Required: true, Description: "Absolute path of the program."},
			{Name: "Arguments", Kind: attr.Text,
				Description: "Its arguments, split into words as a shell does; no shell is run."},
			{Name: "PidFile", Kind: attr.Path,
				Description: "File into which a daemon that forks writes its process number. It may come late: " +
					"as long as its processes live, the daemon has onlineTimeout for it. " +
					"Without it the daemon is found by its control group."},
			{Name: "User", Kind: attr.Text,
				Description: "User to run it as; the user of the cluster's daemons if not given."},
			{Name: "WorkDir", Kind: attr.Path, Default: "/", Description: "Directory to run it in."},
			{Name: "Environment", Kind: attr.Text,
				Description: "Variables, NAME=value, separated by blanks. Nothing else is inherited."},
			{Name: "StopSignal", Kind: attr.Text, Default: "TERM",
				Description: "Signal that asks it to end. PostgreSQL waits for its clients after TERM, and does not " +
					"after INT."},
			{Name: "StopWait", Kind: attr.Duration, Default: "30s",
				Description: "Time between that request and the kill."},
			host.InsideAttribute,
		},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(60),
			OnlineTimeout: attr.Seconds(60), OfflineTimeout: attr.Seconds(120),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(30), OnlineWaitLimit: proto.Uint32(0),
			RestartLimit: proto.Uint32(2),
		},
	},
	Check: checkProcess,
	Run:   host.MayRunInside(runProcess),
	Drill: drillProcess,
}

func checkProcess(a map[string]string) []error {
	var errs []error
	if _, err := shellwords.Split(a["Arguments"]); err != nil {
		errs = append(errs, attr.FaultOf("Arguments", "%w", err))
	}
	if _, err := attr.Variables(a["Environment"]); err != nil {
		errs = append(errs, attr.FaultOf("Environment", "%w", err))
	}
	if name := a["StopSignal"]; name != "" && unix.SignalNum("SIG"+name) == 0 {
		errs = append(errs, attr.FaultOf("StopSignal", "%q is not a signal such as TERM, INT, QUIT …", name))
	}
	return errs
}

func runProcess(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	args, err := shellwords.Split(c.Attributes["Arguments"])
	if err != nil {
		return host.Failed(err)
	}
	env, err := attr.Variables(c.Attributes["Environment"])
	if err != nil {
		return host.Failed(err)
	}
	d := host.Daemon{
		Place: h.PlaceOf(c), Attributes: c.Attributes, Env: env,
		Argv:     append([]string{c.Attributes["PathName"]}, args...),
		StopWait: attr.ParseDuration(c.Attributes["StopWait"]),
	}
	switch c.Entry {
	case agent.Monitor:
		return d.Monitor(c.Watch)
	case agent.Online:
		err = d.Online(ctx)
	case agent.Offline:
		return d.Offline(ctx)
	case agent.Clean:
		err = d.Clean(ctx)
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

func drillProcess(_ context.Context, a map[string]string, d *host.Findings) {
	args, _ := shellwords.Split(a["Arguments"]) // the cluster has checked the attributes
	d.Runs("PathName", host.InvocationOf(append([]string{a["PathName"]}, args...), a))
	d.User(a["User"])
	d.Directory("WorkDir", a["WorkDir"])
	d.ReachableBy(a["User"])
	if p := a["PidFile"]; p != "" {
		d.Directory("PidFile", filepath.Dir(p))
	}
}
