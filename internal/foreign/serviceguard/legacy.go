package serviceguard

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// A control is what the control script of a legacy package sets and defines.
type control struct {
	// arrays by name and index. A plain variable has index 0.
	arrays map[string]map[int]line
	// assignments and functions are the text that the customer's commands may rely on.
	assignments, functions []string
	// busy: the customer's functions do something.
	busy bool
	at   source.Pos

	file string
	// taken are the variables of each line that the package has got, and expanded those that others' values use.
	taken    map[int]map[string]bool
	expanded map[string]bool
	// commands are the lines that are no assignments, and stand in no function that is kept.
	commands []line
	// template is the line at which the product's own code begins; 0: the script has none.
	template int
	// depth of the conditions and loops around the line at hand, and the assignments that stand in one.
	depth    int
	doubtful []line
}

var (
	assignment = regexp.MustCompile(`^(?:export\s+|typeset\s+)?([A-Za-z_]\w*)(?:\[(\d{1,6})\])?=` +
		`((?:"(?:[^"\\]|\\.)*"|'[^']*'|[^\s;"'])*)\s*(?:;\s*|#.*|$)`)
	function    = regexp.MustCompile(`^(?:function\s+(\w+)|(\w+)\s*\(\s*\))`)
	idleCommand = regexp.MustCompile(
		`^(|[{}]|#.*|:( .*)?|test_return \d+|(function )?customer_defined_\w+ *(\(\))? *\{?)$`)
	ownVariable = regexp.MustCompile(
		`^(VG|VXVM_DG|CVM_DG|LV|FS|FS_\w+|IP|SUBNET|SERVICE_\w+|MD|DEFERRED_RESOURCE_NAME)$`)
)

// readControl follows the assignments outside of functions, as the shell would (S2).
func readControl(file, text string, errs *source.Errors) *control {
	c := &control{file: file, arrays: map[string]map[int]line{}, taken: map[int]map[string]bool{},
		expanded: map[string]bool{}}
	number, inside, customers := 0, "", false
	for raw := range strings.Lines(text) {
		number++
		raw = strings.TrimRight(raw, " \t\n")
		rest := strings.TrimSpace(raw)
		at := source.Pos{File: file, Line: number, Column: 1 + len(raw) - len(rest)}
		if strings.Contains(rest, "OF CUSTOMER DEFINED FUNCTIONS") {
			customers = strings.Contains(rest, "START OF")
		}
		if m := function.FindStringSubmatch(raw); m != nil {
			inside = m[1] + m[2]
		}
		if c.template == 0 && templateMainline.MatchString(rest) {
			c.template = number
		}
		if inside == "" {
			if c.depth > 0 && c.template == 0 {
				c.doubt(at, rest)
			} else {
				c.assign(at, rest, errs)
			}
			c.follow(rest)
			continue
		}
		own := strings.HasPrefix(inside, "customer_defined_")
		if own || customers {
			c.functions = append(c.functions, raw)
		} else if function.MatchString(raw) {
			c.commands = append(c.commands, line{at: at, written: "function", value: inside})
		}
		if own && !c.busy && !idleCommand.MatchString(rest) {
			c.busy, c.at = true, at
		}
		if strings.HasPrefix(raw, "}") || function.MatchString(raw) && strings.HasSuffix(raw, "}") {
			inside = ""
		}
	}
	if inside != "" {
		errs.Add(source.Pos{File: file, Line: number, Column: 1}, "function "+inside+" has no end",
			"close it with } at the beginning of a line")
	}
	return c
}

func (c *control) assign(at source.Pos, rest string, errs *source.Errors) {
	for rest != "" {
		m := assignment.FindStringSubmatch(rest)
		if m == nil {
			if name, _, _ := strings.Cut(rest, "["); name != rest && ownVariable.MatchString(name) {
				errs.Add(at, "this assignment to "+name+" cannot be read", `write `+name+`[0]="VALUE", with a number`)
			} else if rest[0] != '#' && !templateCommand.MatchString(rest) {
				c.commands = append(c.commands, line{at: at, written: strings.Fields(rest)[0]})
				c.doubt(at, rest)
			}
			return
		}
		rest = rest[len(m[0]):]
		if at.Column == 1 { // what is indented depends on a condition
			c.assignments = append(c.assignments, strings.TrimRight(m[0], "; "))
		}
		value := m[3]
		if !strings.HasPrefix(value, "'") {
			value = os.Expand(value, c.valueOf)
		}
		words, _, _ := foreign.Split(value)
		index, _ := strconv.Atoi(m[2])
		if c.arrays[m[1]] == nil {
			c.arrays[m[1]] = map[int]line{}
		}
		if !source.Typographic(errs, at, value) && !source.TypesetOption(errs, at, value) {
			c.arrays[m[1]][index] = line{at: at, written: m[1], value: strings.Join(words, " ")}
		}
	}
}

// valueOf a variable, or of an element such as FS[0]. One that the script has not set stays as it is.
func (c *control) valueOf(variable string) string {
	name, subscript, _ := strings.Cut(strings.TrimSuffix(variable, "]"), "[")
	index, err := strconv.Atoi(cmp.Or(subscript, "0"))
	c.expanded[name] = true
	if l, ok := c.arrays[name][index]; ok && err == nil && len(l.value) < 4096 {
		return l.value
	}
	return "${" + variable + "}"
}

// rows turns arrays into the lines of a modular package, by index. names are pairs of array and keyword.
func (c *control) rows(names ...string) (lines []line) {
	var indexes []int
	for i, l := range c.arrays[names[0]] {
		if l.value != "" {
			indexes = append(indexes, i)
		}
	}
	slices.Sort(indexes)
	for _, i := range indexes {
		for pair := range slices.Chunk(names, 2) {
			if l, ok := c.arrays[pair[0]][i]; ok {
				l.key = pair[1]
				if c.taken[l.at.Line] == nil {
					c.taken[l.at.Line] = map[string]bool{}
				}
				c.taken[l.at.Line][l.written] = true
				lines = append(lines, l)
			}
		}
	}
	return lines
}

// legacy adds what the control script says.
func (b *builder) legacy() {
	f, ok := b.controlFile()
	if !ok {
		b.Errors.Add(b.runScript.at, "the control script "+b.runScript.value+" is not there",
			"copy it beside this file: it has the package's disks, addresses and services")
		return
	}
	b.controls[filepath.Clean(f.Name)] = true
	text, ok := f.Text(&b.Errors)
	if !ok {
		return
	}
	if !controlScript.MatchString(text) || b.haltScript.value != "" && b.haltScript.value != b.runScript.value {
		b.wrapScripts()
		return
	}
	c := readControl(f.Name, text, &b.Errors)
	lines := slices.Concat(c.rows("VG", "vg"), c.rows("VXVM_DG", "vxvm_dg"), c.rows("CVM_DG", "cvm_dg"),
		c.rows("LV", "fs_name", "FS", "fs_directory", "FS_TYPE", "fs_type", "FS_MOUNT_OPT", "fs_mount_opt",
			"FS_FSCK_OPT", "fs_fsck_opt", "FS_UMOUNT_OPT", "fs_umount_opt"),
		c.rows("VGCHANGE", "vgchange_cmd"), c.rows("DEACTIVATION_RETRY_COUNT", "deactivation_retry_count"),
		c.rows("FS_MOUNT_RETRY_COUNT", "fs_mount_retry_count"), c.rows("FS_UMOUNT_COUNT", "fs_umount_retry_count"))
	for row := c.rows("IP", "ip_address", "SUBNET", "ip_subnet"); len(row) > 0; row = row[2:] {
		if len(row) < 2 || row[1].key != "ip_subnet" {
			b.Errors.Add(row[0].at, "this IP has no SUBNET of the same index", "")
			break
		}
		lines = append(lines, row[1], row[0])
	}
	for _, l := range lines {
		if strings.ContainsAny(l.value, "$`") {
			b.Errors.Add(l.at, l.written+" gets its value only when the script runs", "write the value itself")
			return
		}
	}
	b.read(lines)
	for _, l := range c.rows("MD", "md") {
		b.report(l, softwareRAID)
	}
	b.legacyServices(c)
	if c.busy {
		b.customerCommands(c)
	}
	b.reportUnread(c)
	b.reportDoubtful(c)
}

// controlFile looks beside the package's file first: the files may have been copied from another machine.
func (b *builder) controlFile() (source.File, bool) {
	beside := filepath.Join(filepath.Dir(b.at.File), path.Base(b.runScript.value))
	var named []source.File
	for _, f := range b.files {
		if filepath.Clean(f.Name) == beside {
			return f, true
		}
		if filepath.Base(f.Name) == filepath.Base(beside) {
			named = append(named, f)
		}
	}
	for _, name := range []string{beside, b.runScript.value} {
		if text, err := b.File(name); err == nil {
			return source.File{Name: name, Bytes: text}, true
		}
	}
	if len(named) == 1 {
		return named[0], true
	}
	return source.File{}, false
}

// legacyServices joins the two halves of each service: the package's file has its name, the script its command.
func (b *builder) legacyServices(c *control) {
	var s *v1.PackageService
	for _, l := range c.rows("SERVICE_NAME", "name", "SERVICE_CMD", "cmd", "SERVICE_RESTART", "restart") {
		switch {
		case l.key == "name":
			i := slices.IndexFunc(b.p.Services, func(s *v1.PackageService) bool { return s.Name == l.value })
			if s = new(v1.PackageService); i >= 0 {
				s = b.p.Services[i]
			} else {
				b.Errors.Add(l.at, "the package's file has no SERVICE_NAME "+l.value, "use the same name in both")
			}
		case l.value == "":
		case l.key == "cmd":
			b.command(s, l)
		default:
			b.restart(s, l)
		}
	}
	b.p.Services = slices.DeleteFunc(b.p.Services, func(s *v1.PackageService) bool {
		if s.Cmd == "" {
			b.report(line{written: "SERVICE_NAME", value: s.Name}, unstartedService)
		}
		return s.Cmd == ""
	})
}

// write adds a program to the result and returns its path. Without a directory for it, the package is held.
func (b *builder) write(l line, suffix, text string, written foreign.Topic) []string {
	if b.Options.Scripts == "" {
		b.report(l, needsScript.With(written.Meant))
		return nil
	}
	file := path.Join(b.Options.Scripts, foreign.Name(b.p.Name)+"-"+suffix)
	b.Result.Scripts = append(b.Result.Scripts, foreign.Script{Path: file, Text: text})
	b.Report.Add(l.at, b.object, file, written)
	return []string{file}
}

var (
	ownPath    = regexp.MustCompile(`\$\{?0`)
	testReturn = regexp.MustCompile(`(?m)^[^#\n]*\btest_return[ \t]+([^\s;]+)`)
)

var (
	variableUse = regexp.MustCompile(`\$\{?([A-Za-z_]\w*)`)
	// An assignment, or a loop or read.
	variableSetting = regexp.MustCompile(`\b(\w+)(?:\[\w*\])?=|\b(?:for|read) +(\w+)`)
	// The shell, the agent or the new script sets these.
	givenVariables = strings.Fields("PATH HOME PWD RANDOM SECONDS LINENO HOSTNAME SG_PACKAGE SG_NODE exit_value")
)

// unsetVariables are those that some code uses, and does not set. The old product or its template may have set them.
func unsetVariables(code string) (names []string) {
	for _, use := range variableUse.FindAllStringSubmatch(code, -1) {
		names = append(names, use[1])
	}
	set := map[string]bool{}
	for _, m := range variableSetting.FindAllStringSubmatch(code, -1) {
		set[m[1]+m[2]] = true
	}
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool {
		return set[name] || slices.Contains(givenVariables, name)
	})
}

func (b *builder) customerCommands(c *control) {
	l := line{at: c.at, written: "customer_defined_run_cmds"}
	code := strings.Join(slices.Concat(c.assignments, c.functions), "\n")
	var variables []string // cmcluster.conf had set them
	if ownPath.MatchString(code) {
		variables = append(variables, "# They expect the path of the control script in $0.", fmt.Sprintf(
			`[ "$0" = %[1]s ] || exec /bin/bash -c '. "$1" "$2"' %[1]s "$0" "$1"`, foreign.Quote(b.runScript.value)))
		b.report(l, ownDirectory.With(path.Dir(b.runScript.value)))
	}
	for _, call := range testReturn.FindAllStringSubmatch(code, -1) {
		if call[1] != "51" && call[1] != "52" {
			b.report(l, ownReturnCode.With(call[1]))
		}
	}
	for _, used := range place.FindAllString(code, -1) {
		name := strings.Trim(used, "${}")
		if places[name] != "" && !slices.Contains(variables, name+"="+places[name]) {
			variables = append(variables, name+"="+places[name])
			b.report(l, installation.With(name, places[name]))
		}
	}
	for _, name := range unsetVariables(code) {
		if name == "PACKAGE" || name == "NODE" {
			variables = append(variables, fmt.Sprintf("export %s=$SG_%[1]s", name))
		} else if places[name] == "" {
			b.report(l, unsetVariable.With(name))
		}
	}
	text := fmt.Sprintf(`#!/bin/bash
# The variables and the customer defined functions of a legacy control script, as an external script.
%s

# After a failed command, 51 ends the start at once. Other numbers up to 52 let the script fail at its end.
exit_value=0
test_return() {
	[ $? -ne 0 ] || return 0
	echo "a command has failed before test_return $1" >&2
	[ "$1" != 51 ] || exit 1
	[ "${1:-99}" -gt 52 ] || exit_value=1
}

customer_defined_run_cmds() { :; }
customer_defined_halt_cmds() { :; }

%s

case $1 in
start) customer_defined_run_cmds ;;
stop) customer_defined_halt_cmds ;;
esac
[ "$exit_value" != 1 ]
`, strings.Join(append(variables, c.assignments...), "\n"), strings.Join(c.functions, "\n"))
	b.p.ExternalScript = append(b.p.ExternalScript, b.write(l, "commands.sh", text, customerCommands)...)
}

// wrapScripts keeps run and halt scripts that are not made from the product's template.
func (b *builder) wrapScripts() {
	text := fmt.Sprintf(`#!/bin/sh
# Calls the run and halt scripts of a legacy package.
case $1 in
start) exec %s start ;;
stop) exec %s stop ;;
esac
`, foreign.Quote(b.runScript.value), foreign.Quote(cmp.Or(b.haltScript.value, b.runScript.value)))
	b.p.ExternalScript = append(b.p.ExternalScript, b.write(b.runScript, "control.sh", text, ownControl)...)
	b.legacyServices(&control{})
}

// activate gives a package with LVM volume groups the script that activates them, after its own pre-scripts.
func (b *builder) activate() {
	if len(b.volumeGroups) == 0 || !b.activatesAlone() {
		return
	}
	var names []string
	for _, l := range b.volumeGroups {
		names = append(names, strings.TrimPrefix(l.value, "/dev/"))
	}
	text := fmt.Sprintf(`#!/bin/sh
# Activates the package's volume groups. Each carries the name of its node as a tag, for volume_list of lvm.conf.
# The tags of other nodes are removed: before it starts the package here, the cluster has halted or fenced it there.
set -e
node=$(uname -n)
for vg in %s; do
	case $1 in
	validate) vgs "$vg" ;;
	start)
		tags=$(vgs --noheadings -o vg_tags "$vg")
		for tag in $(echo "$tags" | tr , ' '); do
			for other in %s; do
				[ "${tag%%%%.*}" != "${other%%%%.*}" ] || vgchange --deltag "$tag" "$vg"
			done
		done
		vgchange --addtag "$node" "$vg"
		vgchange -a y "$vg"
		;;
	stop)
		vgchange -a n "$vg"
		vgchange --deltag "$node" "$vg"
		;;
	esac
done
`, foreign.Join(names), foreign.Join(b.allNodes()))
	b.p.ExternalPreScript = append(b.p.ExternalPreScript, b.write(b.volumeGroups[0], "lvm.sh", text, volumeGroups)...)
	b.p.Takeover = v1.Takeover_TAKEOVER_STORAGE // also if it mounts nothing, and writes to raw volumes
}

func (b *builder) allNodes() []string {
	names := b.NodeNames()
	for _, n := range b.Base.GetNodes() {
		names = append(names, n.GetName())
	}
	slices.Sort(names)
	return slices.Compact(names)
}
