package pacemaker

import (
	"cmp"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

const checkLevel = "OCF_CHECK_LEVEL"

// operations of a resource and its template, with all their settings. Disabled ones are left out.
func (im *importer) operations(r *resource) (all []values) {
	for _, e := range im.operationElements(r) {
		op := im.operation(r, e)
		if v := cmp.Or(op["enabled"], im.opDefaults["enabled"]); im.truth(v, true) {
			all = append(all, op)
		} else if op["name"].text == "monitor" {
			im.report(r, v, "monitor enabled="+v.text, monitorWasOff)
		}
	}
	return all
}

// operationElements are the resource's own, and those of its template that have another name or role.
func (im *importer) operationElements(r *resource) (all []*element) {
	key := func(e *element) string {
		role := e.attrs["role"]
		if unpromoted(role) || strings.EqualFold(role, "Started") {
			role = ""
		}
		return e.attrs["name"] + " " + role
	}
	for _, source := range r.sources {
		own := slices.Clone(all)
		for _, list := range source.all("operations") {
			for _, e := range im.resolve(list).all("op") {
				if !slices.ContainsFunc(own, func(other *element) bool { return key(other) == key(e) }) {
					all = append(all, e)
				}
			}
		}
	}
	return all
}

func (im *importer) operation(r *resource, e *element) values {
	op := im.values(r.object(), "", e.all("instance_attributes", "meta_attributes"))
	for name := range e.attrs {
		op[name] = e.value(name)
	}
	return op
}

// reportOperation tells what limits do not say of one.
func (im *importer) reportOperation(r *resource, op values) {
	name := op["name"]
	im.settings(r.object(), op, operationTopics, lostOperationSetting)
	usual := listed("start stop promote demote migrate_to migrate_from notify reload reload-agent validate-all "+
		"meta-data methods status", name.text)
	if name.text != "monitor" && (!usual || im.duration(op["interval"]) > 0 && !listed("start stop", name.text)) {
		im.report(r, name, name.text, lostOperation)
	}
}

// limits turns operations and meta attributes into those of the resource.
func (im *importer) limits(r *resource, t *v1.ResourceType) {
	out, l := r.out, &v1.Limits{}
	out.Limits = l
	im.restarts(r, t)
	timeouts := map[string]time.Duration{}
	var interval, deep time.Duration
	operations := im.operations(r)
	for _, op := range operations {
		name, every := op["name"].text, im.duration(op["interval"])
		timeouts[name] = max(timeouts[name], im.duration(op["timeout"]))
		im.reportOperation(r, op)
		im.onFail(r, op, operations)
		switch level := op[checkLevel]; {
		case name != "monitor" || every == 0:
		case strings.EqualFold(op["role"].text, "Stopped"):
			l.OfflineMonitorInterval = span(every)
		case level.text != "" && level.text != "0" && !t.Bundled:
			deep = every
			declare(t, checkLevel).Words = nil
			if out.Attributes == nil {
				out.Attributes = map[string]string{}
			}
			out.Attributes[checkLevel] = level.text
		default:
			if interval = min(cmp.Or(interval, every), every); cmp.Or(level.text, "0") != "0" {
				im.report(r, level, checkLevel+"="+level.text, deepCheck)
			}
		}
	}
	if out.ManageFaults == v1.ManageFaults_MANAGE_FAULTS_NONE {
		l.RestartLimit = nil
	}
	if l.MonitorInterval = span(cmp.Or(interval, deep)); deep > 0 {
		l.LevelTwoMonitorFreq = new(uint32(min(max(deep/cmp.Or(interval, deep), 1), 1000)))
	}
	if l.MonitorInterval == nil && r.name == "primitive" {
		im.report(r, value{}, "", noMonitor)
	}
	usual := im.duration(im.opDefaults["timeout"])
	l.OnlineTimeout, l.OfflineTimeout = span(cmp.Or(timeouts["start"], usual)), span(cmp.Or(timeouts["stop"], usual))
	if r.allPromoted {
		l.OnlineTimeout, l.OfflineTimeout = promotedTimeouts(timeouts, usual)
	}
	if t.Name == "PostgreSQL" && l.OnlineTimeout.AsDuration() < t.GetLimits().GetOnlineTimeout().AsDuration() {
		l.OnlineTimeout = nil // its start may also rewind or copy the database
	}
	l.MonitorTimeout = span(cmp.Or(timeouts["monitor"], usual))
	l.MigrateTimeout = span(max(timeouts["migrate_to"], timeouts["migrate_from"]))
	if stop := l.OfflineTimeout.AsDuration(); stop > 0 && !t.Bundled { // clean may call stop twice
		l.CleanTimeout = span(min(2*stop+10*time.Second, longestTime))
	}
	im.stopWait(r, t, max(cmp.Or(timeouts["stop"], usual), timeouts["demote"]))
	if leader := r.leader; leader != nil && t.Promotable {
		leader.out.Limits = &v1.Limits{OnlineTimeout: span(cmp.Or(timeouts["promote"], im.longer(usual))),
			OfflineTimeout: span(cmp.Or(timeouts["demote"], im.longer(usual)))}
		if t.Bundled && out.Attributes["StopWait"] != "" { // a demotion stops the server
			leader.out.Limits.OfflineTimeout = l.OfflineTimeout
		}
		foreign.TrimLimits(leader.out, im.Bundled["Leader"])
	}
	foreign.TrimLimits(out, t)
	if v := im.meta(r, "is-managed"); !im.truth(v, true) {
		out.MonitorOnly = true
		im.report(r, v, "is-managed="+v.text, unmanaged)
	}
	im.reportRestarts(r, t)
}

// longer is a default timeout if it exceeds that of a Leader, else 0.
func (im *importer) longer(usual time.Duration) time.Duration {
	if usual > im.Bundled["Leader"].GetLimits().GetOfflineTimeout().AsDuration() {
		return usual
	}
	return 0
}

// stopWait keeps a bundled type from killing a service that still had time to stop.
func (im *importer) stopWait(r *resource, t *v1.ResourceType, stop time.Duration) {
	if t.Name != "Application" {
		foreign.WaitForStop(r.out, t, stop)
	} else if stop > foreign.StopWait(t) { // its stop program has all that time
		im.report(r, value{}, "stop timeout="+stop.String(), foreign.KilledLeftovers)
	}
}

// reportRestarts comes last, since on-fail and is-managed may have ruled out all restarts.
func (im *importer) reportRestarts(r *resource, t *v1.ResourceType) {
	switch v := im.meta(r, "migration-threshold"); {
	case r.out.MonitorOnly || r.out.ManageFaults == v1.ManageFaults_MANAGE_FAULTS_NONE:
	case r.isStorage(t) && im.score(v) != 1:
		im.report(r, v, "migration-threshold="+cmp.Or(v.text, "INFINITY"), storageNotRestarted)
	case r.out.GetLimits().GetRestartLimit() > 0 && slices.ContainsFunc(r.users, isStartedAfter):
		im.report(r, v, "", restartsAlone)
	case r.out.GetLimits().GetRestartLimit() == infinity:
		im.report(r, v, "", restartsForEver)
	}
}

func isStartedAfter(l *link) bool { return l.is(ordered) && !l.of.isLeader() }

// isStorage is not restarted in place: what uses it would go on without its files.
func (r *resource) isStorage(t *v1.ResourceType) bool {
	return t.Name == "Mount" || t.SharedData && slices.ContainsFunc(r.users, by(ordered))
}

// restarts follows migration-threshold. Without one, Pacemaker restarts in place for ever.
func (im *importer) restarts(r *resource, t *v1.ResourceType) {
	l, v := r.out.Limits, im.meta(r, "migration-threshold")
	l.ConfInterval = span(im.duration(im.meta(r, "failure-timeout")))
	threshold := im.score(v)
	switch {
	case r.isStorage(t):
	case threshold > 0 && threshold < infinity:
		l.RestartLimit = new(uint32(threshold - 1))
	case t.Name != "IP":
		l.RestartLimit = new(uint32(infinity))
	}
	if !im.truth(im.properties["start-failure-is-fatal"], true) {
		l.OnlineRetryLimit = l.RestartLimit
	}
}

func (im *importer) onFailOf(op values) value { return cmp.Or(op["on-fail"], im.opDefaults["on-fail"]) }

// monitorsAgree says whether an operation watches the running resource, and all others that do have its on-fail.
func (im *importer) monitorsAgree(all []values, op values) bool {
	watches := func(op values) bool {
		return op["name"].text == "monitor" && im.duration(op["interval"]) > 0 &&
			!strings.EqualFold(op["role"].text, "Stopped")
	}
	return watches(op) && !slices.ContainsFunc(all, func(other values) bool {
		return watches(other) && im.onFailOf(other).text != im.onFailOf(op).text
	})
}

// onFail translates that setting of one of a resource's operations.
func (im *importer) onFail(r *resource, op values, all []values) {
	operation, v, agreed := op["name"].text, im.onFailOf(op), im.monitorsAgree(all, op)
	blocks := func(op values) bool { return im.onFailOf(op).text == "block" && im.monitorsAgree(all, op) }
	leftAlone := slices.ContainsFunc(all, blocks) || !im.truth(im.meta(r, "is-managed"), true)
	report := func(t foreign.Topic) {
		if leftAlone {
			t = idleOnFail
		}
		im.report(r, v, operation+" on-fail="+v.text, t)
	}
	switch v.text {
	case "", "restart", "restart-container":
	case "demote":
		report(lostDemotion)
	case "block":
		if agreed {
			r.out.ManageFaults = v1.ManageFaults_MANAGE_FAULTS_NONE
		} else if !leftAlone && operation == "stop" {
			report(killedAfterStop)
		} else if !leftAlone {
			report(lostOnFail)
		}
	case "ignore":
		if agreed {
			r.out.Critical = new(false)
			report(ignoredFailure)
		} else {
			report(lostOnFail)
		}
	case "stop", "fence", "standby":
		if operation == "monitor" {
			r.out.Limits.RestartLimit = new(uint32(0))
		}
		report(otherFailure)
	default:
		im.Errors.Add(v.at, "on-fail cannot be "+v.text, "write restart, stop, block, ignore, standby, demote or fence")
	}
}
