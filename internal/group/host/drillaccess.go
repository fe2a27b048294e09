package host

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/thread"
)

// ReachableBy notes which of the programs and directories found so far a service's user can't use. The drill itself
// runs as root, to whom they are all open.
func (d *Findings) ReachableBy(user string) {
	if user == "" {
		return
	}
	cred, _, err := Credential(user)
	if err != nil {
		return // findings.user has said so
	}
	d.ReachableWith(user, cred)
}

// ReachableWith is ReachableBy for a service whose groups are not just those of its user.
func (d *Findings) ReachableWith(user string, cred *syscall.Credential) {
	d.waysToNamedMounts()
	for _, p := range d.Found {
		if errors.Is(accessAs(cred, p.Path, p.Mode), unix.EACCES) {
			d.Missing("user %s has no permission for %s: see namei -l %[2]s", user, p.Path)
		}
	}
}

// A UsedPath is a program or a directory, and what a service must be allowed to do with it.
type UsedPath struct {
	Path string
	Mode uint32
}

// accessAs asks the kernel, which also knows access lists, whether a user may use a path.
func accessAs(cred *syscall.Credential, path string, mode uint32) error {
	return thread.Run(func() error {
		groups := make([]int, len(cred.Groups))
		for i, g := range cred.Groups {
			groups[i] = int(g)
		}
		// Unlike those of package syscall, these calls change only the calling thread.
		err := errors.Join(unix.Setgroups(groups), unix.Setfsgid(int(cred.Gid)), unix.Setfsuid(int(cred.Uid)))
		if err == nil {
			err = unix.Faccessat2(unix.AT_FDCWD, path, mode, unix.AT_EACCESS)
		}
		return err
	})
}
