package apparmor

import (
	"path/filepath"
	"slices"
	"strings"
)

// sharedDirs hold the files of many programs or users. See hier(7).
var sharedDirs = strings.Fields(`/ /bin /boot /dev /dev/shm /etc /etc/opt /home /lib /lib64 /media /mnt /opt /proc /root
	/run /run/lock /run/media /run/shm /run/user /sbin /srv /sys /tmp
	/usr /usr/bin /usr/etc /usr/lib /usr/lib64 /usr/libexec /usr/sbin /usr/share
	/usr/local /usr/local/bin /usr/local/etc /usr/local/lib /usr/local/sbin /usr/local/share /usr/local/var
	/var /var/backups /var/cache /var/db /var/lib /var/local /var/lock /var/log /var/mail /var/opt /var/run /var/spool
	/var/tmp`)

// Shared says whether the whole system shares a directory, or the one that it leads to. No rule allows all of it.
func Shared(dir string) bool {
	return slices.Contains(sharedDirs, filepath.Clean(dir)) || slices.Contains(sharedDirs, followLinks(dir))
}

// followLinks returns a path as the kernel sees it, also where the path's end is not there yet.
func followLinks(path string) string {
	known, rest := filepath.Clean(path), ""
	for ; filepath.IsAbs(known); known, rest = filepath.Dir(known), filepath.Join(filepath.Base(known), rest) {
		if target, err := filepath.EvalSymlinks(known); err == nil {
			known = target
			break
		}
	}
	return filepath.Join(known, rest)
}
