package cli

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

const (
	crmConfigure   = "holdfast export prints the configuration, and holdfast apply changes it"
	crmFence       = "Holdfast fences a node only when it is lost; holdfast fence test checks the devices"
	crmMaintenance = "holdfast node stop --detach leaves a node's services running unmanaged"
)

func pcs() compatTool {
	status := withView(func(x *compatCall, v *compatView) error {
		x.printf("Cluster name: %s", v.GetCluster())
		return crmStatus(x, v, true)
	})
	aloud := func(synopsis, command string) compatForm {
		return compatForm{synopsis, command, func(x *compatCall) error { return x.aloud(command, nil, x.operands...) }}
	}
	return compatTool{name: "pcs", short: "Show and control the cluster", native: "group", getopt: true,
		forms: []compatForm{
			{"status [--full]", "status", status},
			{"status xml", "status", withView(crmXML)},
			{"status nodes", "node list", withView(pcsNodes)},
			{"status resources [ID]", "resource list", withView(crmResources)},
			{"cluster status", "status", withView(crmCluster)},
			{"resource", "resource list", withView(crmResources)},
			{"resource status [ID]", "resource list", withView(crmResources)},
			{"resource failcount show [ID]", "resource list", withView(crmFailures)},
			{"resource enable ID... [--wait=SECONDS]", "group online", eachTarget(crmStart)},
			{"resource disable ID... [--wait=SECONDS]", "group offline", eachTarget(crmStop)},
			{"resource restart ID [NODE] [--wait=SECONDS]", "group offline", onTarget(crmRestart)},
			{"resource move ID [NODE] [--wait=SECONDS]", "group switch", onTarget(crmMove)},
			{"resource ban ID [NODE] [--wait=SECONDS]", "group disable", onTarget(crmBan)},
			{"resource clear ID [NODE]", "group enable", onTarget(crmUnban)},
			{"resource cleanup [ID] [node=NODE]", "group clear", withView(crmCleanup)},
			{"resource refresh [ID] [node=NODE]", "resource probe", withView(crmRefresh)},
			{"resource unmanage ID...", "group freeze", eachTarget(crmManage("group freeze"))},
			{"resource manage ID...", "group unfreeze", eachTarget(crmManage("group unfreeze"))},
			{"node standby [NODE...] [--wait=SECONDS]", "node freeze --evacuate", withView(crmStandby)},
			{"node unstandby [NODE...] [--all]", "node unfreeze", withView(crmUnstandby)},
			{"cluster start [NODE...] [--all]", "", crmStartNodes},
			{"cluster stop [NODE...] [--all]", "node stop", withView(crmStopNodes)},
			{"property set maintenance-mode=BOOLEAN", "group freeze", withView(crmMaintenanceMode)},
			aloud("constraint", "group dependencies"),
			aloud("quorum status", "quorum show"),
			aloud("stonith status", "fence list"),
			aloud("stonith history", "fence history"),
			runs("stonith confirm NODE [--force]", "node confirm-down", "--force", "--yes"),
		},
		instead: map[string]string{"config": crmConfigure, "create": crmConfigure, "update": crmConfigure,
			"delete": crmConfigure, "remove": crmConfigure, "meta": crmConfigure, "cib": crmConfigure,
			"cib-push": crmConfigure, "constraint": crmConfigure, "-f": crmConfigure, "fence": crmFence,
			"setup": "holdfast setup makes a cluster", "auth": "holdfast setup makes a cluster",
			"maintenance": crmMaintenance, "debug-start": "holdfast group drill checks what a start would need",
			"stonith":  "holdfast fence list shows the devices, and holdfast apply changes them",
			"property": "holdfast cluster show lists the settings, and holdfast cluster set changes them"}}
}

func crm() compatTool {
	return compatTool{name: "crm", short: "Show and control the cluster", native: "group", getopt: true,
		aliases: map[string]string{"-w": "--wait", "migrate": "move", "unmove": "clear", "unmigrate": "clear",
			"unban": "clear", "reprobe": "refresh", "res": "resource", "st": "status", "list": "status"},
		forms: []compatForm{
			{"status", "status", withView(func(x *compatCall, v *compatView) error { return crmStatus(x, v, true) })},
			{"cluster status", "status", withView(crmCluster)},
			{"resource status [ID]", "resource list", withView(crmResources)},
			{"resource start ID... [--wait]", "group online", eachTarget(crmStart)},
			{"resource stop ID... [--wait]", "group offline", eachTarget(crmStop)},
			{"resource restart ID [--wait]", "group offline", onTarget(crmRestart)},
			{"resource move ID [NODE] [--wait]", "group switch", onTarget(crmMove)},
			{"resource ban ID [NODE] [--wait]", "group disable", onTarget(crmBan)},
			{"resource clear ID", "group enable", onTarget(crmUnban)},
			{"resource cleanup [ID] [NODE]", "group clear", withView(crmCleanup)},
			{"resource refresh [ID] [NODE]", "resource probe", withView(crmRefresh)},
			{"resource unmanage ID", "group freeze", eachTarget(crmManage("group freeze"))},
			{"resource manage ID", "group unfreeze", eachTarget(crmManage("group unfreeze"))},
			{"node standby [NODE...] [--wait]", "node freeze --evacuate", withView(crmStandby)},
			{"node online [NODE...]", "node unfreeze", withView(crmUnstandby)},
			{"cluster start [NODE...] [--all]", "", crmStartNodes},
			{"cluster stop [NODE...] [--all]", "node stop", withView(crmStopNodes)},
			{"configure property maintenance-mode=BOOLEAN", "group freeze", withView(crmMaintenanceMode)},
		},
		instead: map[string]string{"configure": crmConfigure, "cib": crmConfigure, "fence": crmFence,
			"init": "holdfast setup makes a cluster", "maintenance": crmMaintenance,
			"clearstate": "holdfast node confirm-down says that a lost node is down",
			"history":    "holdfast events shows what has happened"}}
}

func crmCluster(x *compatCall, v *compatView) error {
	crmSummary(x, v)
	crmNodes(x, v)
	return nil
}

func pcsNodes(x *compatCall, v *compatView) error {
	nodes := map[string]string{}
	for _, n := range v.GetNodes() {
		state := map[string]string{"online": "Online", "standby": "Standby",
			"standby (with active resources)": "Standby with resource(s) running"}[crmNodeState(n)]
		nodes[either(state == "", "Offline", state)] += " " + n.GetName()
	}
	x.printf("Pacemaker Nodes:")
	for _, state := range []string{"Online", "Standby", "Standby with resource(s) running", "Maintenance", "Offline"} {
		x.printf(" %s:%s", state, nodes[state])
	}
	return nil
}

func crmResources(x *compatCall, v *compatView) error {
	if _, err := v.targets(x.operands); err != nil {
		return err
	}
	crmGroups(x, v, true, x.operand(0))
	return nil
}

func crmFailures(x *compatCall, v *compatView) error {
	if _, err := v.targets(x.operands); err != nil {
		return err
	}
	if !crmFailCounts(x, v, x.operand(0)) {
		x.printf("No failcounts")
	}
	return nil
}

func crmStartNodes(x *compatCall) error {
	if len(x.operands) == 0 && !x.has("--all") {
		return x.startHere()
	}
	return x.startNodes(x.operands, x.has("--all"))
}

// crmNodesMeant are all, the named ones, or this one.
func crmNodesMeant(x *compatCall, v *compatView) ([]string, error) {
	if !x.has("--all") {
		return x.nodesOrSelf(v), allThere("node", v.GetNodes(), x.operands...)
	}
	if len(x.operands) > 0 {
		return nil, usage("give either --all or names of nodes")
	}
	return namesOf(v.GetNodes()), nil
}

func crmStopNodes(x *compatCall, v *compatView) error {
	nodes, err := crmNodesMeant(x, v)
	if err != nil {
		return err
	}
	return x.stopNodes(v, nodes, strings.Fields(either(x.has("--all"), "", "--evacuate")))
}

func crmStandby(x *compatCall, v *compatView) error {
	nodes, err := crmNodesMeant(x, v)
	// All are frozen first, so that no group moves to one that is next.
	for i := 0; err == nil && i < len(nodes); i++ {
		err = x.native("node freeze --reason=standby", nil, nodes[i])
	}
	for i := 0; err == nil && i < len(nodes); i++ {
		if isMember(byName(v.GetNodes(), nodes[i])) {
			err = x.crmOperation("node evacuate", nil, nodes[i])
		}
		for _, g := range v.GetGroups() {
			if g.GetKind() == v1.GroupKind_GROUP_KIND_PARALLEL && slices.Contains(g.GetActiveOn(), nodes[i]) {
				fmt.Fprintf(x.Err, "the parallel group %s keeps running: holdfast group offline %[1]s --node %s\n",
					g.GetName(), nodes[i])
			}
		}
	}
	return err
}

func crmUnstandby(x *compatCall, v *compatView) error {
	nodes, err := crmNodesMeant(x, v)
	for i := 0; err == nil && i < len(nodes); i++ {
		if byName(v.GetNodes(), nodes[i]).GetFrozen() {
			err = x.native("node unfreeze", nil, nodes[i])
		}
	}
	return err
}

// crmMaintenanceMode freezes all groups. Its end thaws only those that it has frozen itself.
func crmMaintenanceMode(x *compatCall, v *compatView) (err error) {
	const mode = "maintenance-mode"
	key, value, _ := strings.Cut(strings.ToLower(x.operand(0)), "=")
	on, known := map[string]bool{"true": true, "on": true, "yes": true, "1": true,
		"false": false, "off": false, "no": false, "0": false, "": false}[value]
	if key != mode || !known || key == x.operand(0) {
		return usage("%s is not supported; write %s=true or false", x.operand(0), mode).then(
			"holdfast cluster set --help lists the cluster's settings")
	}
	for _, g := range v.GetGroups() {
		switch frozen := hold(g.GetHolds(), v1.HoldKind_HOLD_KIND_FROZEN, ""); {
		case err != nil:
		case on && frozen == nil:
			err = x.native("group freeze --reason="+mode, nil, g.GetName())
		case !on && frozen.GetReason() == mode:
			err = x.native("group unfreeze", nil, g.GetName())
		}
	}
	return err
}
