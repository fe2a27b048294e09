package external

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var packageServiceKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "PackageService", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "A service of a package: a command that stays in the foreground. Its end is its failure, " +
			"whatever its status, and is noticed at once; " +
			"once its restarts are used up the package is not run on this node any more until an administrator " +
			"enables that.",
		Attributes: []*v1.Attribute{
			{Name: "Command", Kind: attr.Command, Required: true,
				Description: "The command (service_cmd), an absolute path with arguments; no shell is run. It must " +
					"not go into the background."},
			{Name: "HaltTimeout", Kind: attr.Duration, Default: "0s",
				Description: "Time between SIGTERM and SIGKILL when it is halted (service_halt_timeout); with 0s the " +
					"kill follows at once."},
			{Name: "ServiceFailFast", Kind: attr.Boolean, Default: "false",
				Description: "The node is reset when the service has failed for good (service_fail_fast_enabled)."},
			{Name: "Environment", Kind: attr.Map,
				Description: "Variables, NAME=value, separated by blanks. HOLDFAST_RESTARTS, the number of restarts " +
					"in place so far, is added."},
			{Name: "User", Kind: attr.Text,
				Description: "User to run it as; the user of the cluster's daemons if not given."},
			host.InsideAttribute,
		},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(60),
			OnlineTimeout: attr.Seconds(60), OfflineTimeout: attr.Seconds(4500),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(30), OnlineWaitLimit: proto.Uint32(0),
			RestartLimit: proto.Uint32(0),
		},
	},
	Notes: "service_restart is the resource's RestartLimit; a service that ends before its first monitor counts " +
		"against OnlineRetryLimit, " +
		"so set both. Restarts are counted within ConfInterval.",
	Run:   host.MayRunInside(runPackageService),
	Drill: drillPackageService,
}

// service is a resource of type PackageService.
type service struct {
	host.Daemon
	failure v1.Verdict
}

func runPackageService(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	argv, err1 := attr.SplitCommand(c.Attributes["Command"])
	env, err2 := attr.Variables(c.Attributes["Environment"])
	if err := errors.Join(err1, err2); err != nil {
		return host.Failed(err)
	}
	s := service{failure: v1.Verdict_VERDICT_NOT_HERE, Daemon: host.Daemon{
		Place: h.PlaceOf(c), Argv: argv, Attributes: c.Attributes,
		Env:      append(slices.Clip(env), fmt.Sprintf("HOLDFAST_RESTARTS=%d", c.Restarts)),
		StopWait: attr.ParseDuration(c.Attributes["HaltTimeout"]),
	}}
	if c.Attributes["ServiceFailFast"] == "true" {
		s.failure = v1.Verdict_VERDICT_RESET
	}
	var err error
	switch c.Entry {
	case agent.Monitor:
		return s.monitor(c.Watch)
	case agent.Online:
		if err = s.online(ctx); err != nil && ctx.Err() == nil {
			return agent.Result{Err: err.Error(), Verdict: v1.Verdict_VERDICT_NOT_HERE}
		}
	case agent.Offline:
		var main []host.Process
		if main, _, err = s.find(); err == nil {
			killed, err := s.Stop(ctx, unix.SIGTERM, main, s.StopWait)
			return host.StoppedWithin("HaltTimeout", s.StopWait, killed, err)
		}
	case agent.Clean:
		err = s.End(ctx, nil)
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

func (s service) online(ctx context.Context) error {
	if main, _, err := s.find(); err != nil || len(main) > 0 {
		return err
	}
	return s.Begin(ctx)
}

func (s service) monitor(watch bool) agent.Result {
	main, ran, err := s.find()
	if err != nil {
		return host.Failed(err)
	}
	if len(main) > 0 {
		return host.Found(true, s.Watch(watch, main), "")
	}
	s.Watch(false, nil)
	left, err := s.Members()
	if err != nil {
		return host.Failed(err)
	}
	r := host.Leftovers(host.Found(false, false, s.Ending(s.Record(), "")), len(left))
	if ran {
		r.Verdict = s.failure
	}
	return r
}

// find returns the process that was started, if it runs; else whether there was one. What it leaves behind is not the
// service.
func (s service) find() (main []host.Process, ran bool, err error) {
	r := s.Record()
	if r.Main.Pid != 0 {
		if r.Main.Alive() {
			return []host.Process{r.Main}, true, nil
		}
		return nil, true, nil
	}
	// The record is lost, or its writer died between the start and the record: then what was started leads the others.
	members, err := s.Members()
	if err != nil {
		return nil, false, err
	}
	for _, p := range host.Roots(members) {
		if host.IsCommand(p.Pid, s.Argv) {
			return []host.Process{p}, true, s.Save(host.Record{Main: p, Session: r.Session})
		}
	}
	return nil, false, nil
}

func drillPackageService(_ context.Context, a map[string]string, d *host.Findings) {
	d.Program("Command", a["Command"], a)
	d.User(a["User"])
	d.ReachableBy(a["User"])
}
