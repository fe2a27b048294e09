package vxvm

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// A vxTool is a command of Veritas Volume Manager, for administrators and scripts that know it. Its changes run as
// Holdfast's own commands, so that both have the same checks.
type vxTool struct {
	Name, short string
	// native is the command to look at for all that no form does.
	native string
	// options are as for getopt: a colon follows a letter that takes a value.
	options string
	Forms   []vxForm
	// instead has advice for verbs and attributes that have no form.
	instead map[string]string
}

// A vxForm is one way to call a tool.
type vxForm struct {
	// Synopsis is both the help and the grammar: -x is an option, a lower-case word stands for itself, KEY is an
	// operand and key=VALUE an attribute. Brackets mark what is optional, dots what repeats. All forms take -g.
	Synopsis string
	run      func(*vxCall) error
}

// A vxCall is a command line that fits a form.
type vxCall struct {
	*kit.App
	ctx        context.Context
	v          *kit.VolumeClient
	options    map[string]string
	operands   []string
	attributes map[string]string
}

func Tools() []vxTool {
	return []vxTool{vxassist(), vxdg(), vxdisk(), vxevac(), vxplex(), vxprint(), vxrelayout(), vxresize(), vxsnap(),
		vxstat(), vxtask(), vxvol(), vradmin(), vrstat(), vxibc(), vxrlink(), vxrvg()}
}

func Commands(a *kit.App) (all []*cobra.Command) {
	for _, t := range Tools() {
		all = append(all, vxCommand(a, t))
	}
	return all
}

func vxCommand(a *kit.App, t vxTool) *cobra.Command {
	c := &cobra.Command{Use: t.Name, Short: t.short, Hidden: true, Long: t.short + ", Veritas-style.\n"}
	for _, f := range t.Forms {
		c.Long += "\n  " + t.Name + " [-g GROUP] " + f.Synopsis
	}
	flags := c.Flags()
	flags.Bool("help", false, "help for "+t.Name) // -h means "hierarchy"
	flags.SetInterspersed(t.Name != "vxresize")   // its length may be negative
	options := map[string]string{}
	for _, option := range vxOption.FindAllString("g:"+t.options, -1) {
		letter, valued := strings.CutSuffix(option, ":")
		name, define := letter, flags.BoolFuncP
		if t.Name == "vxdg" && letter == "s" {
			name = "shared"
		}
		if valued {
			define = flags.FuncP
		}
		define(name, letter, "", func(value string) error {
			if was, twice := options[letter]; twice && was != value || value == "" {
				return fmt.Errorf("-%s needs one value", letter)
			}
			if valued || value != "false" {
				options[letter] = value
			}
			return nil
		})
		kit.Must(flags.MarkHidden(name))
	}
	c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return t.refuse(err.Error(), nil) })
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		why := fmt.Sprintf("%q is not supported", strings.Join(args, " "))
		for _, f := range t.Forms {
			x := &vxCall{App: a, ctx: ctx, v: v, options: options}
			meant, fault := x.match(f.Synopsis, args)
			if meant && fault == "" {
				return f.run(x)
			} else if meant {
				why = fmt.Sprintf("%s; the form is: %s %s", fault, t.Name, f.Synopsis)
			}
		}
		if len(args) == 0 {
			return c.Help()
		}
		return t.refuse(why, args)
	})
	return c
}

func (t vxTool) refuse(why string, args []string) error {
	f := &kit.Failure{Code: errcode.Usage, Message: t.Name + ": " + why,
		Next: fmt.Sprintf("holdfast %s --help lists its forms, and holdfast %s --help has the rest", t.Name, t.native)}
	for _, arg := range args {
		if key, _, _ := strings.Cut(arg, "="); t.instead[key] != "" {
			f.Next = t.instead[key]
			break
		}
	}
	return f
}

var (
	vxOption = regexp.MustCompile(`\w:?`)
	vxToken  = regexp.MustCompile(`\[[^]]*\]|\S+`)
)

// vxGrammar is a parsed synopsis. Its maps say whether an option or attribute is required.
type vxGrammar struct {
	verbs               []string
	options, attributes map[string]bool
	least, most         int
}

func parseSynopsis(synopsis string) vxGrammar {
	g := vxGrammar{options: map[string]bool{"g": false}, attributes: map[string]bool{}}
	for _, token := range vxToken.FindAllString(synopsis, -1) {
		required, token := token[0] != '[', strings.Trim(token, "[]")
		key, _, assigns := strings.Cut(token, "=")
		switch lower := key == strings.ToLower(key); {
		case token[0] == '-':
			for _, letter := range strings.Fields(token)[0][1:] {
				g.options[string(letter)] = required
			}
		case lower && assigns:
			g.attributes[key] = required
		case lower:
			g.verbs = append(g.verbs, token)
		default:
			if g.most++; required {
				g.least++
			}
			if strings.HasSuffix(token, "...") {
				g.most = math.MaxInt16
			}
		}
	}
	return g
}

// match sorts args into operands and attributes. meant: they have the form's verbs. Nothing is ever ignored: a script
// that asks for something unknown must not believe that it has got it.
func (x *vxCall) match(synopsis string, args []string) (meant bool, fault string) {
	g := parseSynopsis(synopsis)
	if len(args) < len(g.verbs) || !slices.Equal(args[:len(g.verbs)], g.verbs) {
		return false, ""
	}
	x.attributes = map[string]string{}
	for _, arg := range args[len(g.verbs):] {
		key, value, assigns := strings.Cut(arg, "=")
		switch {
		case arg == "":
			return true, "an argument is empty"
		case !assigns || len(g.attributes) == 0:
			x.operands = append(x.operands, arg)
		case value == "" || x.attributes[key] != "":
			return true, key + "= needs one value"
		default:
			x.attributes[key] = value
		}
	}
	fault = cmp.Or(vxMismatch("-%s", x.options, g.options), vxMismatch("%s=", x.attributes, g.attributes))
	switch {
	case fault != "":
	case len(x.operands) < g.least:
		fault = "an argument is missing"
	case len(x.operands) > g.most:
		fault = fmt.Sprintf("%q is not supported", x.operands[g.most])
	}
	return true, fault
}

func vxMismatch(format string, given map[string]string, required map[string]bool) string {
	for _, key := range slices.Sorted(maps.Keys(given)) {
		if _, known := required[key]; !known {
			return fmt.Sprintf(format, key) + " is not supported"
		}
	}
	for _, key := range slices.Sorted(maps.Keys(required)) {
		if required[key] && given[key] == "" {
			return fmt.Sprintf(format, key) + " is missing"
		}
	}
	return ""
}

func (x *vxCall) has(option string) bool { return x.options[option] != "" }

// flagIf translates an option.
func (x *vxCall) flagIf(option, flag string) []string {
	if x.has(option) {
		return []string{flag}
	}
	return nil
}

// native runs one of Holdfast's commands. Like the original tools, it prints nothing when it succeeds.
func (x *vxCall) native(command string, flags []string, operands ...string) error {
	return x.nativeInto(io.Discard, command, flags, operands...)
}

func (x *vxCall) nativeInto(out io.Writer, command string, flags []string, operands ...string) error {
	return x.RunNative(x.ctx, kit.Streams{In: x.In, Out: out, Err: x.Err, Terminal: x.Terminal}, command, flags,
		operands)
}

// vxEach runs a form for one operand after the other, up to the first error.
func vxEach(run func(x *vxCall, operand string) error) func(*vxCall) error {
	return func(x *vxCall) error {
		for _, operand := range x.operands {
			if err := run(x, operand); err != nil {
				return err
			}
		}
		return nil
	}
}

// vxInGroup runs a form that needs one disk group. Without -g that is the only one.
func vxInGroup(run func(*vxCall) error) func(*vxCall) error {
	return func(x *vxCall) error {
		names, err := x.groupNames()
		if err != nil {
			return err
		}
		if len(names) != 1 {
			return kit.Usage("%s are imported: name one with -g", human.Count(len(names), "disk group"))
		}
		x.options["g"] = names[0]
		return run(x)
	}
}

func (x *vxCall) group() string { return x.options["g"] }

// qualified is the name of an object as Holdfast's commands take it.
func (x *vxCall) qualified(name string) string {
	if x.group() == "" {
		return name
	}
	return x.group() + "/" + name
}

// groupNames has the group of -g, or all that are imported here or by a master.
func (x *vxCall) groupNames() ([]string, error) {
	if x.has("g") {
		return []string{x.group()}, nil
	}
	local, err := kit.Call(x.ctx, x.v.Client, x.v.Groups.List, &v1.ListDiskGroupsRequest{Imported: true})
	if err != nil {
		return nil, err
	}
	shared, err := kit.Call(x.ctx, x.v.Client, x.v.Groups.ShowCluster, &v1.ShowVolumeClusterRequest{})
	names := kit.NamesOf(local.GetGroups())
	for _, g := range shared.GetGroups() {
		if g.GetMaster() != "" {
			names = append(names, g.GetName())
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func (x *vxCall) showGroups() (all []*v1.ShowDiskGroupResponse, _ error) {
	names, err := x.groupNames()
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		m, err := kit.Call(x.ctx, x.v.Client, x.v.Groups.Show, &v1.ShowDiskGroupRequest{Name: name, Trees: true})
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

func (x *vxCall) showVolume(name string) (*v1.VolumeInfo, error) {
	m, err := kit.Call(x.ctx, x.v.Client, x.v.Volumes.Show, &v1.ShowVolumeRequest{Volume: x.qualified(name)})
	return m.GetVolume(), err
}

// list prints rows, the first of which is a header that -q leaves out.
func (x *vxCall) list(rows [][]string) {
	if x.has("q") {
		rows = rows[1:]
	}
	kit.Table(x.Out, rows...)
}

const vxSector = 512

func sectors(bytes int64) string { return strconv.FormatInt(bytes/vxSector, 10) }

var (
	// A leading zero would mean octal to the original.
	vxLength = regexp.MustCompile(`^([1-9][0-9]*)([sbkmgt]?)$`)
	vxShifts = map[string]int{"": 9, "s": 9, "b": 9, "k": 10, "m": 20, "g": 30, "t": 40}
)

// vxBytes parses a length. A bare number counts sectors.
func vxBytes(text string) (int64, error) {
	if m := vxLength.FindStringSubmatch(strings.ToLower(text)); m != nil {
		if n, err := strconv.ParseInt(m[1], 10, 64); err == nil && n <= 1<<60>>vxShifts[m[2]] {
			return n << vxShifts[m[2]], nil
		}
	}
	return 0, kit.Usage("%q is not a length; write sectors of 512 bytes, or a whole number with k, m, g or t", text)
}
