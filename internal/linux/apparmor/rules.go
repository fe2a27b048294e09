package apparmor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

// A Grant lets a program use a file, or a directory with all below it if the path ends with a /.
type Grant struct {
	Path   string
	Access Access
}

// Access is what a program may do, in AppArmor's letters.
type Access string

const (
	// ReadWrite includes locks and links, as the distributions' rules for a share of Samba do.
	ReadWrite Access = "rwkl"
	Read      Access = "r"
	// Log appends to each file whose path begins with that of the grant. Without this, the kernel takes the standard
	// output away from a program when it starts.
	Log Access = "a"
	// OwnLogs is for the same files, if the program makes, locks and renames them itself.
	OwnLogs Access = "rwk"
)

const (
	ownerMark = " # holdfast: "
	tree      = "{,**}"
)

// capabilities that a profile lacks because its unit changes the user. Holdfast starts the server as root.
var capabilities = map[string]string{"mariadbd": "capability dac_override dac_read_search setgid setuid"}

var (
	// plainPath has nothing that means something to AppArmor, or that would end a rule.
	plainPath = regexp.MustCompile(`^/[^\x00-\x1f"\\*?\[\]{}^#]+$`)
	treeRule  = regexp.MustCompile(`^"(.+)` + regexp.QuoteMeta(tree) + `" (\w+)$`)
	// changing is held from reading the files until the kernel has them. Only clusterd writes our lines.
	changing sync.Mutex
)

// resolved has the path as the kernel sees it, which follows links.
func (g Grant) resolved() (Grant, error) {
	path := followLinks(g.Path)
	if !plainPath.MatchString(path) {
		return g, fmt.Errorf("no rule for AppArmor is made for %q: write one in /etc/apparmor.d/local", g.Path)
	}
	if !strings.HasSuffix(g.Path, "/") {
		return Grant{path, g.Access}, nil
	}
	if Shared(g.Path) {
		return g, fmt.Errorf("no rule for AppArmor is made for %s, which the whole system shares: "+
			"use a directory below it, or write a rule in /etc/apparmor.d/local", path)
	}
	return Grant{path + "/", g.Access}, nil
}

func (g Grant) rule() string {
	path := g.Path
	if g.Access == Log || g.Access == OwnLogs {
		path += "*"
	} else if strings.HasSuffix(path, "/") {
		path += tree
	}
	return fmt.Sprintf("\"%s\" %s", path, g.Access)
}

// within says whether a rule allows as much, or more.
func (g Grant) within(rule string) bool {
	m := treeRule.FindStringSubmatch(rule)
	if m == nil {
		return rule == g.rule()
	}
	return strings.HasPrefix(g.Path, m[1]) && (Access(m[2]) == ReadWrite || Access(m[2]) == g.Access)
}

// ruleOf a line is empty unless it has this owner.
func ruleOf(line, owner string) string {
	if rule, ours := strings.CutSuffix(strings.TrimSpace(line), ","+ownerMark+owner); ours {
		return rule
	}
	return ""
}

// with returns a file's text with a rule of an owner, unless that one has a rule that suffices.
func with(text, owner, rule string, suffices func(rule string) bool) string {
	for line := range strings.Lines(text) {
		if suffices(ruleOf(line, owner)) {
			return text
		}
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	return text + rule + "," + ownerMark + owner + "\n"
}

// Permit adds the rules that profiles lack. It loads only those that it has changed, which takes a second each.
func (s System) Permit(ctx context.Context, owner string, profiles []Profile, grants []Grant) error {
	var errs []error
	var wanted []Grant
	for _, g := range grants {
		g, err := g.resolved()
		if errs = append(errs, err); err == nil {
			wanted = append(wanted, g)
		}
	}
	for _, p := range profiles {
		if p.local == "" && p.Enforced && len(wanted) > 0 {
			errs = append(errs, fmt.Errorf("the AppArmor profile %s takes no local rules: add the line "+
				"\"include if exists <local/%[1]s>\" to it", p.File))
		}
	}
	err := s.edit(ctx, profiles, func(p Profile, text string) string {
		for _, g := range wanted {
			text = with(text, owner, g.rule(), g.within)
		}
		if rule := capabilities[p.File]; rule != "" {
			text = with(text, owner, rule, func(other string) bool { return other == rule })
		}
		return text
	})
	return errors.Join(append(errs, err)...)
}

// edit changes the local files of profiles, and loads those. If that fails it puts the files back: the next attempt
// would take them for loaded.
func (s System) edit(ctx context.Context, profiles []Profile, change func(Profile, string) string) (err error) {
	changing.Lock()
	defer changing.Unlock()
	before := map[string]string{}
	defer func() {
		if err != nil {
			for path, text := range before {
				err = errors.Join(err, write(path, text))
			}
		}
	}()
	var changed []Profile
	for _, p := range profiles {
		if p.local == "" {
			continue
		}
		text, err := os.ReadFile(p.local)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if after := change(p, string(text)); after != string(text) {
			if err := write(p.local, after); err != nil {
				return err
			}
			before[p.local] = string(text)
		}
		if _, ok := before[p.local]; ok && p.File != "" {
			changed = append(changed, p)
		}
	}
	return s.load(ctx, changed)
}

func write(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, []byte(text), 0o644)
}

// without returns a file's text without the lines of an owner.
func without(text, owner string) (rest string) {
	for line := range strings.Lines(text) {
		if ruleOf(line, owner) == "" {
			rest += line
		}
	}
	return rest
}

// FilesOf returns the paths of the files that have rules of an owner.
func (s System) FilesOf(owner string) (paths []string) {
	all, _ := filepath.Glob(filepath.Join(s.Dir, "local", "*")) // the pattern is valid
	for _, path := range all {
		if text, err := os.ReadFile(path); err == nil && without(string(text), owner) != string(text) {
			paths = append(paths, path)
		}
	}
	return paths
}

// Revoke removes the rules of an owner.
func (s System) Revoke(ctx context.Context, owner string) error {
	paths := s.FilesOf(owner)
	if len(paths) == 0 {
		return nil
	}
	profiles := slices.DeleteFunc(s.Profiles([]string{"*"}), func(p Profile) bool {
		return !slices.Contains(paths, p.local)
	})
	for _, path := range paths { // also those of profiles that are not loaded now
		if !slices.ContainsFunc(profiles, func(p Profile) bool { return p.local == path }) {
			profiles = append(profiles, Profile{local: path})
		}
	}
	return s.edit(ctx, profiles, func(_ Profile, text string) string { return without(text, owner) })
}
