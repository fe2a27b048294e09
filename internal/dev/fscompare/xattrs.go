package fscompare

import (
	"encoding/binary"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	accessACL  = "system.posix_acl_access"
	defaultACL = "system.posix_acl_default"
	capability = "security.capability"
)

var onXattrs = []operation{
	{"lsetxattr", 6, "any-path xattr xattr-size mark xattr-flags", func(_ *program, a args) (any, error) {
		return nil, unix.Lsetxattr(a.path(0), a[1], pattern(a.int(2), a.int(3)), a.int(4))
	}},
	{"fsetxattr", 8, "fd xattr xattr-size mark xattr-flags", func(p *program, a args) (any, error) {
		return nil, unix.Fsetxattr(p.fd(a[0]), a[1], pattern(a.int(2), a.int(3)), a.int(4))
	}},
	{"getxattr", 5, "any-path any-xattr 1,100,65536", func(_ *program, a args) (any, error) {
		return readWith(a.int(2), func(b []byte) (int, error) { return unix.Getxattr(a.path(0), a[1], b) })
	}},
	{"fgetxattr", 5, "fd any-xattr xattr-size", func(p *program, a args) (any, error) {
		return unix.Fgetxattr(p.fd(a[0]), a[1], make([]byte, a.int(2)))
	}},
	{"llistxattr", 4, "any-path", func(_ *program, a args) (any, error) { return xattrNames(a.path(0)) }},
	{"removexattr", 3, "any-path any-xattr", func(_ *program, a args) (any, error) {
		return nil, unix.Removexattr(a.path(0), a[1])
	}},
	{"fremovexattr", 3, "fd any-xattr", func(p *program, a args) (any, error) {
		return nil, unix.Fremovexattr(p.fd(a[0]), a[1])
	}},
	{"setacl", 8, "any-path mode id 0,4,6,7", func(_ *program, a args) (any, error) {
		return nil, unix.Setxattr(a.path(0), accessACL, acl(a.int(1), a.int(2), a.int(3)), 0)
	}},
	{"setdefaultacl", 4, "dir-path dir-mode id 0,4,6,7", func(_ *program, a args) (any, error) {
		return nil, unix.Setxattr(a.path(0), defaultACL, acl(a.int(1), a.int(2), a.int(3)), 0)
	}},
	{"setcap", 2, "fd", func(p *program, a args) (any, error) {
		noCapabilities := [20]byte{3: 2} // struct vfs_cap_data of revision 2
		return nil, unix.Fsetxattr(p.fd(a[0]), capability, noCapabilities[:], 0)
	}},
}

// xattrNames leaves out the second name under which XFS lists each ACL for root.
func xattrNames(path string) ([]string, error) {
	b := make([]byte, block)
	n, err := unix.Llistxattr(path, b)
	if err != nil {
		return nil, err
	}
	names := strings.FieldsFunc(string(b[:n]), func(r rune) bool { return r == 0 })
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, "trusted.SGI_ACL_") }), nil
}

// acl encodes a mode, and rights for one more user unless that is negative.
func acl(mode, user, rights int) []byte {
	const version, nobody = 2, -1
	const owner, namedUser, group, mask, others = 1, 2, 4, 16, 32
	b := binary.LittleEndian.AppendUint32(nil, version)
	add := func(tag uint16, rights, id int) {
		b = binary.LittleEndian.AppendUint16(b, tag)
		b = binary.LittleEndian.AppendUint16(b, uint16(rights&7))
		b = binary.LittleEndian.AppendUint32(b, uint32(id))
	}
	add(owner, mode>>6, nobody)
	if user >= 0 {
		add(namedUser, rights, user)
	}
	add(group, mode>>3, nobody)
	if user >= 0 {
		add(mask, mode>>3|rights, nobody)
	}
	add(others, mode, nobody)
	return b
}
