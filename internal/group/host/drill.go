package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
)

// Findings of a drill.
type Findings struct {
	Host      *Host
	Key       Key
	good, Bad []string
	// Pending are the resources that would come online first, and nodes those that the group may run on.
	Pending []agent.Pending
	Nodes   []string
	// Found are the programs and directories that are there.
	Found []UsedPath
	// See agent.Result.
	Unready, Account string
}

func (d *Findings) OK(format string, args ...any) {
	d.good = append(d.good, fmt.Sprintf(format, args...))
}

// Missing notes a lack, unless it names a path that comes only with a pending resource.
func (d *Findings) Missing(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	for _, word := range strings.Fields(text) {
		path := strings.TrimRight(word, ":;,")
		if by := d.provider(path); by != "" {
			d.OK("%s comes with %s", path, by)
			return
		}
	}
	d.Bad = append(d.Bad, text)
}

// deviceTypes make block devices appear.
var deviceTypes = []string{"DiskGroup", "Volume", "CVMVolDg", "Replica", "ReplicaPrimary", "LVMVolumeGroup",
	"MDArray", "ISCSISession"}

// provider names the pending resource that brings a path; empty: none does.
func (d *Findings) provider(path string) string {
	for _, p := range d.Pending {
		point := filepath.Clean(p.Attributes["MountPoint"])
		switch {
		case p.Type == "Mount" && (path == point || strings.HasPrefix(path, point+"/")):
			return p.Name
		case slices.Contains(deviceTypes, p.Type) && strings.HasPrefix(path, "/dev/"):
			return p.Name
		}
	}
	return ""
}

// Awaits says whether a resource of a type would come online first.
func (d *Findings) Awaits(typ string) bool {
	return slices.ContainsFunc(d.Pending, func(p agent.Pending) bool { return p.Type == typ })
}

// runDrill answers the action of a type that has a drill.
func (k *Kind) runDrill(ctx context.Context, h *Host, c agent.Call) agent.Result {
	d := &Findings{Host: h, Key: KeyOf(c), Pending: c.Pending, Nodes: c.Nodes}
	if name := c.Attributes["Inside"]; name != "" {
		d.inside(name, c.Attributes)
	} else {
		k.Drill(ctx, c.Attributes, d)
	}
	return agent.Result{
		Err: strings.Join(d.Bad, "; "), Output: strings.Join(append(d.Bad, d.good...), "\n"),
		Unready: d.Unready, Account: d.Account,
	}
}

// inside leaves the drill of a resource to the agent of the container in which it would run.
func (d *Findings) inside(container string, a map[string]string) {
	for _, p := range d.Pending {
		if k := FindKind(d.Host.Families, p.Type); p.Name == container && k != nil && k.DrillInside != nil {
			k.DrillInside(p, a, d)
			return
		}
	}
	d.OK("not checked: its programs in container %s", container)
}

// Program that a command line begins with; empty: there is none.
func (d *Findings) Program(what, line string) {
	if line == "" {
		return
	}
	argv, err := attr.SplitCommand(line)
	if err != nil {
		d.Missing("%s: %v", what, err)
		return
	}
	d.Executable(what, argv[0])
}

func (d *Findings) Executable(what, name string) {
	st, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		d.Missing("%s: there is no %s", what, name)
	case err != nil:
		d.Missing("%s: %v", what, err)
	case st.IsDir():
		d.Missing("%s: %s is a directory", what, name)
	case st.Mode()&0o111 == 0:
		d.Missing("%s: %s is not executable", what, name)
	case interpreterOf(name) != "" && Missing(interpreterOf(name)):
		d.Missing("%s: its first line names the interpreter %s, which is not there", what, interpreterOf(name))
	default:
		d.OK("%s is there and executable", name)
		mode := uint32(unix.X_OK)
		if interpreterOf(name) != "" {
			mode |= unix.R_OK
		}
		d.Found = append(d.Found, UsedPath{name, mode})
	}
}

var firstLine = regexp.MustCompile(`^#![ \t]*([^ \t\n]+)`)

// interpreterOf a script; empty: the program is none.
func interpreterOf(program string) string {
	f, err := os.Open(program)
	if err != nil {
		return ""
	}
	defer f.Close()
	head := make([]byte, 256) // as much as the kernel reads
	n, _ := f.Read(head)
	if m := firstLine.FindSubmatch(head[:n]); m != nil {
		return string(m[1])
	}
	return ""
}

func (d *Findings) Directory(what, name string) {
	if name == "" {
		return
	}
	st, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		d.Missing("%s: there is no directory %s", what, name)
	case err != nil:
		d.Missing("%s: %v", what, err)
	case !st.IsDir():
		d.Missing("%s: %s is no directory", what, name)
	default:
		d.OK("directory %s is there", name)
		d.Found = append(d.Found, UsedPath{name, unix.X_OK})
	}
}

func (d *Findings) User(name string) {
	if name == "" {
		return
	}
	if _, _, err := Credential(name); err != nil {
		d.Missing("User: %v", err)
		return
	}
	if account, err := user.Lookup(name); err == nil {
		d.Account = fmt.Sprintf("%s has uid %s", name, account.Uid)
	}
	d.OK("user %s exists", name)
}
