package vcs

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/schema"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// An haObject is a group, resource, system, type or the cluster, with the attributes that VCS would show.
type haObject struct {
	name    string
	systems []string
	global  map[string]string
	// local has the attributes that differ between systems, by name and system.
	local map[string]map[string]string
}

func (o *haObject) GetName() string { return o.name }

func (o *haObject) setOn(system, name, value string) {
	if o.local == nil {
		o.local = map[string]map[string]string{}
	}
	if o.local[name] == nil {
		o.local[name] = map[string]string{}
	}
	o.local[name][system] = value
	delete(o.global, name)
}

func (o *haObject) attributes() []string {
	return slices.Concat(slices.Sorted(maps.Keys(o.global)), slices.Sorted(maps.Keys(o.local)))
}

func (o *haObject) on(system, name string) (string, bool) {
	if value, ok := o.global[name]; ok {
		return value, true
	}
	value, ok := o.local[name][system]
	return value, ok
}

func haGroups(v *tool.View) (all []*haObject) {
	for _, g := range v.GetGroups() {
		cfg := kit.ByName(v.Cfg.GetGroups(), g.GetName())
		o := &haObject{name: g.GetName(), global: haValues(cfg)}
		o.global["Frozen"], o.global["TFrozen"] = haBool(cfg.GetFrozen()), haBool(g.GetFrozen() && !cfg.GetFrozen())
		o.global["Parallel"] = kit.Either(cfg.GetHybrid(), "2", haBool(cfg.GetParallel()))
		o.global["CurrentCount"] = strconv.Itoa(len(g.GetActiveOn()))
		if global := kit.ByName(v.GetGlobalGroups(), g.GetName()); global != nil {
			o.global["Authority"] = haBool(global.GetHolder() == v.GetCluster())
		}
		for _, on := range g.GetNodes() {
			held := func(kind v1.HoldKind) bool { return tool.Hold(g.GetHolds(), kind, on.GetNode()) != nil }
			o.systems = append(o.systems, on.GetNode())
			o.setOn(on.GetNode(), "State", "|"+haGroupState(v, g, on)+"|")
			o.setOn(on.GetNode(), "Probed", haBool(on.GetProbed()))
			o.setOn(on.GetNode(), "AutoDisabled", haBool(held(v1.HoldKind_HOLD_KIND_AUTO_DISABLED)))
			o.setOn(on.GetNode(), "Enabled", haBool(!held(v1.HoldKind_HOLD_KIND_DISABLED)))
		}
		all = append(all, o)
	}
	return all
}

// haGroupState says OFFLINE for what is not probed, as VCS does. What may still run unwatched is UNKNOWN: scripts that
// grep for ONLINE or OFFLINE must find neither.
func haGroupState(v *tool.View, g *v1.GroupInfo, on *v1.GroupOnNodeInfo) string {
	switch s := v.SeeGroup(g, on.GetNode()); {
	case s.Stale:
		return "UNKNOWN"
	case s.Hollow:
		return "OFFLINE"
	}
	state := kit.Either(on.GetOnline() > 0, "PARTIAL", "OFFLINE")
	switch on.GetState() {
	case v1.GroupState_GROUP_STATE_ONLINE:
		state = "ONLINE"
	case v1.GroupState_GROUP_STATE_STARTING:
		state += "|STARTING"
	case v1.GroupState_GROUP_STATE_STOPPING: // never OFFLINE before the end: scripts grep for it
		state = kit.Either(on.GetOnline() == on.GetTotal(), "ONLINE", "PARTIAL") + "|STOPPING"
	}
	return state + kit.Either(on.GetFaulted(), "|FAULTED", "")
}

func haResources(v *tool.View) (all []*haObject) {
	for _, info := range v.Resources {
		r := kit.ByName(kit.ByName(v.Cfg.GetGroups(), info.GetGroup()).GetResources(), info.GetResource().GetName())
		o := &haObject{name: info.GetResource().GetName(), global: haValues(r)}
		maps.Copy(o.global, haValues(r.GetLimits()))
		declared := kit.ByName(v.Cfg.GetTypes(), r.GetType()).GetAttributes()
		for _, a := range declared {
			o.global[a.GetName()] = r.GetAttributes()[a.GetName()]
		}
		o.global["Group"], o.global["Type"] = info.GetGroup(), r.GetType()
		for _, on := range info.GetNodes() {
			node, s := on.GetNode(), on.GetStatus()
			o.systems = append(o.systems, node)
			o.setOn(node, "State", haResourceState(v.See(info, node)))
			o.setOn(node, "IState", haIState(s))
			o.setOn(node, "Probed", haBool(s.GetState() > v1.ResourceState_RESOURCE_STATE_UNKNOWN))
			for _, a := range declared {
				if isLocal(r, a.GetName()) {
					value, own := r.GetNodeAttributes()[node].GetValues()[a.GetName()]
					o.setOn(node, a.GetName(), kit.Either(own, value, r.GetAttributes()[a.GetName()]))
				}
			}
		}
		all = append(all, o)
	}
	return all
}

func isLocal(r *v1.Resource, attribute string) bool {
	for _, own := range r.GetNodeAttributes() {
		if _, ok := own.GetValues()[attribute]; ok {
			return true
		}
	}
	return false
}

func haResourceState(sight tool.Sight) string {
	s := sight.Status
	// What is being cleaned has failed, but FAULTED would say that nothing of it runs.
	cleaned := sight.Online && s.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_CLEAN
	unknown := sight.Stale || cleaned || s.GetMonitorUnsure() || sight.Unsure && !s.GetMonitorTimedOut()
	return kit.Either(sight.Online, "ONLINE", kit.Either(kit.IsFaulted(s), "FAULTED", "OFFLINE")) +
		kit.Either(s.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING, "|RESTARTING", "") +
		kit.Either(unknown, "|STATE UNKNOWN", "") +
		kit.Either(s.GetMonitorTimedOut(), "|MONITOR TIMEDOUT", "") +
		kit.Either(s.GetUnableToOffline(), "|UNABLE TO OFFLINE", "") +
		kit.Either(s.GetAdminWait() != 0, "|ADMIN_WAIT", "")
}

func haIState(s *v1.ResourceStatus) string {
	return cmp.Or(map[v1.ResourceActivity]string{
		v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_ONLINE:  "waiting for children online",
		v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE:          "waiting to go online",
		v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_OFFLINE: "waiting for parent offline",
		v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE:         "waiting to go offline",
		v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING:       "waiting for migration",
	}[s.GetActivity()], "not waiting")
}

func haSystems(v *tool.View) (all []*haObject) {
	for id, n := range v.GetNodes() {
		cfg := kit.ByName(v.Cfg.GetNodes(), n.GetName())
		o := &haObject{name: n.GetName(), global: haValues(cfg)}
		var links []string
		for i, l := range n.GetLinks() {
			links = append(links, l.GetName(), kit.Either(kit.LinkIsUp(n, i), "UP", "DOWN"))
		}
		maps.Copy(o.global, map[string]string{
			"SysName": n.GetName(), "SysState": haSystemState(n), "NodeId": strconv.Itoa(id), "Site": n.GetSite(),
			"Frozen": haBool(cfg.GetFrozen()), "TFrozen": haBool(n.GetFrozen() && !cfg.GetFrozen()),
			"LinkHbStatus": strings.Join(links, "\t"),
		})
		all = append(all, o)
	}
	return all
}

func haSystemState(n *v1.NodeInfo) string {
	if tool.SeeNode(n) == tool.NodeMute {
		return "UNKNOWN"
	}
	return cmp.Or(map[v1.NodePhase]string{
		v1.NodePhase_NODE_PHASE_DOWN: "EXITED", v1.NodePhase_NODE_PHASE_JOINING: "REMOTE_BUILD",
		v1.NodePhase_NODE_PHASE_RUNNING: "RUNNING", v1.NodePhase_NODE_PHASE_LEAVING: "LEAVING",
		v1.NodePhase_NODE_PHASE_FAULTED: "FAULTED",
	}[n.GetPhase()], "UNKNOWN")
}

func haTypes(v *tool.View) (all []*haObject) {
	for _, t := range v.Cfg.GetTypes() {
		t = proto.CloneOf(t)
		schema.SetDefaults(t)
		o := &haObject{name: t.GetName(), global: haValues(t)}
		maps.Copy(o.global, haValues(config.EffectiveLimits(t, &v1.Resource{})))
		o.global["ArgList"] = cmp.Or(o.global["ArgList"], strings.Join(kit.NamesOf(t.GetAttributes()), "\t"))
		all = append(all, o)
	}
	return all
}

func haCluster(v *tool.View) []*haObject {
	o := &haObject{name: v.GetCluster(), global: haValues(v.Cfg.GetCluster())}
	maps.Copy(o.global, map[string]string{
		"ClusterName": v.GetCluster(), "CID": fmt.Sprintf("{%s}", dashedUUID(v.Cfg.GetCluster().GetUuid())),
		"ClusState": kit.Either(v.GetSource().GetQuorum(), "RUNNING", "UNKNOWN"), "ReadOnly": "0",
		"EngineVersion": v.GetSource().GetVersion(),
	})
	return []*haObject{o}
}

func dashedUUID(hex string) string {
	if len(hex) != 32 {
		return hex
	}
	return strings.Join([]string{hex[:8], hex[8:12], hex[12:16], hex[16:20], hex[20:]}, "-")
}
