package systemd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/godbus/dbus/v5"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var systemdUnitKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "SystemdUnit", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "A unit of systemd, which the cluster starts and stops over the system bus. A change of its " +
			"state is noticed at once.",
		Attributes: []*v1.Attribute{
			{Name: "Unit", Kind: attr.Text, Required: true,
				Description: "Name of the unit: nginx.service, getty@tty3.service. The default suffix is .service."},
		},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(30), OfflineMonitorInterval: attr.Seconds(60),
			OnlineTimeout: attr.Seconds(120), OfflineTimeout: attr.Seconds(120),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(60), OnlineWaitLimit: proto.Uint32(0),
		},
	},
	Notes: "It is online while systemd calls it active or reloading. While systemd starts or stops it, or has a job " +
		"for it, nothing is concluded. " +
		"The agent refuses to start some units. An enabled unit would start at boot: run systemctl disable " +
		"UNIT. With Restart= other than no, systemd would restart it after the node's lease has ended: set " +
		"Restart=no in a drop-in, and the cluster restarts it within RestartLimit. A socket, path or timer unit " +
		"could activate it, if that is enabled, is active or would outlive it: disable that, or make it a resource " +
		"of the same group. Each node's monitor reports such a unit with the event resource.unguarded. A unit with " +
		"Type=oneshot is never active without RemainAfterExit=yes. " +
		"With RefuseManualStart= or RefuseManualStop=, systemd would refuse the cluster's orders. " +
		"With StopWhenUnneeded=, it would stop the unit at once. " +
		"A target would be active although all that it wants is masked or missing. " +
		"A target or oneshot service includes the services that it starts and that have PartOf= or BindsTo= on it: " +
		"the cluster monitors, stops and fences them with it, and refuses one that is enabled or has Restart=. " +
		"It does not guard other units that the unit starts: make them resources of the group. " +
		"A stop also kills what the unit leaves in its control group, as with KillMode=process. " +
		"Do not use PAMName= or su: they move processes to a login session. The monitor warns of the sessions that " +
		"it finds, and a stop and guard kill them too. It can miss a su that ends at once, or between two monitors. " +
		"It also warns if a boot or an enabled unit would start this one, " +
		"and if a command hands the work to docker, systemd-run, or " +
		"podman without --cgroups=split. " +
		"The cluster orders the unit before its own by a drop-in under /run, " +
		"so that a shutdown leaves its stop to the cluster. " +
		"A resource type with an agent systemd does the same, with an attribute Unit of its own.",
	Check: func(a map[string]string) []error {
		if err := checkUnit(unitName(a["Unit"])); err != nil {
			return []error{attr.FaultOf("Unit", "%w", err)}
		}
		return nil
	},
	Run:   runSystemdUnit,
	Drill: drillSystemdUnit,
}

// unitKinds are the endings of units that can be started and stopped.
var unitKinds = map[string]string{
	".service": "Service", ".socket": "Socket", ".target": "Target", ".timer": "Timer", ".mount": "Mount",
	".automount": "Automount", ".path": "Path", ".swap": "Swap",
}

func unitName(s string) string {
	if s != "" && unitKinds[filepath.Ext(s)] == "" {
		return s + ".service"
	}
	return s
}

func checkUnit(s string) error {
	stem := strings.TrimSuffix(s, filepath.Ext(s))
	switch {
	case len(s) > 255 || stem == "" || strings.Trim(s,
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:-_.\\@") != "":
		return fmt.Errorf("%q can't be the name of a unit", s)
	case strings.HasSuffix(stem, "@"):
		return fmt.Errorf("%q is a template: name one of its instances, such as %sa%s", s, stem, filepath.Ext(s))
	case strings.HasPrefix(s, "@"):
		return fmt.Errorf("%q can't be the name of a unit", s)
	}
	return nil
}

// unit is a resource of type SystemdUnit.
type unit struct {
	h    *host.Host
	key  host.Key
	name string
}

func runSystemdUnit(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	u := unit{h: h, key: host.KeyOf(c), name: unitName(c.Attributes["Unit"])}
	if err := checkUnit(u.name); err != nil {
		return host.Failed(err)
	}
	buses.Of(h).manages(u.key, u.name)
	var err error
	switch c.Entry {
	case agent.Monitor:
		r := u.monitor(ctx, c.Watch)
		if r.State == v1.ResourceState_RESOURCE_STATE_ONLINE {
			r.Warning = u.judgeLogins(ctx)
		}
		r.Log = "journalctl -u " + u.name
		return r
	case agent.Online:
		err = u.online(ctx)
	case agent.Offline:
		if err = u.endWhole(ctx, unit.offline); err == nil {
			return agent.Result{KilledAfter: u.killedAfter(ctx)}
		}
	case agent.Clean:
		err = u.endWhole(ctx, unit.clean)
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

// unitState is what systemd says of a unit.
type unitState struct {
	unit map[string]dbus.Variant
	own  map[string]dbus.Variant // of its kind; only if it was asked for
}

func word(m map[string]dbus.Variant, name string) string {
	s, _ := m[name].Value().(string)
	return s
}

func (s unitState) active() string { return word(s.unit, "ActiveState") }

func (u unit) load(ctx context.Context) (path dbus.ObjectPath, err error) {
	return path, u.wrong(buses.Of(u.h).manager(ctx, "LoadUnit", u.name).Store(&path))
}

// look asks systemd, also for what is particular to the kind of unit if all is set or it has failed.
func (u unit) look(ctx context.Context, path dbus.ObjectPath, all bool) (s unitState, err error) {
	if s.unit, err = buses.Of(u.h).properties(ctx, path, systemdUnit); err == nil && (all || s.active() == "failed") {
		s.own, err = buses.Of(u.h).properties(ctx, path, systemdName+"."+unitKinds[filepath.Ext(u.name)])
	}
	return s, u.wrong(err)
}

func (u unit) lookUp(ctx context.Context) (unitState, error) {
	path, err := u.load(ctx)
	if err != nil {
		return unitState{}, err
	}
	return u.look(ctx, path, true)
}

func (u unit) wrong(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("systemd, about %s: %w", u.name, err)
}

func (u unit) monitor(ctx context.Context, watch bool) agent.Result {
	path, err := u.load(ctx)
	if err != nil {
		return host.Failed(err)
	}
	watched := false
	if watch {
		watched = buses.Of(u.h).watch(u.key, path) // before it is asked, so that nothing is missed
	} else {
		buses.Of(u.h).forget(u.key)
	}
	s, err := u.look(ctx, path, false)
	if err != nil {
		return host.Failed(err)
	}
	r := u.judge(ctx, s, watched)
	r.Unguarded, _ = u.unguarded(ctx, s, false) // the unit's own state is known all the same
	if r.Unguarded == "" {
		r.Unguarded = u.escapes(ctx, s)
	}
	if err := u.outliveCluster(ctx, s); err != nil && r.Unguarded == "" {
		r.Unguarded = fmt.Sprintf("at a shutdown, systemd may stop %s before the cluster does: %v", u.name, err)
	}
	if len(s.related("ConsistsOf", "BoundBy")) > 0 {
		return u.judgeMembers(ctx, r)
	}
	return r
}

// judge says what the state of a unit means.
func (u unit) judge(ctx context.Context, s unitState, watched bool) agent.Result {
	now := s.active() + " (" + word(s.unit, "SubState") + ")"
	unsettled := agent.Result{State: v1.ResourceState_RESOURCE_STATE_UNKNOWN,
		Message: fmt.Sprintf("%s is %s", u.name, now), Watched: watched}
	switch s.active() {
	case "active", "reloading", "refreshing":
		message := ""
		if word(s.unit, "UnitFileState") == "enabled" {
			message = u.enabled()
		}
		return host.Found(true, watched, message)
	case "inactive":
		if job := u.jobType(ctx, s); job != "" {
			unsettled.Message += ", and systemd is about to " + job + " it"
			return unsettled
		}
		if load := word(s.unit, "LoadState"); load != "loaded" {
			return host.Found(false, watched, fmt.Sprintf("%s is %s", u.name, load))
		}
		return host.Found(false, watched, fmt.Sprintf("%s is inactive", u.name))
	case "failed":
		return host.Found(false, watched, u.failure(s))
	case "activating":
		if word(s.unit, "SubState") == "auto-restart" {
			return host.Found(false, watched, fmt.Sprintf("%s has ended, and systemd is about to restart it", u.name))
		}
	}
	return unsettled
}

// jobType of what systemd is about to do with the unit; empty: nothing that would make it active.
func (u unit) jobType(ctx context.Context, s unitState) string {
	pair, _ := s.unit["Job"].Value().([]any)
	if len(pair) != 2 {
		return ""
	}
	number, _ := pair[0].(uint32)
	path, _ := pair[1].(dbus.ObjectPath)
	if number == 0 || !path.IsValid() {
		return ""
	}
	job, err := buses.Of(u.h).properties(ctx, path, systemdName+".Job")
	if err != nil {
		return "" // it is over
	}
	switch t := word(job, "JobType"); t {
	case "start", "restart", "try-restart", "reload-or-start":
		return t
	}
	return ""
}

func (u unit) enabled() string {
	return fmt.Sprintf("%s is enabled, so that systemd starts it at boot, whatever the cluster wants: systemctl "+
		"disable %s", u.name, u.name)
}

// failure says what systemd knows of the end of a unit.
func (u unit) failure(s unitState) string {
	why := fmt.Sprintf("%s has failed", u.name)
	if r := word(s.own, "Result"); r != "" && r != "success" {
		why += ": " + r
	}
	code, _ := s.own["ExecMainCode"].Value().(int32)
	status, _ := s.own["ExecMainStatus"].Value().(int32)
	switch code {
	case 1: // CLD_EXITED
		why += fmt.Sprintf(" (its main process exited with status %d)", status)
	case 2, 3: // CLD_KILLED, CLD_DUMPED
		why += fmt.Sprintf(" (its main process was killed by signal %d)", status)
	}
	return why
}

func (u unit) online(ctx context.Context) error {
	s, err := u.lookUp(ctx)
	if err != nil {
		return err
	}
	if s.runs() {
		return nil
	}
	if err := u.fit(ctx, s); err != nil {
		return err
	}
	if u.h.Cgroup != "" {
		defer u.watchLogins(ctx)()
	}
	// A unit that has failed too often would be refused; how often is the cluster's business.
	if err := buses.Of(u.h).manager(ctx, "ResetFailedUnit", u.name).Err; err != nil && !isBusError(err, "NoSuchUnit") {
		return u.wrong(err)
	}
	result, err := buses.Of(u.h).job(ctx, "StartUnit", u.name)
	if err != nil {
		return u.wrong(err)
	}
	if result == "done" {
		return u.awaitMembers(ctx)
	}
	if s, lerr := u.lookUp(ctx); lerr == nil && s.active() == "failed" {
		return errors.New(u.failure(s))
	}
	if result == "dependency" {
		if why := u.failedRequirements(ctx); why != "" {
			return fmt.Errorf("systemd did not start %s, since %s", u.name, why)
		}
	}
	return fmt.Errorf("systemd did not start %s: %s", u.name, result)
}

// notLoaded says what a LoadState other than "loaded" means.
func (u unit) notLoaded(load string) error {
	switch load {
	case "not-found":
		return fmt.Errorf("there is no unit %s on this node", u.name)
	case "masked":
		return fmt.Errorf("%s is masked: systemctl unmask %s", u.name, u.name)
	}
	return fmt.Errorf("systemd could not load %s: %s", u.name, load)
}

// fit says why a unit can't be left to the cluster.
func (u unit) fit(ctx context.Context, s unitState) error {
	if load := word(s.unit, "LoadState"); load != "loaded" {
		return u.notLoaded(load)
	}
	if why, err := u.unguarded(ctx, s, true); err != nil {
		return err
	} else if why != "" {
		return errors.New(why)
	}
	for _, setting := range []string{"RefuseManualStart", "RefuseManualStop"} {
		if refuses, _ := s.unit[setting].Value().(bool); refuses {
			return fmt.Errorf("%s has %s=yes, so systemd would refuse the cluster's order: set %[2]s=no in a drop-in",
				u.name, setting)
		}
	}
	if err := u.startsSomething(ctx, s); err != nil {
		return err
	}
	stays, _ := s.own["RemainAfterExit"].Value().(bool)
	unneededStops, _ := s.unit["StopWhenUnneeded"].Value().(bool)
	restart := word(s.own, "Restart")
	switch {
	case unneededStops && len(s.related("WantedBy", "RequiredBy", "RequisiteOf", "BoundBy", "UpheldBy")) == 0:
		return fmt.Errorf("%s has StopWhenUnneeded=yes, so systemd would stop it at once: set it to no in a drop-in",
			u.name)
	case word(s.own, "Type") == "oneshot" && !stays:
		return fmt.Errorf("%s is oneshot and does not remain after exit, so it is never active: set "+
			"RemainAfterExit=yes", u.name)
	case restart != "" && restart != "no":
		return errors.New(u.restarts(restart))
	}
	return u.membersFit(ctx)
}

func (u unit) restarts(setting string) string {
	return fmt.Sprintf("%s has Restart=%s, so that systemd would restart it even where the cluster has ended it: "+
		"set Restart=no in a drop-in; the cluster restarts it within RestartLimit", u.name, setting)
}

// related are the units that some properties of a unit name.
func (s unitState) related(properties ...string) (units []string) {
	for _, p := range properties {
		names, _ := s.unit[p].Value().([]string)
		units = append(units, names...)
	}
	return units
}

// unguarded says how systemd could start the unit on a standby, now or, if it is about to start, afterwards.
func (u unit) unguarded(ctx context.Context, s unitState, starting bool) (string, error) {
	if word(s.unit, "UnitFileState") == "enabled" {
		return u.enabled(), nil
	}
	for _, name := range s.related("TriggeredBy") {
		if buses.Of(u.h).inGroup(u.key.Group, name) {
			continue
		}
		by, err := unit{h: u.h, name: name}.lookUp(ctx)
		if err != nil {
			return "", err
		}
		outlives := slices.Contains(s.related("Requires", "Wants", "BindsTo"), name) &&
			!slices.Contains(s.related("ConsistsOf", "BoundBy"), name) && word(by.unit, "LoadState") == "loaded"
		can := fmt.Sprintf("%s can start %s where the cluster does not want it", name, u.name)
		switch {
		case word(by.unit, "UnitFileState") == "enabled", by.active() == "active" && s.active() != "active":
			return fmt.Sprintf("%s: systemctl disable --now %s", can, name), nil
		case starting && outlives:
			return fmt.Sprintf("%s, since it starts with it and stays: add it to group %s as a SystemdUnit",
				can, u.key.Group), nil
		}
	}
	return "", nil
}

// killedAfter names the limit after which systemd killed the unit that it was to stop; empty: it did not.
func (u unit) killedAfter(ctx context.Context) string {
	if s, err := u.lookUp(ctx); err != nil || word(s.own, "Result") != "timeout" {
		return ""
	}
	return "TimeoutStopSec of " + u.name
}

func (u unit) offline(ctx context.Context) error {
	result, err := buses.Of(u.h).job(ctx, "StopUnit", u.name)
	switch {
	case isBusError(err, "NoSuchUnit"):
		return nil
	case err != nil:
		return u.wrong(err)
	case result != "done":
		return fmt.Errorf("systemd did not stop %s: %s", u.name, result)
	}
	return nil
}

// clean kills all of it, and then has systemd tidy up.
func (u unit) clean(ctx context.Context) error {
	const sigkill = int32(9)
	if err := buses.Of(u.h).manager(ctx, "KillUnit", u.name, "all", sigkill).Err; err != nil &&
		!isBusError(err, "NoSuchUnit") {
		// Nothing to kill is said in different words by different versions; what matters is whether it stops.
		u.h.Log.Debug("a unit was not killed", "unit", u.name, "error", err)
	}
	if err := u.offline(ctx); err != nil {
		return err
	}
	if err := buses.Of(u.h).manager(ctx, "ResetFailedUnit", u.name).Err; err != nil && !isBusError(err, "NoSuchUnit") {
		return u.wrong(err)
	}
	return nil
}

// cgroup returns the directory of the control group that the unit has while it is active; empty for kinds that have
// none.
func (u unit) cgroup(ctx context.Context) (string, error) {
	if ext := filepath.Ext(u.name); ext != ".service" && ext != ".socket" && ext != ".mount" && ext != ".swap" {
		return "", nil
	}
	s, err := u.lookUp(ctx)
	if err != nil {
		return "", err
	}
	where := word(s.own, "ControlGroup")
	if where == "" {
		slice := word(s.own, "Slice")
		if slice == "" {
			slice = "system.slice"
		}
		where = filepath.Join(sliceDir(slice), u.name)
	}
	return host.CgroupDir(where)
}

// sliceDir is where a slice is in the tree: a-b.slice is /a.slice/a-b.slice, and -.slice the root.
func sliceDir(slice string) string {
	stem := strings.TrimSuffix(slice, ".slice")
	if stem == "-" || stem == "" {
		return "/"
	}
	dir, parts := "/", strings.Split(stem, "-")
	for i := range parts {
		dir = filepath.Join(dir, strings.Join(parts[:i+1], "-")+".slice")
	}
	return dir
}
