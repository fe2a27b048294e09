package groupcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/foreign/pacemaker"
	"github.com/holdfast-ha/holdfast/internal/foreign/serviceguard"
	"github.com/holdfast-ha/holdfast/internal/foreign/vcs"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

// reportFlags steer the report of a translation, in either direction.
type reportFlags struct {
	explain bool
	accept  string
}

var acceptable = map[string]foreign.Severity{"note": foreign.Note, "warning": foreign.Warning, "severe": foreign.Severe}

func (f *reportFlags) add(c *cobra.Command) {
	c.Flags().BoolVar(&f.explain, "explain", false, "list every place in the report, and explain the notes too")
	c.Flags().StringVar(&f.accept, "accept", "note", "exit with 0 up to this severity: note, warning or severe")
	kit.Must(c.RegisterFlagCompletionFunc("accept",
		cobra.FixedCompletions(foreign.Keys(acceptable), cobra.ShellCompDirectiveNoFileComp)))
}

func (f *reportFlags) check(c *cobra.Command) error {
	if acceptable[f.accept] == 0 {
		return kit.Usage("--accept %s: use note, warning or severe", f.accept).Hint(c)
	}
	return nil
}

// write prints the findings, and a last line that begins with what was done.
func (f *reportFlags) write(w io.Writer, r *foreign.Report, done string) {
	r.Write(w, f.explain)
	fmt.Fprintf(w, "%s: %d severe, %s, %s\n", done, r.Count(foreign.Severe),
		foreign.Plural(r.Count(foreign.Warning), "warning"), foreign.Plural(r.Count(foreign.Note), "note"))
	if !f.explain && len(r.Findings) > 0 {
		fmt.Fprintln(w, "  --explain lists every place, and explains the notes too")
	}
}

func (f *reportFlags) exit(r *foreign.Report) error {
	switch worst := r.Worst(); {
	case worst <= acceptable[f.accept]:
		return nil
	case worst == foreign.Warning:
		return &kit.Exit{Status: errcode.ExitWarnings}
	}
	return &kit.Exit{Status: errcode.ExitSevere}
}

func exportVCS(a *kit.App, cfg *v1.Configuration, flags reportFlags) error {
	main, report := vcs.Export(cfg)
	if _, err := a.Out.Write(cf.Write(main)); err != nil {
		return err
	}
	if len(report.Findings) > 0 {
		flags.write(a.Err, report, "exported "+foreign.Plural(len(main.Groups), "group"))
	}
	return flags.exit(report)
}

type importFlags struct {
	reportFlags
	out, root, scripts   string
	base, nodes, subnets []string
	sites                []string
	frozen, keepAgents   bool
}

func importCommand(a *kit.App) *cobra.Command {
	f := new(importFlags)
	fromVCS := importer(a, f, vcs.Import, &cobra.Command{
		Use: "vcs MAIN.CF [TYPES.CF...]", Short: "Translate the configuration of Veritas Cluster Server",
		Example: "  holdfast import vcs /etc/VRTSvcs/conf/config/main.cf --base new.yaml --out imported.yaml",
	})
	fromServiceguard := importer(a, f, serviceguard.Import, &cobra.Command{
		Use:     "serviceguard PATH...",
		Short:   "Translate Serviceguard's cluster file and packages, or directories of them",
		Example: "  holdfast import serviceguard cluster.ascii packages --subnet 10.1.2.0/24 --out imported.yaml",
	})
	fromServiceguard.Flags().StringArrayVar(&f.subnets, "subnet", nil,
		"a subnet with its prefix length, which the files leave out; may be given more than once")
	fromServiceguard.Flags().StringVar(&f.scripts, "scripts", "",
		"write the scripts that packages need into this directory, for you to copy to all nodes")
	fromPacemaker := importer(a, f, pacemaker.Import, &cobra.Command{
		Use:     "pacemaker FILE [COROSYNC.CONF]",
		Short:   "Translate a CIB, or what pcs config or crm configure show prints",
		Example: "  holdfast import pacemaker cib.xml /etc/corosync/corosync.conf --out imported.yaml",
	})
	fromPacemaker.Flags().BoolVar(&f.keepAgents, "keep-agents", false,
		"keep the OCF agents IPaddr2, Filesystem, pgsql and pgsqlms instead of bundled types")
	fromPacemaker.Flags().StringSliceVar(&f.sites, "sites", nil,
		"the clusters between which tickets move, this one included; the same list at each")
	return kit.Grouped(&cobra.Command{
		Use: "import", Short: "Translate the configuration of another cluster product",
		Long: `Translate the files of another cluster product into documents for apply, and report
everything that has no equal. It needs no cluster, and changes none.

The exit status is 0 with notes only, 8 with warnings, and 9 with severe findings. If the
files have errors, it lists them all, writes nothing and exits with 2.`,
	}, fromVCS, fromServiceguard, fromPacemaker)
}

func importer(a *kit.App, f *importFlags, translate foreign.Importer, c *cobra.Command) *cobra.Command {
	c.Args = kit.Args(1, 10_000)
	c.ValidArgsFunction = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault) // files
	c.RunE = func(c *cobra.Command, paths []string) error {
		if a.Output == "yaml" {
			a.Output = "table"
			return kit.Usage("-o yaml: use table or json; the documents are YAML in any case").Hint(c)
		}
		if err := f.check(c); err != nil {
			return err
		}
		o, err := importOptions(c.Context(), a, f)
		if err != nil {
			return err
		}
		files, err := ForeignFiles(a, paths, c.Name() == "serviceguard", f.out)
		if err != nil {
			return kit.Usage("%v", err)
		}
		r := translate(files, o)
		if len(r.Errors) > 0 {
			failed := admin.BadConfig(r.Errors)
			failed.Message = foreign.Plural(len(r.Errors), "error") + "; nothing was written"
			return failed
		}
		return imported(a, f, r)
	}
	flags := a.WithOutput(c).Flags()
	flags.Lookup("output").Usage = "format of the report: table, or json with the documents in it"
	f.add(c)
	flags.StringVar(&f.out, "out", "", "write the documents to this file, and the report to standard output")
	flags.StringArrayVar(&f.base, "base", nil, "file with what holdfast export prints on the cluster that gets them")
	flags.StringArrayVar(&f.nodes, "node", nil, "NAME=ADDRESS,ADDRESS: the links of a node, for a new cluster")
	flags.BoolVar(&f.frozen, "frozen", false, "freeze all groups, because the old cluster still runs them")
	flags.StringVar(&f.root, "root", "", "directory with a copy of the old node's agents and scripts, at their paths")
	return c
}

func importOptions(ctx context.Context, a *kit.App, f *importFlags) (o foreign.Options, err error) {
	if info, err := os.Stat(f.root); f.root != "" && (err != nil || !info.IsDir()) {
		return o, kit.Usage("--root %s: there is no such directory", f.root)
	}
	if info, err := os.Stat(f.out); err == nil && !info.Mode().IsRegular() { // it would be replaced by a file
		return o, kit.Usage("--out %s: name a regular file, or leave the flag out for standard output", f.out)
	}
	o = foreign.Machine(ctx, f.root)
	o.Frozen, o.KeepAgents, o.Addresses = f.frozen, f.keepAgents, map[string][]string{}
	if o.Sites = f.sites; len(o.Sites) == 1 {
		return o, kit.Usage("--sites %s: name two or more clusters, as in east,west", o.Sites[0])
	}
	if f.scripts != "" {
		if o.Scripts, err = filepath.Abs(f.scripts); err != nil {
			return o, err
		}
	}
	for _, node := range f.nodes {
		name, addresses, _ := strings.Cut(node, "=")
		if name == "" || addresses == "" || o.Addresses[name] != nil {
			return o, kit.Usage("--node %s: write NAME=ADDRESS,ADDRESS, once for each node", node)
		}
		o.Addresses[name] = strings.Split(strings.ReplaceAll(addresses, " ", ""), ",")
	}
	for _, subnet := range f.subnets {
		p, err := netip.ParsePrefix(subnet)
		if err != nil {
			return o, kit.Usage("--subnet %s: write it like 10.1.2.0/24", subnet)
		}
		o.Subnets = append(o.Subnets, p)
	}
	if len(f.base) > 0 {
		docs, err := read(a, f.base)
		if err != nil {
			return o, err
		}
		if faults := docs.Check(nil, catalog.Types(), false); len(faults) > 0 {
			return o, admin.BadConfig(faults)
		}
		o.Base = config.Complete(docs.Configuration(), catalog.Types())
	}
	return o, nil
}

// leftBehind matches the copies and logs that lie beside the files of packages.
var leftBehind = regexp.MustCompile(`(?i)(~|\.(bak|old|orig|save|swp|log|prev|rpmsave))$`)

// ForeignFiles reads what the command line names. With walk, a directory stands for Serviceguard's files in it.
func ForeignFiles(a *kit.App, paths []string, walk bool, out string) (files []source.File, err error) {
	result, _ := os.Stat(out)
	seen := map[string]bool{}
	add := func(f source.File) {
		if name := filepath.Clean(f.Name); !seen[name] {
			seen[name], files = true, append(files, f)
		}
	}
	for _, path := range paths {
		f := source.File{Name: path}
		info, err := os.Stat(path)
		switch {
		case path == "-":
			f.Name = "standard input"
			f.Bytes, err = foreign.ReadAll(a.In)
		case err != nil:
		case result != nil && os.SameFile(info, result):
			err = fmt.Errorf("--out would overwrite %s", path)
		case info.IsDir() && walk:
			if err := packageFiles(path, add); err != nil {
				return nil, err
			}
			continue
		case info.IsDir():
			err = fmt.Errorf("%s is a directory: name the file in it", path)
		default:
			f.Bytes, err = admin.ReadFile(path)
		}
		if err != nil {
			return nil, err
		}
		add(f)
	}
	return files, nil
}

func packageFiles(dir string, add func(source.File)) error {
	found := false
	// With the slash it follows a directory that is a link.
	err := filepath.WalkDir(dir+"/", func(path string, e fs.DirEntry, err error) error {
		if err != nil || leftBehind.MatchString(path) {
			return err
		}
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			return nil
		}
		f := source.File{Name: path}
		if f.Bytes, err = foreign.ReadFile(path); err == nil && serviceguard.Recognizes(f) {
			found = true
			add(f)
		}
		return err
	})
	if err == nil && !found {
		return fmt.Errorf("%s has no file with package_name or CLUSTER_NAME: cmgetconf writes them", dir)
	}
	return err
}

// imported writes the documents, the scripts and the report.
func imported(a *kit.App, f *importFlags, r *foreign.Result) error {
	for _, s := range r.Scripts {
		if err := os.MkdirAll(filepath.Dir(s.Path), 0o755); err != nil {
			return err
		}
		if err := atomicfile.Write(s.Path, []byte(s.Text), 0o700); err != nil {
			return err
		}
	}
	documents, report := r.YAML(), a.Err
	var err error
	if f.out != "" {
		report, err = a.Out, atomicfile.Write(f.out, documents, 0o600) // attributes may be passwords
	} else if a.Output != "json" {
		_, err = a.Out.Write(documents)
	}
	if err != nil {
		return err
	}
	if a.Output == "json" {
		if err := importJSON(a.Out, r); err != nil {
			return err
		}
		return f.exit(&r.Report)
	}
	resources, frozen := 0, 0
	for _, g := range config.Complete(r.Config, nil).GetGroups() {
		if resources += len(g.GetResources()); g.GetFrozen() {
			frozen++
		}
	}
	done := "imported " + foreign.Plural(len(r.Config.GetGroups()), "group")
	if frozen > 0 {
		done += fmt.Sprintf(" (%d frozen)", frozen)
	}
	f.write(report, &r.Report, done+" with "+foreign.Plural(resources, "resource"))
	return f.exit(&r.Report)
}

func importJSON(w io.Writer, r *foreign.Result) error {
	type finding struct {
		Severity string `json:"severity"`
		File     string `json:"file"`
		Line     int    `json:"line"`
		Column   int    `json:"column"`
		Object   string `json:"object"`
		What     string `json:"what"`
		Effect   string `json:"effect"`
		Meant    string `json:"meant"`
		Nearest  string `json:"nearest"`
	}
	out := struct {
		Schema    string    `json:"schema"`
		Worst     string    `json:"worst"`
		Findings  []finding `json:"findings"`
		Scripts   []string  `json:"scripts"`
		Documents string    `json:"documents"`
	}{"import/1", r.Report.Worst().String(), []finding{}, []string{}, string(r.YAML())}
	for _, f := range r.Report.Findings {
		out.Findings = append(out.Findings, finding{f.Severity.String(), f.At.File, f.At.Line, f.At.Column, f.Object,
			f.What, f.Effect, f.Meant, f.Nearest})
	}
	for _, s := range r.Scripts {
		out.Scripts = append(out.Scripts, s.Path)
	}
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(out)
}
