package vxvm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
)

func vxprint() vxTool {
	return vxTool{Name: "vxprint", short: "Print the records of disk groups", native: "dg show",
		options: "AGdvpshrtlnqQ", Forms: []vxForm{{"[-AGdvps] [-hr] [-tln] [-qQ] [NAME...]", (*vxCall).print}}}
}

// A vxKind of record, with the option that selects it, its title under -l and its columns under -t.
type vxKind struct{ tag, option, title, columns string }

var (
	vxGroupKind     = &vxKind{"dg", "G", "Group", "NCONFIG NLOG MINORS GROUP-ID"}
	vxDiskKind      = &vxKind{"dm", "d", "Disk", "DEVICE TYPE PRIVLEN PUBLEN STATE"}
	vxVolumeKind    = &vxKind{"v", "v", "Volume", "RVG/VSET/CO KSTATE STATE LENGTH READPOL PREFPLEX UTYPE"}
	vxPlexKind      = &vxKind{"pl", "p", "Plex", "VOLUME KSTATE STATE LENGTH LAYOUT NCOL/WID MODE"}
	vxSubdiskKind   = &vxKind{"sd", "s", "Subdisk", "PLEX DISK DISKOFFS LENGTH [COL/]OFF DEVICE MODE"}
	vxSubvolumeKind = &vxKind{"sv", "s", "Subvolume", "PLEX VOLNAME NVOLLAYR LENGTH [COL/]OFF AM/NM MODE"}

	vxKinds = []*vxKind{vxGroupKind, vxDiskKind, vxVolumeKind, vxPlexKind, vxSubdiskKind, vxSubvolumeKind}
)

func (x *vxCall) print() error {
	groups, err := x.showGroups()
	if err != nil {
		return err
	}
	selected := make([][]*vxRecord, len(groups))
	for i, g := range groups {
		records, err := vxRecords(g)
		if err != nil {
			return err
		}
		selected[i] = x.selectRecords(records, false)
	}
	for _, name := range x.operands {
		if !slices.ContainsFunc(slices.Concat(selected...), func(r *vxRecord) bool { return r.name == name }) {
			return tool.NotListed("record", name, "holdfast vxprint")
		}
	}
	gap := ""
	for i, records := range selected {
		if len(records) == 0 {
			continue
		}
		if !x.has("g") && !x.has("Q") && !x.has("n") {
			fmt.Fprintf(x.Out, "%sDisk group: %s\n\n", gap, groups[i].GetGroup().GetName())
		}
		x.printRecords(records)
		gap = "\n"
	}
	return nil
}

// selectRecords flattens the trees. inherited: the record above these was selected with its hierarchy.
func (x *vxCall) selectRecords(records []*vxRecord, inherited bool) (list []*vxRecord) {
	anyKind := !slices.ContainsFunc(vxKinds, func(k *vxKind) bool { return x.has(k.option) })
	hierarchy := x.has("h") || x.has("r") || anyKind && !x.has("t") && !x.has("l") && !x.has("n")
	for _, r := range records {
		named := len(x.operands) == 0 || slices.Contains(x.operands, r.name)
		wanted := inherited || named && (anyKind || x.has(r.kind.option))
		if wanted {
			list = append(list, r)
		}
		list = append(list, x.selectRecords(r.below, wanted && hierarchy)...)
	}
	return list
}

func (x *vxCall) printRecords(records []*vxRecord) {
	x.printHeaders(records)
	for i, r := range records {
		if i > 0 && !x.has("n") &&
			(x.has("l") || r.kind != records[i-1].kind && (r.kind == vxDiskKind || r.kind == vxVolumeKind)) {
			fmt.Fprintln(x.Out)
		}
		switch {
		case x.has("n"):
			fmt.Fprintln(x.Out, r.name)
		case x.has("l"):
			for _, line := range append([]string{r.kind.title + ": " + r.name}, r.long...) {
				label, text, _ := strings.Cut(line, " ")
				fmt.Fprintf(x.Out, "%-9s %s\n", label, text)
			}
		case x.has("t"):
			x.printLine(r.kind.tag, r.name, r.typed)
		default:
			x.printLine(r.kind.tag, r.name, append(r.common[:], "", ""))
		}
	}
}

func (x *vxCall) printHeaders(records []*vxRecord) {
	switch {
	case x.has("q") || x.has("n") || x.has("l"):
	case x.has("t"):
		for _, k := range vxKinds {
			if slices.ContainsFunc(records, func(r *vxRecord) bool { return r.kind == k }) {
				x.printLine(strings.ToUpper(k.tag), "NAME", strings.Fields(k.columns))
			}
		}
		fmt.Fprintln(x.Out)
	default:
		x.printLine("TY", "NAME", strings.Fields("ASSOC KSTATE LENGTH PLOFFS STATE TUTIL0 PUTIL0"))
	}
}

// printLine has the original's fixed columns: a long field pushes the next one, and later ones catch up.
func (x *vxCall) printLine(tag, name string, fields []string) {
	starts := []int{16, 29, 38, 47, 56, 65, 73}
	if x.has("t") {
		starts[5], starts[6] = 66, 75
	}
	line := fmt.Sprintf("%-2s %s", tag, name)
	for i, f := range fields {
		line = fmt.Sprintf("%-*s %s", starts[i]-1, line, cmp.Or(f, "-"))
	}
	fmt.Fprintln(x.Out, line)
}
