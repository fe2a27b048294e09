// Package selinux says whether SELinux runs, and has it label directories that its policy does not know.
//
// It names no type. A directory is declared equivalent to a path that the policy knows, so it gets the right labels
// under any policy, and keeps them when somebody relabels the machine.
package selinux

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

// Mode is "enforcing" or "permissive"; empty: SELinux does not run.
func Mode() string {
	enforce, err := os.ReadFile("/sys/fs/selinux/enforce")
	switch {
	case err != nil:
		return ""
	case strings.HasPrefix(string(enforce), "0"):
		return "permissive"
	}
	return "enforcing"
}

// Enabled says whether SELinux runs. It labels files in either mode.
func Enabled() bool { return Mode() != "" }

// Relabel a tree as the policy says. Without SELinux it does nothing.
func Relabel(ctx context.Context, dir string) error {
	if !Enabled() {
		return nil
	}
	out, err := exec.CommandContext(ctx, "restorecon", "-R", "--", dir).CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("%s can't be labelled for SELinux: install the package policycoreutils", dir)
	}
	if err != nil {
		return fmt.Errorf("restorecon can't label %s for SELinux: %w: %.300s", dir, err, out)
	}
	return nil
}

// CopyLabel gives a file the label of another one. Without SELinux, or without that one, it does nothing.
func CopyLabel(from, to string) error {
	const attribute = "security.selinux"
	if !Enabled() {
		return nil
	}
	label := make([]byte, 4096)
	n, err := unix.Getxattr(from, attribute, label)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = unix.Setxattr(to, attribute, label[:n], 0)
	}
	if err != nil {
		return fmt.Errorf("%s can't get the SELinux label of %s: %w", to, from, err)
	}
	return nil
}

// Equivalences is the file in which semanage fcontext --equal keeps its lines. To write it takes no Python, and no
// rebuild of the policy.
type Equivalences string

// LocalEquivalences are those of the policy that /etc/selinux/config names.
func LocalEquivalences() Equivalences {
	config, _ := os.ReadFile("/etc/selinux/config") // libselinux has the same default
	return Equivalences(filepath.Join("/etc/selinux", policyName(string(config)), "contexts/files/file_contexts.subs"))
}

func policyName(config string) string {
	name := "targeted"
	for line := range strings.Lines(config) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if strings.EqualFold(key, "SELINUXTYPE") {
			name = strings.TrimSpace(value)
		}
	}
	return name
}

// Of returns the path whose labels a directory gets; empty: it gets its own.
func (e Equivalences) Of(dir string) string {
	text, _ := os.ReadFile(string(e)) // most machines have none
	return likeIn(slices.Collect(strings.Lines(string(text))), dir)
}

func likeIn(lines []string, dir string) string {
	for _, line := range lines {
		if words := strings.Fields(line); len(words) == 2 && words[0] == dir {
			return words[1]
		}
	}
	return ""
}

// CheckPath returns an error if an equivalence can't name a path.
func CheckPath(path string) error {
	if !filepath.IsAbs(path) || path != filepath.Clean(path) || strings.ContainsFunc(path, unicode.IsSpace) {
		return fmt.Errorf("SELinux can't label by the path %q: use an absolute one without blanks", path)
	}
	return nil
}

func (e Equivalences) change(edit func(lines []string) ([]string, error)) error {
	dir, err := os.Open(filepath.Dir(string(e)))
	if err != nil {
		return fmt.Errorf("SELinux runs, but its policy is not where /etc/selinux/config says: %w", err)
	}
	defer dir.Close()
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil { // two services may be made at once
		return err
	}
	text, err := os.ReadFile(string(e))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	lines, err := edit(strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' }))
	if err != nil {
		return err
	}
	var changed strings.Builder
	for _, line := range lines {
		changed.WriteString(line + "\n")
	}
	if changed.String() == string(text) {
		return nil
	}
	return atomicfile.Write(string(e), []byte(changed.String()), 0o644)
}
