// Package apparmor lets a confined server use files in places that its distribution's profile does not know.
//
// Each profile includes a file of /etc/apparmor.d/local, which is there for the administrator's rules. Ours are lines
// of that file, each with its owner in a comment. No other line is changed.
package apparmor

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// A System is where AppArmor has its files.
type System struct {
	// Dir has the profiles, and Loaded is the kernel's list of them.
	Dir, Loaded string
	// Parser is the command that loads the files after it.
	Parser []string
}

// Machine is this one. The cache could be as new as a file that has just been changed.
var Machine = System{Dir: "/etc/apparmor.d", Loaded: "/sys/kernel/security/apparmor/profiles",
	Parser: []string{"/sbin/apparmor_parser", "--replace", "--skip-read-cache"}}

// A Profile that the kernel has.
type Profile struct {
	// File is its name in the directory of profiles.
	File string
	// Enforced is false if it only complains.
	Enforced bool
	// local is the path of the file for further rules; empty: it includes none.
	local string
}

var (
	// header matches "profile smbd /usr/sbin/smbd {" and "/usr/sbin/mysqld flags=(complain) {".
	header       = regexp.MustCompile(`(?m)^(?:profile\s+"?([^\s"]+)|"?(/[^\s"]+)).*\{\s*(?:#.*)?$`)
	localInclude = regexp.MustCompile(`(?m)^\s*#?include\s+(?:if\s+exists\s+)?<(local/[^>]+)>`)
)

// Profiles returns the loaded ones among those whose files match some patterns. Without AppArmor there are none.
func (s System) Profiles(patterns []string) (all []Profile) {
	list, err := os.ReadFile(s.Loaded)
	if err != nil {
		return nil
	}
	modes := map[string]string{}
	for line := range strings.Lines(string(list)) {
		name, mode, _ := strings.Cut(strings.TrimSpace(line), " (")
		modes[name] = strings.TrimSuffix(mode, ")")
	}
	files, _ := os.ReadDir(s.Dir) // without them, no profile can be changed
	for _, file := range files {
		if !matches(patterns, file.Name()) {
			continue
		}
		text, _ := os.ReadFile(filepath.Join(s.Dir, file.Name())) // a directory has no header
		m := header.FindStringSubmatch(string(text))
		if m == nil {
			continue
		}
		if mode := modes[m[1]+m[2]]; mode != "" && mode != "unconfined" {
			local := s.localOf(file.Name(), text)
			all = append(all, Profile{File: file.Name(), Enforced: mode != "complain", local: local})
		}
	}
	return all
}

// matches leaves out the copies that package managers and editors keep, as AppArmor does.
func matches(patterns []string, name string) bool {
	if strings.Contains(name, ".dpkg-") || strings.Contains(name, ".rpm") || strings.HasSuffix(name, "~") {
		return false
	}
	for _, pattern := range patterns {
		if ok, _ := filepath.Match(pattern, name); ok { // a bad pattern matches nothing
			return true
		}
	}
	return false
}

// localOf prefers the file with the profile's name: SUSE's Samba includes another one, and writes that anew.
func (s System) localOf(file string, text []byte) (path string) {
	for _, m := range localInclude.FindAllSubmatch(text, -1) {
		if path = filepath.Join(s.Dir, string(m[1])); filepath.Base(path) == file {
			break
		}
	}
	return path
}

// load makes the kernel use the profiles as their files are now, also for processes that run.
func (s System) load(ctx context.Context, profiles []Profile) error {
	if len(profiles) == 0 {
		return nil
	}
	args := append([]string{}, s.Parser[1:]...)
	for _, p := range profiles {
		args = append(args, filepath.Join(s.Dir, p.File))
	}
	if out, err := exec.CommandContext(ctx, s.Parser[0], args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", filepath.Base(s.Parser[0]), err, strings.TrimSpace(string(out)))
	}
	return nil
}
