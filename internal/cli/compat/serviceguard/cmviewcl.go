package serviceguard

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func cmviewcl() tool.Command {
	return tool.Command{Name: "cmviewcl", Short: "Show the cluster, its nodes and its packages", Native: "package list",
		Getopt: true,
		Forms: []tool.Form{tool.NewForm(
			"[-v] [-f FORMAT] [-s SECTION] [-l KIND] [-c CLUSTER] [-n NODE]... [-p PACKAGE]...",
			"package list", tool.Shows(cmView))}}
}

// A cmReport is one run of cmviewcl.
type cmReport struct {
	*tool.Call
	v      *tool.View
	points []*v1.PointInfo
	// What the options have chosen.
	cluster  bool
	nodes    []*v1.NodeInfo
	packages []*v1.GroupInfo
}

func cmView(x *tool.Call, v *tool.View) error {
	kind, nodes, packages := x.Value("-l"), x.Options["-n"], x.Options["-p"]
	switch {
	case !slices.Contains([]string{"", "table", "line"}, x.Value("-f")):
		return kit.Usage("-f %s: use table or line", x.Value("-f")).Then("holdfast package list -o json prints JSON")
	case !slices.Contains([]string{"", "cluster", "node", "package"}, kind):
		return kit.Usage("-l %s: use cluster, node or package", kind).Then("holdfast dg list shows disk groups")
	case x.Has("-s") && (x.Value("-s") != "config" || x.Value("-f") != "line"):
		return kit.Usage("-s %s: write -f line -s config", x.Value("-s")).Then("cmgetconf prints the configuration")
	case !tool.Chosen(x.Options["-c"], v.GetCluster()):
		return kit.NotThere("cluster", x.Value("-c"), []string{v.GetCluster()})
	}
	if err := cmp.Or(tool.AllThere("node", v.GetNodes(), nodes...),
		tool.AllThere("package", v.GetGroups(), packages...)); err != nil {
		return err
	}
	q, err := kit.Call(x.Ctx, x.Client, x.Client.Quorum.Show, &v1.ShowQuorumRequest{})
	if err != nil {
		return err
	}
	r := &cmReport{Call: x, v: v, points: q.GetPoints(),
		cluster: kind == "cluster" || kind == "" && len(nodes)+len(packages) == 0}
	for _, n := range v.GetNodes() {
		if tool.Chosen(nodes, n.GetName()) && (kind == "node" || kind == "" && (len(packages) == 0 || len(nodes) > 0)) {
			r.nodes = append(r.nodes, n)
		}
	}
	for _, g := range v.GetGroups() {
		there := len(nodes) == 0 || slices.ContainsFunc(g.GetActiveOn(),
			func(n string) bool { return tool.Chosen(nodes, n) })
		if (kind == "" || kind == "package") &&
			(slices.Contains(packages, g.GetName()) || len(packages) == 0 && there) {
			r.packages = append(r.packages, g)
		}
	}
	if x.Value("-f") == "line" {
		r.lines()
	} else {
		r.tables()
	}
	return nil
}

func upDown(up bool) string { return kit.Either(up, "up", "down") }

func (r *cmReport) clusterStatus() string {
	return kit.Either(r.v.GetSource().GetQuorum(), "up", "unknown")
}

// cmSwitching: a package does not go to a node where it is disabled or has failed.
func cmSwitching(g *v1.GroupInfo, on *v1.GroupOnNodeInfo) string {
	barred := on.GetFaulted() || tool.Hold(g.GetHolds(), v1.HoldKind_HOLD_KIND_DISABLED, on.GetNode()) != nil
	return kit.Either(barred, "disabled", "enabled")
}

// A cmItem is a resource in the words of Serviceguard.
type cmItem struct {
	// kind is its word in the line format, and title in the table.
	kind, title, name, status string
	restarts, limit           string
}

// items of a package on a node. Resources of a group that is no package count as services.
func (r *cmReport) items(g *v1.GroupInfo, node string) (items []cmItem) {
	cfg := kit.ByName(r.v.Cfg.GetGroups(), g.GetName())
	for _, info := range r.v.ResourcesOf(g.GetName()) {
		res, s := kit.ByName(cfg.GetResources(), info.GetResource().GetName()), r.v.See(info, node)
		item := cmItem{kind: "service", title: "Service", name: res.GetName(), status: cmServiceStatus(s),
			restarts: fmt.Sprint(s.Status.GetRestarts()), limit: fmt.Sprint(res.GetLimits().GetRestartLimit())}
		own := strings.TrimPrefix(res.GetName(), g.GetName()+"-")
		switch service := kit.ByName(cfg.GetPackage().GetServices(), own); {
		case cfg.GetPackage() == nil:
		case service != nil:
			item.name, item.limit = own,
				kit.Either(service.GetRestart() < 0, "unlimited", fmt.Sprint(service.GetRestart()))
		case strings.HasSuffix(res.GetType(), "GenericResource"):
			item = cmItem{kind: "generic_resource", title: "Generic Resource", status: item.status,
				name: cmp.Or(res.GetAttributes()["Signal"], own)}
		case res.GetType() == "Subnet":
			for _, subnet := range strings.Fields(res.GetAttributes()["Subnets"]) {
				address, _, _ := strings.Cut(subnet, "/")
				items = append(items, cmItem{kind: "subnet", title: "Subnet", name: address, status: item.status})
			}
			continue
		default:
			continue
		}
		items = append(items, item)
	}
	return items
}

func (r *cmReport) policies(g *v1.GroupInfo) (failover, failback string) {
	cfg := kit.ByName(r.v.Cfg.GetGroups(), g.GetName())
	failover = cmp.Or(cfg.GetPackage().GetFailoverPolicy(), map[v1.FailOverPolicy]string{
		v1.FailOverPolicy_FAIL_OVER_POLICY_PRIORITY:    "configured_node",
		v1.FailOverPolicy_FAIL_OVER_POLICY_ROUND_ROBIN: "min_package_node",
	}[cfg.GetFailOverPolicy()], strings.ReplaceAll(kit.Word(cfg.GetFailOverPolicy()), " ", "_"))
	return failover, kit.Word(cfg.GetFailback())
}

const cmPackageRow = "    %-14s %-12s %-12s %-12s %s"

func (r *cmReport) tables() {
	if r.cluster {
		r.Printf("\n%-14s %s\n%-14s %s", "CLUSTER", "STATUS", r.v.GetCluster(), r.clusterStatus())
	}
	left := slices.Clone(r.packages)
	take := func(heading string, which func(*v1.GroupInfo) bool) {
		first := true
		left = slices.DeleteFunc(left, func(g *v1.GroupInfo) bool {
			if !which(g) {
				return false
			}
			if first && heading != "" {
				r.Printf("\n%s", heading)
			}
			r.packageTable(g, first || r.Has("-v"))
			first = false
			return true
		})
	}
	for i, n := range r.nodes {
		if i == 0 || r.Has("-v") || len(r.packages) > 0 {
			r.Printf("\n  %-14s %-12s %s", "NODE", "STATUS", "STATE")
		}
		r.nodeTable(n)
		take("", func(g *v1.GroupInfo) bool { return !kit.Several(g) && g.GetNode() == n.GetName() })
	}
	take("", func(g *v1.GroupInfo) bool { return !kit.Several(g) && g.GetNode() != "" })
	take("MULTI_NODE_PACKAGES", kit.Several)
	take("UNOWNED_PACKAGES", func(*v1.GroupInfo) bool { return true })
}

func (r *cmReport) nodeTable(n *v1.NodeInfo) {
	status, state := cmNodeState(r.v, n)
	r.Printf("  %-14s %-12s %s", n.GetName(), status, state)
	if !r.Has("-v") {
		return
	}
	for _, p := range r.points {
		status := r.pointStatus(p, n)
		if p.GetPoint().GetArbiter() != nil {
			r.Printf("\n    Quorum_Server_Status:\n    %-20s %-12s %s\n    %-20s %-12s %s", "NAME", "STATUS", "STATE",
				p.GetPoint().GetName(), status, kit.Either(status == "up", "running", "unknown"))
		} else {
			disk := p.GetPoint().GetLockDisk()
			r.Printf("\n    Cluster_Lock_LUN:\n    %-20s %s\n    %-20s %s", "DEVICE", "STATUS",
				cmp.Or(disk.GetPaths()[n.GetName()], disk.GetPath()), status)
		}
	}
	r.Printf("\n    Network_Parameters:\n    %-12s %-12s %s", "INTERFACE", "STATUS", "NAME")
	for i, l := range n.GetLinks() {
		r.Printf("    %-12s %-12s %s", "PRIMARY", upDown(kit.LinkIsUp(n, i)), l.GetName())
	}
}

func (r *cmReport) pointStatus(p *v1.PointInfo, n *v1.NodeInfo) string {
	if n.GetSelf() {
		return upDown(p.GetReachable())
	}
	return kit.Either(kit.IsMember(n), upDown(p.GetElsewhere()[n.GetName()] == ""), "unknown")
}

func (r *cmReport) packageTable(g *v1.GroupInfo, heading bool) {
	cfg := kit.ByName(r.v.Cfg.GetGroups(), g.GetName())
	status, state := cmState(r.v, g)
	last := cmp.Or(g.GetNode(), "unowned")
	if kit.Several(g) {
		last = kit.Either(groupcmd.PackageType(cfg, g) == "system_multi_node", "yes", "no")
	}
	if heading {
		r.Printf("\n"+cmPackageRow, "PACKAGE", "STATUS", "STATE", "AUTO_RUN",
			kit.Either(kit.Several(g), "SYSTEM", "NODE"))
	}
	r.Printf(cmPackageRow, g.GetName(), status, state, groupcmd.AutoRun(g), last)
	if !r.Has("-v") {
		return
	}
	if kit.Several(g) {
		for _, on := range g.GetNodes() {
			status, state := cmStateOn(r.v, g, on)
			r.Printf("\n      %-12s %-12s %-12s %s\n      %-12s %-12s %-12s %s", "NODE_NAME", "STATUS", "STATE",
				"SWITCHING", on.GetNode(), status, state, cmSwitching(g, on))
			r.itemTable(g, on.GetNode())
		}
	} else {
		failover, failback := r.policies(g)
		r.Printf("\n      Policy_Parameters:\n      POLICY_NAME     CONFIGURED_VALUE\n      Failover        %s\n"+
			"      Failback        %s", failover, failback)
		r.itemTable(g, g.GetNode())
		r.Printf("\n      Node_Switching_Parameters:\n      NODE_TYPE    STATUS       SWITCHING    NAME")
		for i, on := range g.GetNodes() {
			status, _ := cmNodeState(r.v, kit.ByName(r.v.GetNodes(), on.GetNode()))
			r.Printf("      %-12s %-12s %-12s %s %s", kit.Either(i == 0, "Primary", "Alternate"),
				status, cmSwitching(g, on), on.GetNode(), kit.Either(on.GetNode() == g.GetNode(), "(current)", ""))
		}
	}
	for i, d := range cfg.GetDependsOn() {
		if i == 0 {
			r.Printf("\n      Dependency_Parameters:\n      %-20s %s", "DEPENDENCY_NAME", "CONDITION")
		}
		r.Printf("      %-20s %s", d.GetGroup(),
			kit.Either(d.GetCategory() == v1.GroupDependency_OFFLINE, "down", "up"))
	}
}

func (r *cmReport) itemTable(g *v1.GroupInfo, node string) {
	const row = "      %-16s %-8s %-13s %-10s %s"
	for i, item := range r.items(g, node) {
		if i == 0 {
			r.Printf("\n      Script_Parameters:\n"+row, "ITEM", "STATUS", "MAX_RESTARTS", "RESTARTS", "NAME")
		}
		r.Printf(row, item.title, item.status, item.limit, item.restarts, item.name)
	}
}

// cmStatusAttributes are those that -s config leaves out.
var cmStatusAttributes = []string{"status", "state", "coordinator", "autorun", "owner", "switching", "restart_count"}

// lines prints object:name|attribute=value. As in Serviceguard, the one object that -p or -n names has no prefix.
func (r *cmReport) lines() {
	put := func(prefix string, pairs ...string) {
		for pair := range slices.Chunk(pairs, 2) {
			if !r.Has("-s") || !slices.Contains(cmStatusAttributes, pair[0]) {
				r.Printf("%s%s=%s", prefix, pair[0], pair[1])
			}
		}
	}
	if r.cluster {
		put("", "name", r.v.GetCluster(), "status", r.clusterStatus())
		if r.Has("-v") {
			put("", "id", r.v.Cfg.GetCluster().GetUuid(), "coordinator", r.v.GetSource().GetLeader())
		}
	}
	for _, n := range r.nodes {
		prefix := kit.Either(len(r.Options["-n"]) == 1 && len(r.packages) == 0, "", "node:"+n.GetName()+"|")
		status, state := cmNodeState(r.v, n)
		put(prefix, "name", n.GetName(), "status", status, "state", state)
		if !r.Has("-v") {
			continue
		}
		put(prefix, "id", strconv.Itoa(r.v.NodeID(n.GetName())+1))
		for i, l := range n.GetLinks() {
			put(prefix+"interface:"+l.GetName()+"|", "name", l.GetName(), "status", upDown(kit.LinkIsUp(n, i)),
				"ip_address", l.GetAddress())
		}
		for _, p := range r.points {
			kind := kit.Either(p.GetPoint().GetArbiter() != nil, "quorum_server:", "cluster_lock:")
			put(prefix+kind+p.GetPoint().GetName()+"|", "name", p.GetPoint().GetName(), "status", r.pointStatus(p, n))
		}
	}
	for _, g := range r.packages {
		prefix := kit.Either(len(r.Options["-p"]) == 1 && len(r.nodes) == 0, "", "package:"+g.GetName()+"|")
		status, state := cmState(r.v, g)
		put(prefix, "name", g.GetName(), "type", groupcmd.PackageType(kit.ByName(r.v.Cfg.GetGroups(), g.GetName()), g),
			"status", status, "state", state, "autorun", groupcmd.AutoRun(g))
		if !kit.Several(g) {
			put(prefix, "owner", cmp.Or(g.GetNode(), "unowned"))
		}
		if !r.Has("-v") {
			continue
		}
		failover, failback := r.policies(g)
		put(prefix, "failover_policy", failover, "failback_policy", failback)
		for i, on := range g.GetNodes() {
			node := "node:" + on.GetNode() + "|"
			status, _ := cmStateOn(r.v, g, on)
			put(prefix+node, "name", on.GetNode(), "status", status, "switching", cmSwitching(g, on),
				"type", kit.Either(i == 0, "Primary", "Alternate"))
			for _, item := range r.items(g, on.GetNode()) {
				path := prefix + item.kind + ":" + item.name + "|"
				if i == 0 {
					put(path, "name", item.name)
				}
				if put(path+node, "status", item.status); item.kind == "service" {
					put(path+node, "restart_count", item.restarts, "restart_limit", item.limit)
				}
			}
		}
	}
}
