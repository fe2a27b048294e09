package pacemaker

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

const (
	crmConfigure   = "holdfast export prints the configuration, and holdfast apply changes it"
	crmFence       = "Holdfast fences a node only when it is lost; holdfast fence test checks the devices"
	crmMaintenance = "holdfast node stop --detach leaves a node's services running unmanaged"
)

func pcs() tool.Command {
	status := tool.WithView(func(x *tool.Call, v *tool.View) error {
		x.Printf("Cluster name: %s", v.GetCluster())
		return crmStatus(x, v, true)
	})
	aloud := func(synopsis, command string) tool.Form {
		return tool.NewForm(synopsis, command, func(x *tool.Call) error { return x.Aloud(command, nil, x.Operands...) })
	}
	return tool.Command{Name: "pcs", Short: "Show and control the cluster", Native: "group", Getopt: true,
		Forms: []tool.Form{
			tool.NewForm("status [--full]", "status", status),
			tool.NewForm("status xml", "status", tool.WithView(crmXML)),
			tool.NewForm("status cluster", "status", tool.WithView(crmCluster)),
			tool.NewForm("status nodes", "node list", tool.WithView(pcsNodes)),
			tool.NewForm("status resources [ID]", "resource list", tool.WithView(crmResources)),
			tool.NewForm("cluster status", "status", tool.WithView(crmCluster)),
			tool.NewForm("resource", "resource list", tool.WithView(crmResources)),
			tool.NewForm("resource status [ID]", "resource list", tool.WithView(crmResources)),
			tool.NewForm("resource failcount show [ID]", "resource list", tool.WithView(crmFailures)),
			tool.NewForm("resource enable ID... [--wait=SECONDS]", "group online", eachTarget(crmStart)),
			tool.NewForm("resource disable ID... [--wait=SECONDS]", "group offline", eachTarget(crmStop)),
			tool.NewForm("resource restart ID [NODE] [--wait=SECONDS]", "group offline", onTarget(crmRestart)),
			tool.NewForm("resource move ID [NODE] [--wait=SECONDS]", "group switch", onTarget(crmMove)),
			tool.NewForm("resource ban ID [NODE] [--wait=SECONDS]", "group disable", onTarget(crmBan)),
			tool.NewForm("resource clear ID [NODE]", "group enable", onTarget(crmUnban)),
			tool.NewForm("resource cleanup [ID] [node=NODE]", "group clear", tool.WithView(crmCleanup)),
			tool.NewForm("resource refresh [ID] [node=NODE]", "resource probe", tool.WithView(crmRefresh)),
			tool.NewForm("resource unmanage ID...", "group freeze", eachTarget(crmManage("group freeze"))),
			tool.NewForm("resource manage ID...", "group unfreeze", eachTarget(crmManage("group unfreeze"))),
			tool.NewForm("node standby [NODE...] [--wait=SECONDS]", "node freeze --evacuate",
				tool.WithView(crmStandby)),
			tool.NewForm("node unstandby [NODE...] [--all]", "node unfreeze", tool.WithView(crmUnstandby)),
			tool.NewForm("cluster start [NODE...] [--all]", "", crmStartNodes),
			tool.NewForm("cluster stop [NODE...] [--all]", "node stop", tool.WithView(crmStopNodes)),
			tool.NewForm("property set maintenance-mode=BOOLEAN", "group freeze", tool.WithView(crmMaintenanceMode)),
			tool.NewForm("--version", "version", pcsVersion),
			tool.NewForm("cluster cib [scope=SECTION] [--config]", "export", tool.WithView(pcsCIB)),
			textOrJSON("cluster config", "cluster show", tool.WithView(pcsClusterConfig), clusterJSON),
			tool.NewForm("property", "cluster show", tool.WithView(pcsProperties)),
			textOrJSON("property config [NAME]", "cluster show", tool.WithView(pcsProperties), propertiesJSON),
			tool.NewForm("property show [NAME]", "cluster show", tool.WithView(pcsProperties)),
			tool.NewForm("node attribute [NODE]", "node attribute list", tool.WithView(pcsNodeAttributes)),
			textOrJSON("resource config [ID]", "resource show", tool.WithView(pcsResourceConfig), resourcesJSON),
			tool.NewForm("resource defaults", "type show", tool.WithView(pcsDefaults)),
			tool.NewForm("resource op defaults", "type show", tool.WithView(pcsDefaults)),
			aloud("constraint", "group dependencies"),
			textOrJSON("constraint config", "group dependencies", aloud("", "group dependencies").Run, constraintsJSON),
			textOrJSON("stonith config", "fence list", aloud("", "fence list").Run, stonithJSON),
			aloud("quorum status", "quorum show"),
			aloud("stonith status", "fence list"),
			aloud("stonith history", "fence history"),
			tool.Runs("stonith confirm NODE [--force]", "node confirm-down", "--force", "--yes"),
		},
		Instead: map[string]string{"config": crmConfigure, "create": crmConfigure, "update": crmConfigure,
			"delete": crmConfigure, "remove": crmConfigure, "meta": crmConfigure, "cib": crmConfigure,
			"cib-push": crmConfigure, "constraint": crmConfigure, "-f": crmConfigure, "fence": crmFence,
			"setup": "holdfast setup makes a cluster", "auth": "holdfast setup makes a cluster",
			"maintenance": crmMaintenance, "debug-start": "holdfast group drill checks what a start would need",
			"attribute": "holdfast node attribute set changes one", "defaults": crmConfigure,
			"stonith":  "holdfast fence list shows the devices, and holdfast apply changes them",
			"property": "holdfast cluster show lists the settings, and holdfast cluster set changes them"}}
}

func crm() tool.Command {
	return tool.Command{Name: "crm", Short: "Show and control the cluster", Native: "group", Getopt: true,
		Aliases: map[string]string{"-w": "--wait", "migrate": "move", "unmove": "clear", "unmigrate": "clear",
			"unban": "clear", "reprobe": "refresh", "res": "resource", "st": "status", "list": "status"},
		Forms: []tool.Form{
			tool.NewForm("status", "status",
				tool.WithView(func(x *tool.Call, v *tool.View) error { return crmStatus(x, v, true) })),
			tool.NewForm("cluster status", "status", tool.WithView(crmCluster)),
			tool.NewForm("resource status [ID]", "resource list", tool.WithView(crmResources)),
			tool.NewForm("resource start ID... [--wait]", "group online", eachTarget(crmStart)),
			tool.NewForm("resource stop ID... [--wait]", "group offline", eachTarget(crmStop)),
			tool.NewForm("resource restart ID [--wait]", "group offline", onTarget(crmRestart)),
			tool.NewForm("resource move ID [NODE] [--wait]", "group switch", onTarget(crmMove)),
			tool.NewForm("resource ban ID [NODE] [--wait]", "group disable", onTarget(crmBan)),
			tool.NewForm("resource clear ID", "group enable", onTarget(crmUnban)),
			tool.NewForm("resource cleanup [ID] [NODE]", "group clear", tool.WithView(crmCleanup)),
			tool.NewForm("resource refresh [ID] [NODE]", "resource probe", tool.WithView(crmRefresh)),
			tool.NewForm("resource unmanage ID", "group freeze", eachTarget(crmManage("group freeze"))),
			tool.NewForm("resource manage ID", "group unfreeze", eachTarget(crmManage("group unfreeze"))),
			tool.NewForm("node standby [NODE...] [--wait]", "node freeze --evacuate", tool.WithView(crmStandby)),
			tool.NewForm("node online [NODE...]", "node unfreeze", tool.WithView(crmUnstandby)),
			tool.NewForm("cluster start [NODE...] [--all]", "", crmStartNodes),
			tool.NewForm("cluster stop [NODE...] [--all]", "node stop", tool.WithView(crmStopNodes)),
			tool.NewForm("configure property maintenance-mode=BOOLEAN", "group freeze",
				tool.WithView(crmMaintenanceMode)),
		},
		Instead: map[string]string{"configure": crmConfigure, "cib": crmConfigure, "fence": crmFence,
			"init": "holdfast setup makes a cluster", "maintenance": crmMaintenance,
			"clearstate": "holdfast node confirm-down says that a lost node is down",
			"history":    "holdfast events shows what has happened"}}
}

func crmCluster(x *tool.Call, v *tool.View) error {
	crmSummary(x, v)
	crmNodes(x, v)
	return nil
}

func pcsNodes(x *tool.Call, v *tool.View) error {
	nodes := map[string]string{}
	for _, n := range v.GetNodes() {
		state := map[string]string{"online": "Online", "standby": "Standby",
			"standby (with active resources)": "Standby with resource(s) running"}[crmNodeState(n)]
		nodes[kit.Either(state == "", "Offline", state)] += " " + n.GetName()
	}
	x.Printf("Pacemaker Nodes:")
	for _, state := range []string{"Online", "Standby", "Standby with resource(s) running", "Maintenance", "Offline"} {
		x.Printf(" %s:%s", state, nodes[state])
	}
	return nil
}

func crmResources(x *tool.Call, v *tool.View) error {
	if _, err := targets(v, x.Operands); err != nil {
		return err
	}
	crmGroups(x, v, true, x.Operand(0))
	return nil
}

func crmList(x *tool.Call, v *tool.View) error {
	x.Printf("Full List of Resources:")
	crmGroups(x, v, true, "")
	return nil
}

func crmFailures(x *tool.Call, v *tool.View) error {
	if _, err := targets(v, x.Operands); err != nil {
		return err
	}
	if !crmFailCounts(x, v, x.Operand(0)) {
		x.Printf("No failcounts")
	}
	return nil
}

func crmStartNodes(x *tool.Call) error {
	if len(x.Operands) == 0 && !x.Has("--all") {
		return x.StartHere()
	}
	return x.StartNodes(x.Operands, x.Has("--all"))
}

// crmNodesMeant are all, the named ones, or this one.
func crmNodesMeant(x *tool.Call, v *tool.View) ([]string, error) {
	if !x.Has("--all") {
		return x.NodesOrSelf(v), tool.AllThere("node", v.GetNodes(), x.Operands...)
	}
	if len(x.Operands) > 0 {
		return nil, kit.Usage("give either --all or names of nodes")
	}
	return kit.NamesOf(v.GetNodes()), nil
}

func crmStopNodes(x *tool.Call, v *tool.View) error {
	nodes, err := crmNodesMeant(x, v)
	if err != nil {
		return err
	}
	return x.StopNodes(v, nodes, strings.Fields(kit.Either(x.Has("--all"), "", "--evacuate")))
}

func crmStandby(x *tool.Call, v *tool.View) error {
	nodes, err := crmNodesMeant(x, v)
	// All are frozen first, so that no group moves to one that is next.
	for i := 0; err == nil && i < len(nodes); i++ {
		err = x.Native("node freeze --reason=standby", nil, nodes[i])
	}
	for i := 0; err == nil && i < len(nodes); i++ {
		if kit.IsMember(kit.ByName(v.GetNodes(), nodes[i])) {
			err = crmOperation(x, "node evacuate", nil, nodes[i])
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

func crmUnstandby(x *tool.Call, v *tool.View) error {
	nodes, err := crmNodesMeant(x, v)
	for i := 0; err == nil && i < len(nodes); i++ {
		if kit.ByName(v.GetNodes(), nodes[i]).GetFrozen() {
			err = x.Native("node unfreeze", nil, nodes[i])
		}
	}
	return err
}

// maintenanceMode is a property of the cluster, and the reason of the freezes that stand for it.
const maintenanceMode = "maintenance-mode"

// inMaintenanceMode: a group that was thawed or added since then ends it, because the cluster acts on that one.
func inMaintenanceMode(v *tool.View) (on bool) {
	for _, g := range v.GetGroups() {
		if !g.GetFrozen() {
			return false
		}
		on = on || tool.Hold(g.GetHolds(), v1.HoldKind_HOLD_KIND_FROZEN, "").GetReason() == maintenanceMode
	}
	return on
}

// crmMaintenanceMode freezes all groups. Its end thaws only those that it has frozen itself.
func crmMaintenanceMode(x *tool.Call, v *tool.View) (err error) {
	const mode = maintenanceMode
	key, value, _ := strings.Cut(strings.ToLower(x.Operand(0)), "=")
	on, known := map[string]bool{"true": true, "on": true, "yes": true, "1": true,
		"false": false, "off": false, "no": false, "0": false, "": false}[value]
	if key != mode || !known || key == x.Operand(0) {
		return kit.Usage("%s is not supported; write %s=true or false", x.Operand(0), mode).Then(
			"holdfast cluster set --help lists the cluster's settings")
	}
	for _, g := range v.GetGroups() {
		switch frozen := tool.Hold(g.GetHolds(), v1.HoldKind_HOLD_KIND_FROZEN, ""); {
		case err != nil:
		case on && frozen == nil:
			err = x.Native("group freeze --reason="+mode, nil, g.GetName())
		case !on && frozen.GetReason() == mode:
			err = x.Native("group unfreeze", nil, g.GetName())
		}
	}
	return err
}
