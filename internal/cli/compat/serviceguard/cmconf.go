package serviceguard

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/foreign/serviceguard"
)

const cmFiles = "[-v] [-f] [-k] [-C CLUSTERFILE] [-P PACKAGEFILE]... [-p LISTFILE]"

func cmcheckconf() tool.Command {
	return tool.Command{Name: "cmcheckconf", Short: "Check cluster and package files", Native: "apply", Getopt: true,
		Forms: []tool.Form{tool.NewForm(cmFiles, "apply --dry-run",
			func(x *tool.Call) error { return cmApply(x, true) })}}
}

func cmapplyconf() tool.Command {
	return tool.Command{Name: "cmapplyconf", Short: "Apply cluster and package files", Native: "apply", Getopt: true,
		Forms: []tool.Form{tool.NewForm(cmFiles, "apply", func(x *tool.Call) error { return cmApply(x, false) })}}
}

func cmApply(x *tool.Call, dry bool) error {
	current, err := kit.Call(x.Ctx, x.Client, x.Client.Config.Export, &v1.ExportRequest{HideSecrets: true})
	if err != nil {
		return err
	}
	r, err := cmImport(x, current.GetConfiguration())
	if err != nil {
		return err
	}
	// A new package stays down with switching off, as in Serviceguard. Until that is set, it is frozen.
	var added []string
	for _, g := range r.Config.GetGroups() {
		p, old := g.GetPackage(), kit.ByName(current.GetConfiguration().Groups, g.GetName())
		switch {
		case old != nil && old.GetPackage() == nil:
			return tool.Exists("group", g.GetName())
		case old != nil: // the file has no place for it
			p.Takeover = old.GetPackage().GetTakeover()
		case !dry && !p.GetFrozen() && p.GetType() != v1.PackageType_PACKAGE_TYPE_SYSTEM_MULTI_NODE:
			g.Frozen, p.Frozen, added = true, true, append(added, g.GetName())
		}
	}
	x.In = bytes.NewReader(r.YAML())
	err = x.Aloud("apply --file=-", []string{fmt.Sprint("--base-revision=", current.GetConfiguration().GetRevision()),
		fmt.Sprint("--dry-run=", dry)})
	for _, name := range added {
		for _, command := range []string{"package disable", "group unfreeze"} {
			if err == nil {
				err = x.Native(command, nil, name)
			}
		}
		if err == nil {
			x.Printf("%s is halted: start it with cmrunpkg %[1]s and cmmodpkg -e %[1]s", name)
		}
	}
	return err
}

// cmImport translates the files that the options name, and refuses what would leave a package incomplete.
func cmImport(x *tool.Call, base *v1.Configuration) (*foreign.Result, error) {
	paths := slices.Concat(x.Options["-C"], x.Options["-P"])
	if x.Has("-p") {
		list, err := admin.ReadFile(x.Value("-p"))
		if err != nil {
			return nil, kit.Usage("%v", err)
		}
		for line := range strings.Lines(strings.TrimPrefix(string(list), "\ufeff")) {
			if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
				paths = append(paths, line)
			}
		}
	}
	if len(paths) == 0 {
		return nil, kit.Usage("name the files with -C, -P or -p").Then("holdfast doctor checks the running cluster")
	}
	files, err := groupcmd.ForeignFiles(x.App, paths, false, "")
	if err != nil {
		return nil, kit.Usage("%v", err)
	}
	o := foreign.Machine(x.Ctx, "")
	if x.Has("-C") {
		if err := sameNodes(serviceguard.Import(files[:1], o).Config, base); err != nil {
			return nil, err
		}
	}
	o.Base, o.Subnets, o.NoOldCluster = base, knownSubnets(base), true
	r := serviceguard.Import(files, o)
	if len(r.Errors) > 0 {
		return nil, admin.BadConfig(r.Errors)
	}
	if r.Report.Worst() > foreign.Note || x.Has("-v") {
		r.Report.Write(x.Err, false)
	}
	if r.Report.Worst() == foreign.Severe {
		return nil, &kit.Failure{Code: errcode.BadConfig, Message: "a package would be incomplete; nothing was changed",
			Next: "holdfast import serviceguard translates what it can, for you to complete"}
	}
	return r, nil
}

// knownSubnets give an address the prefix length that it has now. Serviceguard's files leave it out.
func knownSubnets(cfg *v1.Configuration) (all []netip.Prefix) {
	for _, g := range cfg.GetGroups() {
		for _, address := range g.GetPackage().GetIpAddress() {
			if p, err := netip.ParsePrefix(address); err == nil {
				all = append(all, p.Masked())
			}
		}
	}
	return all
}

func hostOf(l *v1.Link) string {
	if host, _, err := net.SplitHostPort(l.GetAddress()); err == nil {
		return host
	}
	return l.GetAddress()
}

// sameNodes refuses a cluster file with other nodes or heartbeats, which the import would pass over. A file with
// errors has no configuration; the caller reports those.
func sameNodes(file, base *v1.Configuration) error {
	hosts := func(cfg *v1.Configuration) map[string]string {
		all := map[string]string{"": cfg.GetCluster().GetName()}
		for _, n := range cfg.GetNodes() {
			for _, l := range n.GetLinks() {
				all[n.GetName()] += " " + hostOf(l)
			}
		}
		return all
	}
	if file == nil || maps.Equal(hosts(file), hosts(base)) {
		return nil
	}
	return kit.Usage("the file has another name, other nodes or other heartbeat addresses than the cluster").Then(
		"holdfast node token adds a node, holdfast node remove removes one, and holdfast apply changes links")
}

func cmgetconf() tool.Command {
	return tool.Command{Name: "cmgetconf", Short: "Write the file of the cluster or of a package", Native: "export",
		Getopt: true,
		Forms: []tool.Form{tool.NewForm("[-v LEVEL] [-K] [-c CLUSTER] [-p PACKAGE] [FILE]", "export",
			func(x *tool.Call) error {
				cfg, err := cmCluster(x)
				if err != nil {
					return err
				}
				if !x.Has("-p") {
					return writeOut(x, x.Operand(0), cmClusterFile(cfg))
				}
				p := kit.ByName(cfg.GetGroups(), x.Value("-p")).GetPackage()
				if p == nil {
					return cmp.Or[error](tool.AllThere("package", cfg.GetGroups(), x.Value("-p")),
						kit.Usage("%s is a group, and has no package file",
							x.Value("-p")).Then("holdfast export prints it"))
				}
				return writeOut(x, x.Operand(0), serviceguard.WritePackage(p))
			})}}
}

// cmCluster is the configuration as it was written, if -c names this cluster.
func cmCluster(x *tool.Call) (*v1.Configuration, error) {
	m, err := kit.Call(x.Ctx, x.Client, x.Client.Config.Export, &v1.ExportRequest{HideSecrets: true})
	if name := m.GetConfiguration().GetCluster().GetName(); err == nil && !tool.Chosen(x.Options["-c"], name) {
		return nil, kit.NotThere("cluster", x.Value("-c"), []string{name})
	}
	return m.GetConfiguration(), err
}

func writeOut(x *tool.Call, path string, text []byte) error {
	if path != "" {
		return atomicfile.Write(path, text, 0o600)
	}
	_, err := x.Out.Write(text)
	return err
}

func cmClusterFile(cfg *v1.Configuration) []byte {
	text := fmt.Appendf(nil, "# Timers, coordination points and fence devices are in what holdfast export prints.\n"+
		"CLUSTER_NAME            %s\n", cfg.GetCluster().GetName())
	for _, n := range cfg.GetNodes() {
		text = fmt.Appendf(text, "\nNODE_NAME               %s\n", n.GetName())
		if n.GetSite() != "" {
			text = fmt.Appendf(text, "  SITE                  %s\n", n.GetSite())
		}
		for _, l := range n.GetLinks() {
			text = fmt.Appendf(text, "  NETWORK_INTERFACE     %s\n    HEARTBEAT_IP        %s\n", l.GetName(), hostOf(l))
		}
		for _, name := range slices.Sorted(maps.Keys(n.GetCapacity())) {
			text = fmt.Appendf(text, "  CAPACITY_NAME         %s\n  CAPACITY_VALUE        %d\n", name,
				n.GetCapacity()[name])
		}
	}
	return text
}

func cmquerycl() tool.Command {
	const point = "holdfast quorum add adds an arbiter or a lock disk"
	return tool.Command{Name: "cmquerycl", Short: "List the nodes and their networks", Native: "setup", Getopt: true,
		Forms:   []tool.Form{tool.NewForm("[-v] [-c CLUSTER] [-n NODE]... [-C FILE]", "node list", cmQuery)},
		Instead: map[string]string{"-q": point, "-L": point, "-w": "holdfast link list shows which networks work"}}
}

func cmQuery(x *tool.Call) error {
	cfg, err := cmCluster(x)
	if err != nil {
		return err
	}
	if err := tool.AllThere("node", cfg.Nodes, x.Options["-n"]...); err != nil {
		return kit.FailureOf(err).Then("Holdfast knows only its members: holdfast node token adds a machine")
	}
	cfg.Nodes = slices.DeleteFunc(cfg.Nodes, func(n *v1.Node) bool { return !tool.Chosen(x.Options["-n"], n.Name) })
	if x.Has("-C") {
		return writeOut(x, x.Value("-C"), cmClusterFile(cfg))
	}
	x.Printf("\n%-14s %s\n%s", "Cluster Name", "Node Name", cfg.GetCluster().GetName())
	for _, n := range cfg.Nodes {
		x.Printf("%14s %s", "", n.Name)
		for _, l := range n.Links {
			if x.Has("-v") {
				x.Printf("%16s %-12s %s", "", l.Name, hostOf(l))
			}
		}
	}
	return nil
}
