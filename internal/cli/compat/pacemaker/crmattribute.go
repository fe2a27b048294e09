package pacemaker

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// The tools of Pacemaker that promotable OCF agents call.

// crmNoSuch is Pacemaker's exit status for what is not there.
const crmNoSuch = 105

var crmAttributeAliases = map[string]string{
	"--name": "-n", "--attr-name": "-n", "--update": "-v", "--attr-value": "-v", "--node": "-N", "--uname": "-N",
	"-U": "-N", "--lifetime": "-l", "--type": "-t", "--default": "-d", "--delete": "-D", "--delete-attr": "-D",
	"--query": "-G", "--get-value": "-G", "--quiet": "-q", "-Q": "-q", "--set-name": "-s", "--promotion": "-p",
	"--resource": "-r",
}

const crmAttributeOptions = "[-G] [-v VALUE] [-D] [-N NODE] [-l LIFETIME] [-d DEFAULT] [-q]"

func crmAttribute() tool.Command {
	return tool.Command{Name: "crm_attribute", Short: "Read and set node attributes", Native: "node attribute",
		Getopt: true, Aliases: crmAttributeAliases, MayBeEmpty: "-v",
		Forms: []tool.Form{
			tool.NewForm("-p [RESOURCE] "+crmAttributeOptions, "node attribute set", func(x *tool.Call) error {
				return crmScore(x, x.Operand(0), "reboot")
			}),
			tool.NewForm("[-n NAME] [-t TYPE] [-s SET] "+crmAttributeOptions, "node attribute set",
				func(x *tool.Call) error {
					// Without a node or a lifetime, Pacemaker means the cluster.
					return crmUse(x, x.Value("-n"),
						cmp.Or(x.Value("-t"), x.Value("-l"), kit.Either(x.Has("-N"), "nodes", "crm_config")))
				}),
		}}
}

func crmMaster() tool.Command {
	return tool.Command{Name: "crm_master", Short: "Read and set promotion scores", Native: "node attribute",
		Getopt: true, Aliases: crmAttributeAliases,
		Forms: []tool.Form{tool.NewForm("[-r RESOURCE] "+crmAttributeOptions, "node attribute set",
			func(x *tool.Call) error {
				return crmScore(x, x.Value("-r"), "forever")
			})}}
}

func crmScore(x *tool.Call, resource, lifetime string) error {
	if resource = cmp.Or(resource, os.Getenv("OCF_RESOURCE_INSTANCE")); resource == "" {
		return kit.Usage("name the resource: only an agent may leave it out")
	}
	return crmUse(x, terms.ScoreAttribute(resource), cmp.Or(x.Value("-l"), lifetime))
}

// crmUse sets, removes or prints an attribute in a section of Pacemaker's configuration.
func crmUse(x *tool.Call, name, section string) error {
	a := &v1.NodeAttribute{Name: name, Value: x.Value("-v")}
	scope := map[string]string{"reboot": "status", "status": "status", "forever": "nodes", "nodes": "nodes",
		"crm_config": "crm_config"}[section]
	switch {
	case name == "":
		return kit.Usage("name the attribute with -n")
	case scope == "":
		return kit.Usage("%q is not supported: use reboot, forever or crm_config", section)
	}
	known, err := nodeAttributes(x, name)
	if err != nil {
		return err
	}
	if a.UntilReboot = scope == "status"; scope != "crm_config" {
		a.Node = cmp.Or(x.Value("-N"), known.GetSource().GetNode())
	}
	if x.Has("-v") || x.Has("-D") {
		return setNodeAttribute(x, a)
	}
	own, err := switchValue(x, a)
	if err != nil {
		return err
	}
	value := cmp.Or(own, valueOf(known, a), x.Value("-d"))
	switch {
	case value == "":
		return &kit.Exit{Status: crmNoSuch}
	case x.Has("-q"):
		x.Printf("%s", value)
	default:
		x.Printf("scope=%s  name=%s value=%s", scope, name, value)
	}
	return nil
}

func nodeAttributes(x *tool.Call, name string) (*v1.ListNodeAttributesResponse, error) {
	return kit.Call(x.Ctx, x.Client, x.Client.Attributes.List, &v1.ListNodeAttributesRequest{Name: name})
}

func valueOf(known *v1.ListNodeAttributesResponse, like *v1.NodeAttribute) string {
	for _, a := range known.GetAttributes() {
		if a.Node == like.Node && a.Name == like.Name && a.UntilReboot == like.UntilReboot {
			return a.Value
		}
	}
	return ""
}

// crmSwitches are attributes on which Pacemaker itself acts. Here they would do nothing, and nobody would notice.
var crmSwitches = map[string]string{
	"standby": "node freeze", "maintenance": "group freeze", "maintenance-mode": "group freeze",
	"stop-all-resources": "group offline", "terminate": "fence", "stonith-enabled": "fence",
	"no-quorum-policy": "quorum",
}

// switchValue is what the CIB has for one of the crmSwitches, and else empty.
func switchValue(x *tool.Call, a *v1.NodeAttribute) (string, error) {
	if crmSwitches[a.Name] == "" || a.UntilReboot {
		return "", nil
	}
	v, err := x.View()
	switch {
	case err != nil:
		return "", err
	case a.Node == "":
		return clusterProperties(v)[a.Name], nil
	}
	return lastingAttributes(nil, kit.ByName(v.GetNodes(), a.Node))[a.Name], nil
}

func setNodeAttribute(x *tool.Call, a *v1.NodeAttribute) error {
	if native := crmSwitches[a.Name]; native != "" {
		return kit.Usage("Holdfast does not act on the attribute %s", a.Name).Then("see holdfast " + native + " --help")
	}
	_, err := kit.Call(x.Ctx, x.Client, x.Client.Attributes.Set, &v1.SetNodeAttributeRequest{Attribute: a})
	return err
}

func attrdUpdater() tool.Command {
	return tool.Command{Name: "attrd_updater", Short: "Read and set node attributes that end with a reboot",
		Native: "node attribute", Getopt: true,
		Aliases: map[string]string{"--name": "-n", "--update": "-U", "-v": "-U", "--update-both": "-U", "-B": "-U",
			"--delete": "-D", "--query": "-Q", "--all": "-A", "--node": "-N", "--private": "-p", "--delay": "-d",
			"--lifetime": "-l", "--quiet": "-q"},
		Forms: []tool.Form{tool.NewForm("[-n NAME] [-Q] [-A] [-U VALUE] [-D] [-N NODE] [-p] [-d SECONDS] [-l "+
			"LIFETIME] [-q]",
			"node attribute set --until-reboot", attrdUpdate)}}
}

func attrdUpdate(x *tool.Call) error {
	if !x.Has("-n") {
		return kit.Usage("name the attribute with -n")
	}
	known, err := nodeAttributes(x, x.Value("-n"))
	if err != nil {
		return err
	}
	node := cmp.Or(x.Value("-N"), known.GetSource().GetNode())
	if x.Has("-U") || x.Has("-D") {
		return setNodeAttribute(x,
			&v1.NodeAttribute{Node: node, Name: x.Value("-n"), Value: x.Value("-U"), UntilReboot: true})
	}
	found := slices.DeleteFunc(known.GetAttributes(), func(a *v1.NodeAttribute) bool {
		return !a.UntilReboot || a.Node != node && !x.Has("-A")
	})
	for _, a := range found {
		x.Printf(`name="%s" host="%s" value="%s"`, a.Name, a.Node, a.Value)
	}
	if len(found) == 0 {
		return &kit.Exit{Status: crmNoSuch}
	}
	return nil
}

// crmNodeAttributes is the section of crm_mon -A.
func crmNodeAttributes(x *tool.Call, v *tool.View) error {
	known, err := nodeAttributes(x, "")
	if err != nil {
		return err
	}
	x.Printf("\nNode Attributes:")
	for _, n := range v.GetNodes() {
		var lines []string
		for _, a := range append(known.GetAttributes(), &v1.NodeAttribute{Node: n.Name, Name: "site", Value: n.Site}) {
			if a.Node == n.Name && a.Value != "" {
				lines = append(lines, fmt.Sprintf("    * %s\t: %s", a.Name, a.Value))
			}
		}
		if slices.Sort(lines); len(lines) > 0 {
			x.Printf("  * Node: %s:\n%s", n.Name, strings.Join(lines, "\n"))
		}
	}
	return nil
}

func crmNodeTool() tool.Command {
	prints := func(option string, lines func(*tool.View) []string) tool.Form {
		return tool.NewForm(option, "node list", func(x *tool.Call) error {
			v, err := x.Status()
			if err == nil {
				x.Printf("%s", strings.Join(lines(v), "\n"))
			}
			return err
		})
	}
	partition := func(v *tool.View) []string {
		away := func(n *v1.NodeInfo) bool { return !kit.IsMember(n) || !kit.IsHeard(n) }
		return []string{strings.Join(kit.NamesOf(slices.DeleteFunc(v.GetNodes(), away)), " ")}
	}
	return tool.Command{Name: "crm_node", Short: "Show the nodes of the cluster", Native: "node", Getopt: true,
		Aliases: map[string]string{"--name": "-n", "--cluster-id": "-i", "--list": "-l", "--partition": "-p",
			"--quorum": "-q"},
		Forms: []tool.Form{
			prints("-n", func(v *tool.View) []string { return []string{v.Self()} }),
			prints("-i", func(v *tool.View) []string { return []string{fmt.Sprint(crmNameOf(v, v.Self()).ID)} }),
			prints("-q",
				func(v *tool.View) []string { return []string{kit.Either(v.GetSource().GetQuorum(), "1", "0")} }),
			// In Pacemaker the last command wins, and RabbitMQ's agent asks with -l -p.
			prints("-p [-l]", partition),
			prints("-l", func(v *tool.View) (lines []string) {
				for _, n := range v.GetNodes() {
					lines = append(lines, fmt.Sprint(crmNameOf(v, n.Name).ID, " ", n.Name, " ",
						kit.Either(kit.IsMember(n), "member", "lost")))
				}
				return lines
			}),
		}}
}

func crmResourceTool() tool.Command {
	form := func(option, native string, run func(*tool.Call, crmTarget, string) error) tool.Form {
		return tool.NewForm(option+" -r ID [-N NODE] [-Q]", native, func(x *tool.Call) error {
			x.Operands = append([]string{x.Value("-r")}, x.Options["-N"]...)
			return onTarget(run)(x)
		})
	}
	return tool.Command{Name: "crm_resource", Short: "Find a resource, or keep it away from a node", Native: "group",
		Getopt: true,
		Aliases: map[string]string{"--ban": "-B", "--clear": "-U", "--locate": "-W", "--resource": "-r", "--node": "-N",
			"--quiet": "-Q", "--meta": "-m", "--get-parameter": "-g", "--list": "-L"},
		Forms: []tool.Form{
			form("-B", "group disable", crmBan),
			form("-U", "group enable", crmUnban),
			tool.NewForm("-W -r ID [-Q]", "resource list", withCrmStatuses(crmLocate)),
			tool.NewForm("-L", "resource list", withCrmStatuses(crmList)),
			crmMetaForm(),
		}}
}
