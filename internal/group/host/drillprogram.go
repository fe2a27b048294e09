package host

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/attr"
)

// An Invocation is a program as a service would be started with it.
type Invocation struct {
	Argv []string
	// Env may set PATH, and the last entry counts. A PATH with "$" in it is one that nobody knows yet.
	Env []string
	Dir string
	// MadeBy names what may make a missing path before it is needed; empty or nil: nothing does.
	MadeBy func(path string) string
}

// maxInterpreters in a row ends the search in a script that names itself.
const maxInterpreters = 8

// Program that a command line begins with, in a resource with the attributes a; an empty line names none.
func (d *Findings) Program(what, line string, a map[string]string) {
	if line == "" {
		return
	}
	argv, err := attr.SplitCommand(line)
	if err != nil {
		d.Missing("%s: %v", what, err)
		return
	}
	d.Runs(what, InvocationOf(argv, a))
}

// InvocationOf a program in a resource that may have the attributes Environment and WorkDir.
func InvocationOf(argv []string, a map[string]string) Invocation {
	env, _ := attr.Variables(a["Environment"]) // the cluster has checked the attributes
	return Invocation{Argv: argv, Env: env, Dir: a["WorkDir"]}
}

// Executable is Runs for a program whose arguments and environment say nothing.
func (d *Findings) Executable(what, name string) {
	d.Runs(what, Invocation{Argv: []string{name}})
}

// Runs looks for a program and for what it hands over to: the interpreter of its first line, the program behind env,
// and the script that an interpreter is given.
func (d *Findings) Runs(what string, in Invocation) {
	d.follow(what, in, 0)
}

func (d *Findings) follow(what string, in Invocation, depth int) {
	if depth > maxInterpreters {
		d.Missing("%s: its interpreters name each other", what)
		return
	}
	program := d.locate(what, in)
	if program == "" || !d.executable(what, program, in) {
		return
	}
	if depth == 0 {
		d.OK("%s is there and executable", program)
	}
	first := interpreterOf(program)
	if first == nil {
		d.Found = append(d.Found, UsedPath{program, unix.X_OK})
		d.libraries(what, program, in)
	} else {
		d.Found = append(d.Found, UsedPath{program, unix.X_OK | unix.R_OK})
		by := in
		by.Argv = append(first, program)
		d.follow(what+": the first line of "+program, by, depth+1)
	}
	name := filepath.Base(program)
	switch {
	case name == "env":
		d.behindEnv(what, in, depth)
	case shells.MatchString(name), interpreters.MatchString(name):
		d.script(what, name, in, depth)
	}
}

// locate returns the file of a program; empty: it has none that is known, which is noted.
func (d *Findings) locate(what string, in Invocation) string {
	name := in.Argv[0]
	switch {
	case filepath.IsAbs(name):
		return name
	case strings.Contains(name, "/") && filepath.IsAbs(in.Dir):
		return filepath.Join(in.Dir, name)
	case strings.ContainsAny(name, "/$"):
		d.Unchecked("the program %s", name)
		return ""
	}
	path := DefaultPath
	for _, entry := range in.Env {
		if strings.HasPrefix(entry, "PATH=") {
			path = entry
		}
	}
	path = strings.TrimPrefix(path, "PATH=")
	unsure := false
	for _, dir := range filepath.SplitList(path) {
		file := filepath.Join(dir, name)
		known := filepath.IsAbs(dir) && !strings.Contains(dir, "$")
		if known && Executable(file) == nil {
			return file
		}
		unsure = unsure || !known || d.maker(file, in) != ""
	}
	if unsure {
		d.Unchecked("%s, which may be in the PATH only at the start", name)
	} else {
		d.Missing("%s: there is no %q in the PATH (%s)", what, name, path)
	}
	return ""
}

func (d *Findings) maker(path string, in Invocation) string {
	if in.MadeBy == nil {
		return d.Provider(path)
	}
	return cmp.Or(d.Provider(path), in.MadeBy(path))
}

// lacks notes what is wrong with a path, unless something may yet make it.
func (d *Findings) lacks(path string, in Invocation, format string, args ...any) {
	if by := d.maker(path, in); by != "" {
		d.Unchecked("%s, which may come with %s", path, by)
		return
	}
	// Not by Missing: the text may also name other paths, which are not what is lacking.
	d.Fails(format, args...)
}

func (d *Findings) executable(what, name string, in Invocation) bool {
	st, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist) && strings.HasSuffix(name, "\r"):
		d.lacks(name, in, "%s: there is no %s: remove the carriage returns", what, strconv.Quote(name))
	case errors.Is(err, fs.ErrNotExist):
		d.lacks(name, in, "%s: there is no %s", what, name)
	case err != nil:
		d.lacks(name, in, "%s: %v", what, err)
	case st.IsDir():
		d.lacks(name, in, "%s: %s is a directory", what, name)
	case !st.Mode().IsRegular() || st.Mode()&0o111 == 0:
		d.lacks(name, in, "%s: %s is not executable", what, name)
	case MountedNoexec(name):
		d.lacks(name, in, "%s: %s is on a file system that is mounted with noexec", what, name)
	default:
		return true
	}
	return false
}

// MountedNoexec says whether the mount of a file forbids running programs.
func MountedNoexec(name string) bool {
	var st unix.Statfs_t
	return unix.Statfs(name, &st) == nil && st.Flags&unix.ST_NOEXEC != 0
}

// behindEnv follows the program that env would start.
func (d *Findings) behindEnv(what string, in Invocation, depth int) {
	args := in.Argv[1:]
	if len(args) > 0 && strings.HasPrefix(args[0], "-S") && !strings.ContainsAny(args[0], `"'\`) {
		args = append(strings.Fields(args[0][2:]), args[1:]...)
	}
	for len(args) > 0 && strings.Contains(args[0], "=") && !strings.HasPrefix(args[0], "-") {
		in.Env = append(slices.Clip(in.Env), args[0])
		args = args[1:]
	}
	switch {
	case len(args) == 0:
	case strings.HasPrefix(args[0], "-"):
		d.Unchecked("what env %s starts", args[0])
	default:
		in.Argv = args
		d.follow(what, in, depth+1)
	}
}

var (
	shells       = regexp.MustCompile(`^(sh|ash|dash|bash|ksh|zsh)$`)
	interpreters = regexp.MustCompile(`^(python|perl|ruby|php|node|nodejs|java)[0-9.]*$`)
	// Options that take no value, and leave it so that the next word is a file.
	shellOption       = regexp.MustCompile(`^-[euxv]+$`)
	interpreterOption = regexp.MustCompile(`^(-[uwOBT]+|-jar|-server|-[DX].+)$`)
	// plainCommand is one in which a shell has nothing to do but to start a program by its path.
	plainCommand = regexp.MustCompile(`^(?:exec +)?(/[-\w/.,:=@+ ]+)$`)
)

// script looks for the file that an interpreter is told to run.
func (d *Findings) script(what, interpreter string, in Invocation, depth int) {
	isShell := shells.MatchString(interpreter)
	option := interpreterOption
	if isShell {
		option = shellOption
	}
	args := in.Argv[1:]
	for len(args) > 0 && option.MatchString(args[0]) {
		args = args[1:]
	}
	if len(args) == 0 {
		return
	}
	if isShell && len(args) > 1 && args[0] == "-c" && plainCommand.MatchString(args[1]) {
		in.Argv = strings.Fields(plainCommand.FindStringSubmatch(args[1])[1])
		d.follow(what, in, depth+1)
		return
	}
	file := args[0]
	// A shell also searches the PATH, node tries endings, and java takes the name of a class.
	searched := isShell && !strings.Contains(file, "/") ||
		strings.HasPrefix(interpreter, "node") && filepath.Ext(file) == "" ||
		interpreter == "java" && filepath.Ext(file) != ".jar"
	if !filepath.IsAbs(file) {
		file = filepath.Join(in.Dir, file)
	}
	switch {
	case slices.ContainsFunc(d.Found, func(p UsedPath) bool { return p.Path == in.Argv[len(in.Argv)-1] }) && depth > 0:
		// It is the script whose first line has led here.
	case searched || strings.HasPrefix(args[0], "-") || strings.Contains(file, "$") || !filepath.IsAbs(file):
		d.Unchecked("what %s %s runs", interpreter, args[0])
	case Missing(file):
		d.lacks(file, in, "%s: there is no script %s", what, file)
	default:
		d.Found = append(d.Found, UsedPath{file, unix.R_OK})
	}
}

var firstLine = regexp.MustCompile(`^#![ \t]*([^ \t\n]+)[ \t]*([^\n]*)`)

// interpreterOf a script, with the one argument that the kernel would pass it; nil: the program is no script.
func interpreterOf(program string) []string {
	f, err := os.Open(program)
	if err != nil {
		return nil
	}
	defer f.Close()
	head := make([]byte, 256) // as much as the kernel reads
	n, _ := f.Read(head)
	m := firstLine.FindStringSubmatch(string(head[:n]))
	if m == nil {
		return nil
	}
	if argument := strings.TrimRight(m[2], " \t"); argument != "" {
		return []string{m[1], argument}
	}
	return []string{m[1]}
}
