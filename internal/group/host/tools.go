package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// MaxOutput is how much of what a program prints is kept.
const MaxOutput = 64 << 10

var ErrNotInstalled = errors.New("is not installed on this node")

// Installed returns the path of the first of these programs that the node has.
func Installed(names ...string) (string, error) {
	for _, name := range names {
		dirs := filepath.SplitList(strings.TrimPrefix(DefaultPath, "PATH="))
		if filepath.IsAbs(name) {
			dirs = []string{"/"}
		}
		for _, dir := range dirs {
			if file := filepath.Join(dir, name); Executable(file) == nil {
				return file, nil
			}
		}
	}
	return "", Final{fmt.Errorf("%s %w", names[0], ErrNotInstalled)}
}

// Output runs a program that has to succeed, and returns the end of what it printed.
func (p Place) Output(ctx context.Context, l Launch) (string, error) {
	l.Output = MaxOutput
	o, err := p.Run(ctx, l)
	if err == nil && o.Status != 0 {
		err = o.Failure(l)
	}
	return o.Output, err
}

// Tool is output for a program that is known by its name.
func (p Place) Tool(ctx context.Context, name string, args ...string) (string, error) {
	file, err := Installed(name)
	if err != nil {
		return "", err
	}
	return p.Output(ctx, Launch{Argv: append([]string{file}, args...)})
}

// Do is tool for a program whose output is of no interest.
func (p Place) Do(ctx context.Context, name string, args ...string) error {
	_, err := p.Tool(ctx, name, args...)
	return err
}

func (d *Findings) Installed(file string, err error) {
	if err != nil {
		d.Missing("%v", err)
		return
	}
	d.OK("%s is there and executable", file)
}

// PrivateMounts are the rules by which the data of a mounted file system can't be written by other nodes: it is in
// memory, is another view of what is mounted elsewhere, is only read, or lies on a volume of Holdfast.
func PrivateMounts(device, fstype, options string) []string {
	// An import of a disk group keeps the node that had it away from the disks of its volumes.
	rules := []string{options + "=ro", device + "=/dev/holdfast/*"}
	for _, t := range []string{"tmpfs", "ramfs", "bind", "none", "proc", "sysfs", "overlay", "squashfs", "erofs",
		"iso9660"} {
		rules = append(rules, fstype+"="+t)
	}
	return rules
}

// FindProgram looks where programs of the system are; empty: it is nowhere.
func FindProgram(name string) string {
	for _, dir := range []string{"/sbin", "/usr/sbin", "/bin", "/usr/bin"} {
		if p := filepath.Join(dir, name); Executable(p) == nil {
			return p
		}
	}
	return ""
}

// OwnDirectory makes a directory for sockets that a reboot has removed, and gives it to a user.
func OwnDirectory(dir, user string) error {
	if !Missing(dir) {
		return nil
	}
	owner, _, err := Credential(user)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(dir, 0o755), os.Chown(dir, int(owner.Uid), int(owner.Gid)))
}
