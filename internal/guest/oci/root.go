package oci

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// locate a file as a process with this root would (O1). os.Root would refuse absolute links, which images are full of.
// The descriptor only names the file, so a device or a pipe is not opened.
func locate(root, name string) (int, error) {
	dir, err := unix.Open(root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, &fs.PathError{Op: "open", Path: root, Err: err}
	}
	defer unix.Close(dir)
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC}
	how.Resolve = unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS
	for {
		switch fd, err := unix.Openat2(dir, name, how); {
		case err == nil:
			return fd, nil
		case !errors.Is(err, unix.EAGAIN): // else something was mounted or renamed meanwhile
			return -1, &fs.PathError{Op: "open", Path: name, Err: err}
		}
	}
}

// Stat describes a file below a container's root.
func Stat(root, name string) (fs.FileInfo, error) {
	fd, err := locate(root, name)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), name)
	defer f.Close()
	return f.Stat()
}

// ReadFile reads up to 4 MiB of a regular file below a container's root.
func ReadFile(root, name string) ([]byte, error) {
	fd, err := locate(root, name)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	f, err := os.Open("/proc/self/fd/" + strconv.Itoa(fd))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, 4<<20))
}

// A User of a container.
type User struct {
	Name, Home string
	UID, GID   uint32
	Groups     []uint32
}

// LookupUser finds USER or USER:GROUP, names or numbers, in the files below a container's root. Empty is root.
func LookupUser(root, who string) (User, error) {
	passwd, err1 := ReadFile(root, "/etc/passwd")
	groups, err2 := ReadFile(root, "/etc/group")
	for _, err := range []error{err1, err2} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return User{}, err
		}
	}
	return findUser(string(passwd), string(groups), who)
}

func findUser(passwd, groups, who string) (User, error) {
	name, group, _ := strings.Cut(cmp.Or(who, "0"), ":")
	u, uid, gid := User{Name: name, Home: "/"}, name, "0"
	for line := range strings.SplitSeq(passwd, "\n") {
		if f := strings.Split(line, ":"); len(f) >= 6 && isEntry(f, name) {
			u.Name, uid, gid, u.Home = f[0], f[2], f[3], f[5]
			break
		}
	}
	gid = cmp.Or(group, gid)
	for line := range strings.SplitSeq(groups, "\n") {
		switch f := strings.Split(line, ":"); {
		case len(f) < 4:
		case group != "" && isEntry(f, group):
			gid = f[2]
		case group == "" && slices.Contains(strings.Split(f[3], ","), u.Name):
			if n, ok := idOf(f[2]); ok {
				u.Groups = append(u.Groups, n)
			}
		}
	}
	var ok bool
	if u.UID, ok = idOf(uid); !ok {
		return User{}, fmt.Errorf("/etc/passwd of the container has no user %q", name)
	}
	if u.GID, ok = idOf(gid); !ok {
		return User{}, fmt.Errorf("/etc/group of the container has no group %q", gid)
	}
	return u, nil
}

// isEntry never takes a number for a name: an image could call its root "1000".
func isEntry(fields []string, wanted string) bool {
	if _, number := idOf(wanted); number {
		return fields[2] == wanted
	}
	return fields[0] == wanted
}

func idOf(text string) (uint32, bool) {
	n, err := strconv.ParseUint(text, 10, 31)
	return uint32(n), err == nil
}
