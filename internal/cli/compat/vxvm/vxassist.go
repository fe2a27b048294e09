package vxvm

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

const (
	VxStorage = " [DISK...] [alloc=DISKS] [mirror=CLASS]"
	VxLayout  = " [layout=LAYOUT] [nmirror=N] [ncol=N] [stripeunit=LENGTH]" + VxStorage
)

func vxassist() vxTool {
	const logs = "every mirror has a map of dirty regions already; holdfast dg draw shows it"
	return vxTool{Name: "vxassist", short: "Create and change volumes", native: "volume", options: "bf",
		Forms: append([]vxForm{
			{"[-b] make VOLUME LENGTH" + VxLayout, vxInGroup((*vxCall).makeVolume)},
			{"maxsize" + VxLayout, vxInGroup((*vxCall).maxsize)},
			{"[-b] growto VOLUME LENGTH", vxResizer(+1, false)},
			{"[-b] growby VOLUME LENGTH", vxResizer(+1, true)},
			{"-f shrinkto VOLUME LENGTH", vxResizer(-1, false)},
			{"-f shrinkby VOLUME LENGTH", vxResizer(-1, true)},
			{"[-b] mirror VOLUME" + VxStorage, (*vxCall).mirror},
			{"[-b] relayout VOLUME" + VxLayout, (*vxCall).relayout},
			{"[-b] move VOLUME !DISK [DISK...]", vxInGroup((*vxCall).move)},
			{"remove volume VOLUME", func(x *vxCall) error {
				return x.native("volume delete", nil, x.qualified(x.operands[0]))
			}},
		}, vxassistSnapshots()...),
		instead: map[string]string{
			"addlog": logs, "logtype": logs, "nlog": logs,
			"convert": "holdfast volume relayout changes between all layouts",
			"maxgrow": "holdfast volume largest shows how much fits",
			"remove":  "holdfast plex remove removes a mirror, holdfast volume delete a volume",
			"settag":  "holdfast volume set --tag sets tags",
		}}
}

// rules are the layout and storage attributes. Counts such as +1 are relative to base.
func (x *vxCall) rules(disks []string, base *v1.VolumeRules) (*v1.VolumeRules, error) {
	r := &v1.VolumeRules{Disks: slices.Concat(disks, vxList(x.attributes["alloc"])),
		Apart: vxList(x.attributes["mirror"])}
	words := slices.DeleteFunc(vxList(x.attributes["layout"]), func(w string) bool { return w == "log" })
	slices.Sort(words)
	switch r.Layout = strings.Join(words, "-"); r.Layout {
	case "", "concat", "stripe", "mirror", "mirror-stripe", "stripe-mirror":
	case "concat-mirror", "mirror-concat":
		r.Layout = "mirror"
	default:
		return nil, kit.Usage("layout=%s is not supported; there are concat, stripe, mirror, mirror-stripe and "+
			"stripe-mirror", x.attributes["layout"])
	}
	var err error
	if r.Mirrors, err = x.number("nmirror", base.GetMirrors()); err != nil {
		return nil, err
	}
	if r.Columns, err = x.number("ncol", base.GetColumns()); err != nil {
		return nil, err
	}
	// To the original, concat and stripe describe each plex, and say nothing of their number.
	if cmp.Or(r.Mirrors, base.GetMirrors()) > 1 {
		r.Layout = cmp.Or(map[string]string{"concat": "mirror", "stripe": "mirror-stripe"}[r.Layout], r.Layout)
	}
	if text := x.attributes["stripeunit"]; text != "" {
		unit, err := vxBytes(text)
		if r.StripeUnit = uint32(unit); err != nil || int64(r.StripeUnit) != unit {
			return nil, kit.Usage("stripeunit=%s is no stripe unit; write one such as 64k", text)
		}
	}
	return r, nil
}

func vxList(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }

// number is a count among the attributes; 0: it is not given.
func (x *vxCall) number(key string, base uint32) (uint32, error) {
	text := x.attributes[key]
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(text, 10, 16)
	if text[0] == '+' || text[0] == '-' {
		n += int64(base)
	}
	if err != nil || n < 1 {
		return 0, kit.Usage("%s=%s must come to a whole number above 0", key, text)
	}
	return uint32(n), nil
}

func vxRuleFlags(r *v1.VolumeRules) []string {
	return []string{"--layout=" + r.Layout, fmt.Sprint("--mirrors=", r.Mirrors), fmt.Sprint("--columns=", r.Columns),
		fmt.Sprint("--stripe-unit=", r.StripeUnit), "--disk=" + strings.Join(r.Disks, ","),
		"--apart=" + strings.Join(r.Apart, ",")}
}

// makeVolume also attaches it: scripts go on with mkfs.
func (x *vxCall) makeVolume() error {
	length, err := vxBytes(x.operands[1])
	if err != nil {
		return err
	}
	r, err := x.rules(x.operands[2:], nil)
	if err != nil {
		return err
	}
	volume := x.qualified(x.operands[0])
	if err := x.native("volume create", append(vxRuleFlags(r), fmt.Sprint("--size=", length)), volume); err != nil {
		return err
	}
	return x.native("volume attach", nil, volume)
}

func (x *vxCall) maxsize() error {
	r, err := x.rules(x.operands, nil)
	if err != nil {
		return err
	}
	m, err := kit.Call(x.ctx, x.v.Client, x.v.Volumes.Largest, &v1.LargestVolumeRequest{Group: x.group(), Rules: r})
	if err == nil {
		fmt.Fprintf(x.Out, "Maximum volume size: %s (%dMb)\n", sectors(m.GetSize()), m.GetSize()>>20)
	}
	return err
}

func vxResizer(direction int64, relative bool) func(*vxCall) error {
	return func(x *vxCall) error { return x.resize(x.operands[1], direction, relative, x.flagIf("f", "--force")) }
}

// resize the first operand. A direction other than 0 refuses the opposite one.
func (x *vxCall) resize(text string, direction int64, relative bool, flags []string) error {
	length, err := vxBytes(text)
	if err != nil {
		return err
	}
	v, err := x.showVolume(x.operands[0])
	if err != nil {
		return err
	}
	if relative {
		length = v.GetSize() + direction*length
	}
	if length <= 0 || (length-v.GetSize())*direction < 0 {
		return kit.Usage("volume %s has %s sectors, and cannot %s to %s", v.GetName(), sectors(v.GetSize()),
			map[int64]string{+1: "grow", -1: "shrink"}[direction], sectors(length))
	}
	return x.native("volume resize", flags, x.qualified(x.operands[0]), fmt.Sprint(length))
}

func vxresize() vxTool {
	return vxTool{Name: "vxresize", short: "Resize a volume with its file system", native: "volume resize",
		options: "bsx", Forms: []vxForm{{"[-bsx] VOLUME LENGTH", func(x *vxCall) error {
			text := x.operands[1]
			grow, shrink := text[0] == '+', text[0] == '-'
			relative, direction := grow || shrink, int64(0)
			if relative {
				text = text[1:]
			}
			switch grow, shrink = grow || x.has("x"), shrink || x.has("s"); {
			case grow && shrink:
				return kit.Usage("-x and +LENGTH grow a volume, -s and -LENGTH shrink it: give only one kind")
			case grow:
				direction = +1
			case shrink:
				direction = -1
			}
			return x.resize(text, direction, relative, []string{"--fs"})
		}}}}
}

func (x *vxCall) mirror() error {
	r, err := x.rules(x.operands[1:], nil)
	if err != nil {
		return err
	}
	q := &v1.AddMirrorRequest{Volume: x.qualified(x.operands[0]), Disks: r.Disks, Apart: r.Apart}
	m, err := kit.Call(x.ctx, x.v.Client, x.v.Volumes.AddMirror, q)
	if err != nil {
		return err
	}
	return x.awaitPlexes(m.GetVolume())
}

// awaitPlexes waits for those that are named or being copied to, unless -b is given. The end of their tasks is not
// enough: a script that goes on may remove the only complete copy.
func (x *vxCall) awaitPlexes(v *v1.VolumeInfo, named ...string) error {
	awaited := slices.DeleteFunc(v.GetPlexes(), func(p *v1.PlexInfo) bool {
		return !vxCopying(p) && !slices.Contains(named, vxPlexName(p.GetVolume(), p.GetNumber()))
	})
	x.options["g"] = v.GetGroup()
	progress := &kit.Progress{A: x.App}
	defer progress.End()
	for len(awaited) > 0 && !x.has("b") {
		now, err := x.showVolume(v.GetName())
		if err != nil {
			return err
		}
		name := vxPlexName(awaited[0].GetVolume(), awaited[0].GetNumber())
		switch p := vxFindPlex(now, name); {
		case p.GetState() == states.PlexActive:
			awaited = awaited[1:]
		case !vxCopying(p) || kit.IsDisabled(now):
			return &kit.Failure{Code: errcode.Failed,
				Message: "plex " + name + " is not complete, and is not being copied",
				Next:    "holdfast volume show " + x.qualified(v.GetName()) + " says why"}
		default:
			if x.Terminal {
				progress.Show(name + ": " + kit.Size(p.GetMissing()) + " to copy")
			}
			x.pause(kit.PollEvery)
		}
	}
	return nil
}

func (x *vxCall) relayout() error {
	v, err := x.showVolume(x.operands[0])
	if err != nil {
		return err
	}
	x.options["g"] = v.GetGroup()
	groups, err := x.showGroups()
	if err != nil {
		return err
	}
	tree, err := vxTree(groups[0], v.GetName())
	if err != nil {
		return err
	}
	r, err := x.rules(x.operands[1:], tree.GetRules())
	if err != nil {
		return err
	}
	return x.native("volume relayout", append(vxRuleFlags(r), x.waitFlag()), x.qualified(v.GetName()))
}

func (x *vxCall) waitFlag() string { return fmt.Sprint("--wait=", !x.has("b")) }

func (x *vxCall) move() error {
	if x.operands[1][0] != '!' {
		return kit.Usage("name the disk to leave first, as '!%s'", x.operands[1])
	}
	flags := []string{x.waitFlag()}
	for _, disk := range x.operands[1:] {
		if from, leave := strings.CutPrefix(disk, "!"); leave {
			flags = append(flags, "--from="+from)
		} else {
			flags = append(flags, "--to="+disk)
		}
	}
	return x.native("volume move", flags, x.qualified(x.operands[0]))
}
