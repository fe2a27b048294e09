package client

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Bits of a mode.
const (
	setUID       = 0o4000
	setGID       = 0o2000
	groupExecute = 0o010
)

// hasPrivileges says whether a file has bits that a change may clear.
func hasPrivileges(attr *fspb.Attr) bool {
	return !fs.IsDirectory(attr) && attr.GetMode()&(setUID|setGID) != 0
}

// withoutPrivileges returns a file's mode after such a change, by the rule of Linux's setattr_should_drop_sgid.
func withoutPrivileges(attr *fspb.Attr, caller Caller) uint32 {
	mode := attr.GetMode() &^ (fs.TypeMask | setUID)
	if mode&groupExecute != 0 || !caller.InGroup(attr.GetGid()) && !caller.Privileged() {
		mode &^= setGID
	}
	return mode
}

// clearPrivileges comes before each change of a pinned file's data.
func (c *Client) clearPrivileges(f *file, caller Caller) fs.Errno {
	if !hasPrivileges(f.attr) || caller.Privileged() {
		return fs.OK
	}
	mode := withoutPrivileges(f.attr, caller)
	if mode == f.attr.GetMode()&^fs.TypeMask {
		return fs.OK
	}
	defer c.distrustKernel(f)
	chmod := &fspb.Change{File: f.handle, Kind: &fspb.Change_SetAttr{SetAttr: &fspb.SetAttr{Mode: &mode}}}
	return c.change(0, chmod, nil).GetErrno()
}
