// Package keyring keeps small secrets in the kernel, where they outlive their process and are never swapped out. They
// lie in the keyring of the user, whose processes can all read them.
package keyring

import (
	"encoding/binary"
	"errors"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	kind = "user"
	// permissions give all rights to the possessor and to the user. A service of systemd does not possess its user's
	// keys.
	permissions = 0x3f3f0000
)

// Put a secret under a name, in place of a former one.
func Put(name string, secret []byte) error {
	// Only the possessor may change a new key's permissions, so it begins in the keyring of this thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	id, err := unix.AddKey(kind, name, secret, unix.KEY_SPEC_THREAD_KEYRING)
	if err != nil {
		return err
	}
	if err = unix.KeyctlSetperm(id, permissions); err == nil {
		_, err = unix.KeyctlInt(unix.KEYCTL_LINK, id, unix.KEY_SPEC_USER_KEYRING, 0, 0)
	}
	_, left := unix.KeyctlInt(unix.KEYCTL_UNLINK, id, unix.KEY_SPEC_THREAD_KEYRING, 0, 0)
	return errors.Join(err, left)
}

// Remove a secret, if it is there.
func Remove(name string) error {
	id, err := unix.KeyctlSearch(unix.KEY_SPEC_USER_KEYRING, kind, name, 0)
	if errors.Is(err, unix.ENOKEY) {
		return nil
	}
	if err == nil {
		_, err = unix.KeyctlInt(unix.KEYCTL_UNLINK, id, unix.KEY_SPEC_USER_KEYRING, 0, 0)
	}
	return err
}

// List the secrets whose names have a prefix, by the rest of their names.
func List(prefix string) (map[string][]byte, error) {
	ids, err := read(unix.KEY_SPEC_USER_KEYRING)
	if err != nil {
		return nil, err
	}
	all := map[string][]byte{}
	for ; len(ids) >= 4; ids = ids[4:] {
		id := int(int32(binary.NativeEndian.Uint32(ids)))
		description, _ := unix.KeyctlString(unix.KEYCTL_DESCRIBE, id) // others' keys come and go
		fields := strings.SplitN(description, ";", 5)                 // type, user, group, permissions, name
		name, ours := strings.CutPrefix(fields[len(fields)-1], prefix)
		if !ours || fields[0] != kind {
			continue
		}
		if all[name], err = read(id); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func read(id int) ([]byte, error) {
	for size := 256; ; {
		b := make([]byte, size)
		n, err := unix.KeyctlBuffer(unix.KEYCTL_READ, id, b, 0)
		if err != nil {
			return nil, err
		}
		if n <= size {
			return b[:n], nil
		}
		size = n
	}
}
