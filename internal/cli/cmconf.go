package cli

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/foreign/serviceguard"
	"github.com/holdfast-ha/holdfast/internal/foreign/vcs"
)

// The commands that read and write the other products' files, through the importers.

func hacf() compatTool {
	return compatTool{name: "hacf", short: "Check a main.cf", native: "import vcs",
		forms: []compatForm{{"-verify DIRECTORY", "import vcs", haVerify}},
		instead: map[string]string{
			"-cftocmd": "holdfast import vcs translates main.cf into documents for holdfast apply",
			"-cmdtocf": "holdfast export --format vcs prints a main.cf",
		}}
}

func haVerify(x *compatCall) error {
	path := filepath.Join(x.operand(0), "main.cf")
	files, err := x.foreignFiles([]string{path}, false, "")
	if err != nil {
		return usage("%v", err)
	}
	r := vcs.Import(files, foreign.Machine(x.ctx, ""))
	if len(r.Errors) > 0 {
		return badConfig(r.Errors)
	}
	fmt.Fprintf(x.Err, "the cluster does not read this file: holdfast import vcs %s translates it\n", path)
	return nil
}

const cmFiles = "[-v] [-f] [-k] [-C CLUSTERFILE] [-P PACKAGEFILE]... [-p LISTFILE]"

func cmcheckconf() compatTool {
	return compatTool{name: "cmcheckconf", short: "Check cluster and package files", native: "apply", getopt: true,
		forms: []compatForm{{cmFiles, "apply --dry-run", func(x *compatCall) error { return cmApply(x, true) }}}}
}

func cmapplyconf() compatTool {
	return compatTool{name: "cmapplyconf", short: "Apply cluster and package files", native: "apply", getopt: true,
		forms: []compatForm{{cmFiles, "apply", func(x *compatCall) error { return cmApply(x, false) }}}}
}

func cmApply(x *compatCall, dry bool) error {
	e := &haEdit{compatCall: x}
	if err := e.load(); err != nil {
		return err
	}
	r, err := cmImport(x, e.cfg)
	if err != nil {
		return err
	}
	// A new package stays down with switching off, as in Serviceguard. Until that is set, it is frozen.
	var added []string
	for _, g := range r.Config.GetGroups() {
		p, old := g.GetPackage(), byName(e.cfg.Groups, g.GetName())
		switch {
		case old != nil && old.GetPackage() == nil:
			return exists("group", g.GetName())
		case old != nil: // the file has no place for it
			p.Takeover = old.GetPackage().GetTakeover()
		case !dry && !p.GetFrozen() && p.GetType() != v1.PackageType_PACKAGE_TYPE_SYSTEM_MULTI_NODE:
			g.Frozen, p.Frozen, added = true, true, append(added, g.GetName())
		}
	}
	x.In = bytes.NewReader(r.YAML())
	err = x.aloud("apply --file=-", []string{fmt.Sprint("--base-revision=", e.cfg.GetRevision()),
		fmt.Sprint("--dry-run=", dry)})
	for _, name := range added {
		for _, command := range []string{"package disable", "group unfreeze"} {
			if err == nil {
				err = x.native(command, nil, name)
			}
		}
		if err == nil {
			x.printf("%s is halted: start it with cmrunpkg %[1]s and cmmodpkg -e %[1]s", name)
		}
	}
	return err
}

// cmImport translates the files that the options name, and refuses what would leave a package incomplete.
func cmImport(x *compatCall, base *v1.Configuration) (*foreign.Result, error) {
	paths := slices.Concat(x.options["-C"], x.options["-P"])
	if x.has("-p") {
		list, err := readFile(x.value("-p"))
		if err != nil {
			return nil, usage("%v", err)
		}
		for line := range strings.Lines(strings.TrimPrefix(string(list), "\ufeff")) {
			if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
				paths = append(paths, line)
			}
		}
	}
	if len(paths) == 0 {
		return nil, usage("name the files with -C, -P or -p").then("holdfast doctor checks the running cluster")
	}
	files, err := x.foreignFiles(paths, false, "")
	if err != nil {
		return nil, usage("%v", err)
	}
	o := foreign.Machine(x.ctx, "")
	if x.has("-C") {
		if err := sameNodes(serviceguard.Import(files[:1], o).Config, base); err != nil {
			return nil, err
		}
	}
	o.Base, o.Subnets = base, knownSubnets(base)
	r := serviceguard.Import(files, o)
	if len(r.Errors) > 0 {
		return nil, badConfig(r.Errors)
	}
	if r.Report.Worst() > foreign.Note || x.has("-v") {
		r.Report.Write(x.Err, false)
	}
	if r.Report.Worst() == foreign.Severe {
		return nil, &failure{code: errcode.BadConfig, message: "a package would be incomplete; nothing was changed",
			next: "holdfast import serviceguard translates what it can, for you to complete"}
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
	return usage("the file has another name, other nodes or other heartbeat addresses than the cluster").then(
		"holdfast node token adds a node, holdfast node remove removes one, and holdfast apply changes links")
}

func cmgetconf() compatTool {
	return compatTool{name: "cmgetconf", short: "Write the file of the cluster or of a package", native: "export",
		getopt: true,
		forms: []compatForm{{"[-v LEVEL] [-K] [-c CLUSTER] [-p PACKAGE] [FILE]", "export", func(x *compatCall) error {
			cfg, err := x.cmCluster()
			if err != nil {
				return err
			}
			if !x.has("-p") {
				return x.writeOut(x.operand(0), cmClusterFile(cfg))
			}
			p := byName(cfg.GetGroups(), x.value("-p")).GetPackage()
			if p == nil {
				return cmp.Or[error](allThere("package", cfg.GetGroups(), x.value("-p")),
					usage("%s is a group, and has no package file", x.value("-p")).then("holdfast export prints it"))
			}
			return x.writeOut(x.operand(0), serviceguard.WritePackage(p))
		}}}}
}

// cmCluster is the configuration as it was written, if -c names this cluster.
func (x *compatCall) cmCluster() (*v1.Configuration, error) {
	m, err := call(x.ctx, x.c, x.c.config.Export, &v1.ExportRequest{HideSecrets: true})
	if name := m.GetConfiguration().GetCluster().GetName(); err == nil && !chosen(x.options["-c"], name) {
		return nil, notThere("cluster", x.value("-c"), []string{name})
	}
	return m.GetConfiguration(), err
}

func (x *compatCall) writeOut(path string, text []byte) error {
	if path != "" {
		return atomicfile.Write(path, text, 0o600)
	}
	_, err := x.Out.Write(text)
	return err
}

func cmClusterFile(cfg *v1.Configuration) []byte {
	text := fmt.Appendf(nil, "# Timers, tie-breakers and fence devices are in what holdfast export prints.\n"+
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

func cmquerycl() compatTool {
	const point = "holdfast quorum add adds an arbiter or a lock disk"
	return compatTool{name: "cmquerycl", short: "List the nodes and their networks", native: "setup", getopt: true,
		forms:   []compatForm{{"[-v] [-c CLUSTER] [-n NODE]... [-C FILE]", "node list", cmQuery}},
		instead: map[string]string{"-q": point, "-L": point, "-w": "holdfast link list shows which networks work"}}
}

func cmQuery(x *compatCall) error {
	cfg, err := x.cmCluster()
	if err != nil {
		return err
	}
	if err := allThere("node", cfg.Nodes, x.options["-n"]...); err != nil {
		return explain(err).then("Holdfast knows only its members: holdfast node token adds a machine")
	}
	cfg.Nodes = slices.DeleteFunc(cfg.Nodes, func(n *v1.Node) bool { return !chosen(x.options["-n"], n.Name) })
	if x.has("-C") {
		return x.writeOut(x.value("-C"), cmClusterFile(cfg))
	}
	x.printf("\n%-14s %s\n%s", "Cluster Name", "Node Name", cfg.GetCluster().GetName())
	for _, n := range cfg.Nodes {
		x.printf("%14s %s", "", n.Name)
		for _, l := range n.Links {
			if x.has("-v") {
				x.printf("%16s %-12s %s", "", l.Name, hostOf(l))
			}
		}
	}
	return nil
}
