package pacemaker

import (
	"encoding/xml"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// The XML of crm_mon, by Pacemaker's schema api-result. Agents search its lines with patterns, so the attributes keep
// Pacemaker's order.

const (
	crmAPIVersion = "2.25"
	// crmInfinity is INFINITY for those who parse a number.
	crmInfinity = 1_000_000
	// ocfError is the exit status that stands for every fault, since not all agents have one.
	ocfError = 1
)

type (
	CrmResult struct {
		XMLName    xml.Name     `xml:"pacemaker-result"`
		Version    string       `xml:"api-version,attr"`
		Request    string       `xml:"request,attr"`
		Summary    crmTotals    `xml:"summary"`
		Nodes      []crmNode    `xml:"nodes>node"`
		Groups     []crmGroup   `xml:"resources>group"`
		Clones     []crmClone   `xml:"resources>clone"`
		Attributes []*element   `xml:"node_attributes>node"`
		History    []*element   `xml:"node_history>node"`
		Failures   []crmFailure `xml:"failures>failure"`
		Status     struct {
			Code    int    `xml:"code,attr"`
			Message string `xml:"message,attr"`
		} `xml:"status"`
	}
	crmTotals struct {
		Parts []*element `xml:",any"`
	}
	crmNode struct {
		crmName
		Online      bool   `xml:"online,attr"`
		Standby     bool   `xml:"standby,attr"`
		OnFail      bool   `xml:"standby_onfail,attr"`
		Maintenance bool   `xml:"maintenance,attr"`
		Pending     bool   `xml:"pending,attr"`
		Unclean     bool   `xml:"unclean,attr"`
		Shutdown    bool   `xml:"shutdown,attr"`
		Expected    bool   `xml:"expected_up,attr"`
		Leader      bool   `xml:"is_dc,attr"`
		Running     int    `xml:"resources_running,attr"`
		Type        string `xml:"type,attr"`
	}
	crmGroup struct {
		ID        string        `xml:"id,attr"`
		Number    int           `xml:"number_resources,attr"`
		Managed   bool          `xml:"managed,attr"`
		Disabled  bool          `xml:"disabled,attr"`
		Resources []crmResource `xml:"resource"`
	}
	crmClone struct {
		ID         string        `xml:"id,attr"`
		Promotable bool          `xml:"multi_state,attr"`
		Unique     bool          `xml:"unique,attr"`
		Managed    bool          `xml:"managed,attr"`
		Disabled   bool          `xml:"disabled,attr"`
		Failed     bool          `xml:"failed,attr"`
		Ignored    bool          `xml:"failure_ignored,attr"`
		Resources  []crmResource `xml:"resource"`
	}
	crmFailure struct {
		Key    string `xml:"op_key,attr"`
		Node   string `xml:"node,attr"`
		Status string `xml:"exitstatus,attr"`
		Reason string `xml:"exitreason,attr"`
		Code   int    `xml:"exitcode,attr"`
		Call   int    `xml:"call,attr"`
		Result string `xml:"status,attr"`
	}
)

func crmXML(x *tool.Call, v *tool.View) error {
	attributes, err := allAttributes(x, v)
	if err != nil {
		return err
	}
	if calledByAgent() {
		dropDoubts(v)
	}
	m := CrmResult{Version: crmAPIVersion, Request: "crm_mon --output-as=xml"}
	m.Status.Message = "OK" // of the request, not of the cluster
	instances := crmInstances(v)
	m.Summary = crmTotalsOf(v, instances, lastChange(x))
	for _, n := range v.GetNodes() {
		m.Nodes = append(m.Nodes, crmNodeOf(v, n, instances))
		if own := crmAttributesOf(n.GetName(), attributes); len(own.Children) > 0 {
			m.Attributes = append(m.Attributes, own)
		}
		if history := crmHistoryOf(v, n.GetName()); len(history.Children) > 0 {
			m.History = append(m.History, history)
		}
	}
	for _, g := range v.GetGroups() {
		resources := crmInstancesOf(v, g, v.ResourcesOf(g.GetName()))
		if kit.Several(g) {
			m.Clones = append(m.Clones, crmCloneOf(v, g, resources))
			continue
		}
		m.Groups = append(m.Groups, crmGroup{ID: g.GetName(), Number: len(resources), Managed: !tool.Unmanaged(g),
			Disabled: g.GetHeldOffline(), Resources: resources})
	}
	for _, f := range v.GetFailed() {
		m.Failures = append(m.Failures, crmFailure{Key: f.GetResource(), Node: f.GetNode(),
			Status: groupcmd.ResourceState(f.GetStatus()), Reason: f.GetStatus().GetMessage(), Code: ocfError,
			Result: "complete"})
	}
	return printXML(x, m)
}

// lastChange is the time of the last event config.changed, or the year 1970 if the node can't find one. Agents depend
// on crm_mon, so trouble with the log of events must not fail it.
func lastChange(x *tool.Call) time.Time {
	if calledByAgent() { // a monitor has no use for it, and no time to search a long log
		return time.UnixMilli(0)
	}
	request := &v1.ListEventsRequest{Codes: []string{"config.changed"}, Limit: 1}
	found, err := kit.Call(x.Ctx, x.Client, x.Client.Events.List, request)
	if err != nil || len(found.GetEvents()) == 0 {
		return time.UnixMilli(0)
	}
	return time.UnixMilli(found.GetEvents()[0].GetTimeMs())
}

func crmTotalsOf(v *tool.View, instances []crmResource, changed time.Time) crmTotals {
	count := func(which func(crmResource) bool) string {
		others := slices.DeleteFunc(slices.Clone(instances), which)
		return strconv.Itoa(len(instances) - len(others))
	}
	source := v.GetSource()
	leader, properties := source.GetLeader(), clusterProperties(v)
	return crmTotals{[]*element{
		newElement("stack", "type", "holdfast"),
		newElement("current_dc", "present", strconv.FormatBool(leader != ""), "version", source.GetVersion(),
			"name", leader, "id", kit.Either(leader != "", nodeID(v, leader), ""),
			"with_quorum", strconv.FormatBool(source.GetQuorum())),
		newElement("last_update", "time", time.Now().Format(time.ANSIC)),
		newElement("last_change", "time", changed.Format(time.ANSIC), "user", "", "client", "holdfast", "origin", ""),
		newElement("nodes_configured", "number", strconv.Itoa(len(v.GetNodes()))),
		newElement("resources_configured", "number", strconv.Itoa(len(instances)),
			"disabled", count(func(r crmResource) bool { return r.Target != "" }),
			"blocked", count(func(r crmResource) bool { return r.Blocked })),
		newElement("cluster_options", "stonith-enabled", properties["stonith-enabled"],
			"symmetric-cluster", properties["symmetric-cluster"], "no-quorum-policy", properties["no-quorum-policy"],
			maintenanceMode, properties[maintenanceMode], "stop-all-resources", "false",
			"stonith-timeout-ms", "0", "priority-fencing-delay-ms", "0"),
	}}
}

func crmNodeOf(v *tool.View, n *v1.NodeInfo, instances []crmResource) crmNode {
	state := crmNodeState(n)
	node := crmNode{crmName: crmNameOf(v, n.GetName()), Online: isUp(n), Standby: n.GetFrozen(),
		Pending: state == "pending", Unclean: strings.HasPrefix(state, "UNCLEAN"), Leader: n.GetLeader(),
		Shutdown: n.GetPhase() == v1.NodePhase_NODE_PHASE_LEAVING, Type: "member"}
	node.Expected = node.Unclean || n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING
	for _, r := range instances {
		if r.isOn(n.GetName()) {
			node.Running++
		}
	}
	return node
}

func isUp(n *v1.NodeInfo) bool { return tool.SeeNode(n) == tool.NodeUp }

func nodeID(v *tool.View, node string) string { return strconv.Itoa(crmNameOf(v, node).ID) }

func crmCloneOf(v *tool.View, g *v1.GroupInfo, copies []crmResource) crmClone {
	clone := crmClone{ID: g.GetName(), Promotable: crmPromotable(v, g.GetName()) != nil, Managed: !tool.Unmanaged(g),
		Disabled: g.GetHeldOffline(), Resources: copies}
	// Stopped copies name no node, so they share their trouble. If they differed, ha_cluster_exporter would make two
	// values for one series, and fail the whole scrape.
	for _, troubled := range copies {
		clone.Failed = clone.Failed || troubled.Failed
		if troubled.Active || !troubled.troubled() {
			continue
		}
		for i, other := range copies {
			if other.ID == troubled.ID && !other.Active {
				copies[i].Failed, copies[i].Blocked = other.Failed || troubled.Failed, other.Blocked || troubled.Blocked
			}
		}
	}
	return clone
}

// crmAttributesOf lists each name once. One that ends with a reboot hides one that stays.
func crmAttributesOf(node string, all []*v1.NodeAttribute) *element {
	values := attributesOf(all, node, false)
	maps.Copy(values, attributesOf(all, node, true))
	own := newElement("node", "name", node)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		own.add("attribute", "name", name, "value", values[name])
	}
	return own
}

// crmHistoryOf has the counts of failures, also those that are 0 where a resource runs, and no operations.
func crmHistoryOf(v *tool.View, node string) *element {
	history := newElement("node", "name", node)
	for _, info := range v.Resources {
		if s := v.See(info, node); s.Online || failCount(s) > 0 {
			history.add("resource_history", "id", info.GetResource().GetName(), "orphan", "false",
				"migration-threshold", strconv.Itoa(migrationThreshold(v, info)),
				"fail-count", strconv.Itoa(failCount(s)))
		}
	}
	return history
}

// migrationThreshold counts the failure after the last restart, too.
func migrationThreshold(v *tool.View, info *v1.ResourceInfo) int {
	r := configured(v, info)
	limits := config.EffectiveLimits(kit.ByName(v.Cfg.GetTypes(), r.GetType()), r)
	return min(int(limits.GetRestartLimit())+1, crmInfinity)
}

// configured is the resource without its secrets.
func configured(v *tool.View, info *v1.ResourceInfo) *v1.Resource {
	return kit.ByName(kit.ByName(v.Cfg.GetGroups(), info.GetGroup()).GetResources(), info.GetResource().GetName())
}
