package vxvm

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// dmpEnclosure holds all disks, as in DMP those do that no array library claims.
const dmpEnclosure = "disk"

var dmpPolicies = map[string]string{
	"least-queue": "MinimumQ", "round-robin": "Round-Robin", "latency": "Adaptive", "active-passive": "Single-Active",
}

func VxdmpadmCommand(a *kit.App) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "vxdmpadm [-f] OPERATION [SELECTION]", Short: "Veritas-style command for holdfast path", Hidden: true,
		Long: `  getsubpaths | getdmpnode | listctlr | iostat show [SELECTION]
  [-f] disable | enable path=NAME | ctlr=NAME
  getattr enclosure disk | dmpnode NAME iopolicy
  setattr enclosure disk | dmpnode NAME iopolicy=minimumq | round-robin | adaptive | singleactive

SELECTION is all, dmpnodename=NAME, nodename=PATH, pathname=PATH, ctlr=NAME or enclosure=disk.`,
	}
	c.Flags().BoolVarP(&force, "force", "f", false, "disable also the last path")
	c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return dmpUnknown(err.Error()) })
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		if len(args) == 0 {
			return c.Help()
		}
		return dmp{a, v, force}.run(ctx, args)
	})
	return c
}

func dmpUnknown(what string) error {
	return kit.Usage("vxdmpadm does not know %q here; use holdfast path list for states and statistics, and "+
		"holdfast path --help for the rest", what)
}

type dmp struct {
	*kit.App
	v     *kit.VolumeClient
	force bool
}

// A dmpPath is a path with its disk.
type dmpPath struct {
	*v1.PathInfo
	disk *v1.MultipathDisk
}

func (p dmpPath) name() string { return filepath.Base(p.GetDevice()) }
func (p dmpPath) node() string { return cmp.Or(p.disk.GetName(), filepath.Base(p.disk.GetDevice())) }
func (p dmpPath) ctlr() string { return strings.Replace(p.GetController(), "host", "c", 1) }

func dmpWorks(p *v1.PathInfo) bool { return terms.PathWorks(p.GetState()) }

func dmpState(enabled bool) string {
	if enabled {
		return "ENABLED"
	}
	return "DISABLED"
}

func (d dmp) run(ctx context.Context, args []string) error {
	verb, rest, attribute := args[0], args[1:], ""
	switch {
	case verb == "iostat" && len(rest) > 0:
		verb, rest = verb+" "+rest[0], rest[1:]
	case (verb == "getattr" || verb == "setattr") && len(rest) == 3:
		rest, attribute = []string{rest[0] + "=" + rest[1]}, rest[2]
	}
	show := map[string]func([]dmpPath){
		"getsubpaths": func(paths []dmpPath) { d.subpaths(paths, strings.Join(rest, "")) },
		"getdmpnode":  d.nodes, "listctlr": d.controllers, "iostat show": d.statistics,
		"iostat start": func([]dmpPath) {}, // they are always gathered
	}[verb]
	if verb == "getattr" && attribute == "iopolicy" {
		show = func(paths []dmpPath) { d.policies(paths, strings.HasPrefix(rest[0], "enclosure=")) }
	}
	policy, setsPolicy := strings.CutPrefix(verb+" "+attribute, "setattr iopolicy=")
	if show == nil && !setsPolicy && (verb != "enable" && verb != "disable" || len(rest) == 0) {
		return dmpUnknown(strings.Join(args, " "))
	}
	paths, err := d.selected(ctx, rest)
	switch {
	case err != nil:
		return err
	case setsPolicy:
		return d.setPolicy(ctx, paths, policy)
	case show == nil:
		return d.setPaths(ctx, paths, verb == "disable")
	}
	show(paths)
	return nil
}

// selected are the paths that fit all terms.
func (d dmp) selected(ctx context.Context, terms []string) (paths []dmpPath, _ error) {
	m, err := kit.Call(ctx, d.v.Client, d.v.Paths.List, &v1.ListPathsRequest{})
	if err != nil {
		return nil, err
	}
	for _, disk := range m.GetDisks() {
		for _, p := range disk.GetPaths() {
			paths = append(paths, dmpPath{p, disk})
		}
	}
	fields := map[string]func(dmpPath) string{
		"path": dmpPath.name, "pathname": dmpPath.name, "nodename": dmpPath.name, "ctlr": dmpPath.ctlr,
		"dmpnode": dmpPath.node, "dmpnodename": dmpPath.node, "enclosure": func(dmpPath) string { return dmpEnclosure },
	}
	for _, term := range terms {
		if term == "all" {
			continue
		}
		key, list, _ := strings.Cut(term, "=")
		field, wanted := fields[key], strings.Split(list, ",")
		if field == nil || slices.Contains(wanted, "") {
			return nil, dmpUnknown(term)
		}
		var names []string
		for _, p := range paths {
			names = append(names, field(p))
		}
		for _, name := range wanted {
			if !slices.Contains(names, name) {
				return nil, kit.NotThere(key, name, slices.Compact(slices.Sorted(slices.Values(names))))
			}
		}
		paths = slices.DeleteFunc(paths, func(p dmpPath) bool { return !slices.Contains(wanted, field(p)) })
	}
	return paths, nil
}

// onePerDisk of the paths.
func onePerDisk(paths []dmpPath) []dmpPath {
	return slices.CompactFunc(slices.Clone(paths), func(p, q dmpPath) bool { return p.disk == q.disk })
}

func (d dmp) ruled(head string, rows [][]string) {
	var b strings.Builder
	kit.Table(&b, append([][]string{strings.Fields(head)}, rows...)...)
	first, rest, _ := strings.Cut(b.String(), "\n")
	fmt.Fprintf(d.Out, "%s\n%s\n%s", first, strings.Repeat("=", len(first)), rest)
}

// subpaths has columns that depend on the selection.
func (d dmp) subpaths(paths []dmpPath, selection string) {
	head := "DMPNODENAME ENCLR-NAME CTLR"
	var rows [][]string
	for _, p := range paths {
		state := dmpState(dmpWorks(p.PathInfo)) + map[string]string{"active": "(A)", "disabled": "(M)"}[p.GetState()]
		kind, known := map[string]string{"": "", "active/optimized": "PRIMARY", "optimized": "PRIMARY"}[p.GetAccess()]
		if !known {
			kind = "SECONDARY"
		}
		where := []string{p.node(), dmpEnclosure, p.ctlr()}
		if strings.HasPrefix(selection, "dmpnodename=") {
			head, where = "CTLR-NAME ENCLR-TYPE ENCLR-NAME", []string{p.ctlr(), "Disk", dmpEnclosure}
		} else if strings.HasPrefix(selection, "ctlr=") {
			head, where = "DMPNODENAME ENCLR-TYPE ENCLR-NAME", []string{p.node(), "Disk", dmpEnclosure}
		}
		rows = append(rows, slices.Concat([]string{p.name(), state, kind}, where, []string{""}))
	}
	d.ruled("NAME STATE[A] PATH-TYPE[M] "+head+" ATTRS", rows)
}

func (d dmp) nodes(paths []dmpPath) {
	var rows [][]string
	for _, p := range onePerDisk(paths) {
		all, down := len(p.disk.GetPaths()), len(slices.DeleteFunc(slices.Clone(p.disk.GetPaths()), dmpWorks))
		rows = append(rows, []string{
			p.node(), dmpState(down < all), "Disk", fmt.Sprint(all), fmt.Sprint(all - down), fmt.Sprint(down),
			dmpEnclosure,
		})
	}
	d.ruled("NAME STATE ENCLR-TYPE PATHS ENBL DSBL ENCLR-NAME", rows)
}

func (d dmp) controllers(paths []dmpPath) {
	works := map[string]bool{}
	for _, p := range paths {
		works[p.ctlr()] = works[p.ctlr()] || dmpWorks(p.PathInfo)
	}
	var rows [][]string
	for _, name := range slices.Sorted(maps.Keys(works)) {
		rows = append(rows, []string{name, "Disk", dmpState(works[name]), dmpEnclosure})
	}
	d.ruled("CTLR-NAME ENCLR-TYPE STATE ENCLR-NAME", rows)
}

func (d dmp) statistics(paths []dmpPath) {
	average := func(sum time.Duration, n int64) float64 { return sum.Seconds() * 1000 / float64(max(n, 1)) }
	fmt.Fprintf(d.Out, "%-12s %21s %25s %17s\n", "", "OPERATIONS", "BLOCKS", "AVG TIME(ms)")
	fmt.Fprintf(d.Out, "%-12s %10s %10s %12[2]s %12[3]s %8[2]s %8[3]s\n", "PATHNAME", "READS", "WRITES")
	for _, p := range paths {
		fmt.Fprintf(d.Out, "%-12s %10d %10d %12d %12d %8.2f %8.2f\n",
			p.name(), p.GetReads(), p.GetWrites(), p.GetReadBytes()/512, p.GetWriteBytes()/512,
			average(p.GetReadTime().AsDuration(), p.GetReads()), average(p.GetWriteTime().AsDuration(), p.GetWrites()))
	}
}

// policies of disks, or those that occur in the enclosure.
func (d dmp) policies(paths []dmpPath, enclosure bool) {
	head := "DMPNODENAME"
	var rows [][]string
	for _, p := range onePerDisk(paths) {
		row := []string{p.node(), "MinimumQ", cmp.Or(dmpPolicies[p.disk.GetPolicy()], p.disk.GetPolicy())}
		if enclosure {
			head, row[0] = "ENCLR_NAME", dmpEnclosure
		}
		if !slices.ContainsFunc(rows, func(r []string) bool { return slices.Equal(r, row) }) {
			rows = append(rows, row)
		}
	}
	d.ruled(head+" DEFAULT CURRENT", rows)
}

// dmpManages refuses a change before any part of it is made.
func dmpManages(paths []dmpPath) error {
	for _, p := range paths {
		if dmpPolicies[p.disk.GetPolicy()] == "" {
			return kit.Usage("%s manages the paths of %s: select other disks", p.disk.GetPolicy(), p.node())
		}
	}
	return nil
}

func (d dmp) setPolicy(ctx context.Context, paths []dmpPath, name string) error {
	policy := map[string]string{
		"minimumq": terms.PolicyLeastQueue, "round-robin": terms.PolicyRoundRobin,
		"singleactive": terms.PolicyActivePassive,
		"adaptive":     terms.PolicyLatency, "adaptiveminq": terms.PolicyLatency,
	}[strings.ToLower(name)]
	if policy == "" {
		return kit.Usage("iopolicy is minimumq, round-robin, adaptive or singleactive here; see holdfast path policy")
	}
	if err := dmpManages(paths); err != nil {
		return err
	}
	for _, p := range onePerDisk(paths) {
		q := &v1.SetPathPolicyRequest{Disk: p.disk.GetId(), Policy: policy}
		if _, err := kit.Call(ctx, d.v.Client, d.v.Paths.SetPolicy, q); err != nil {
			return err
		}
	}
	return nil
}

func (d dmp) setPaths(ctx context.Context, paths []dmpPath, disabled bool) error {
	if err := dmpManages(paths); err != nil {
		return err
	}
	for _, p := range onePerDisk(paths) {
		stays := func(o *v1.PathInfo) bool { return dmpWorks(o) && !slices.Contains(paths, dmpPath{o, p.disk}) }
		if disabled && !d.force && !slices.ContainsFunc(p.disk.GetPaths(), stays) {
			return kit.Usage("disk %s would have no working path: enable or repair one first; with -f it fails",
				p.node())
		}
	}
	for _, p := range paths {
		q := &v1.SetPathRequest{Device: p.GetDevice(), Disabled: disabled, Force: d.force}
		if _, err := kit.Call(ctx, d.v.Client, d.v.Paths.SetPath, q); err != nil {
			return err
		}
	}
	return nil
}
