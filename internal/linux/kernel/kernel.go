// Package kernel tells which Linux runs, for what no probe can find out beforehand.
package kernel

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// IsBefore says whether the running kernel is older than a version.
func IsBefore(major, minor int) bool {
	var u unix.Utsname
	var own [2]int
	_ = unix.Uname(&u)
	_, _ = fmt.Sscanf(unix.ByteSliceToString(u.Release[:]), "%d.%d", &own[0], &own[1])
	return own[0] < major || own[0] == major && own[1] < minor
}
