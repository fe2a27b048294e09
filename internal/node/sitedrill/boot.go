//go:build linux

package sitedrill

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

const bootUnit = "holdfast-drill.service"

// Paths are below /run/systemd.
var (
	bootFiles = map[string]string{
		"system/" + bootUnit: `[Unit]
Requires=dbus.service
Wants=systemd-journald.service systemd-journald-dev-log.socket
After=dbus.service systemd-journald.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=-systemd-tmpfiles --create --boot --prefix=/run
ExecStart=/bin/sh -c 'echo >` + booted + "'\n",
		"journald.conf.d/zz-holdfast-drill.conf": "[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\n",
	}
	masked = strings.Fields(`system/holdfast.service system/holdfast-volumes.service system/paths.target
		system/sockets.target system/timers.target system/tmp.mount system-generators/systemd-cryptsetup-generator
		system-generators/systemd-fstab-generator system-generators/systemd-gpt-auto-generator`)
)

// reachedTargets are those that ordinary units need. They would set up the node's disks and network.
var reachedTargets = strings.Fields("basic local-fs network network-online remote-fs swap sysinit time-sync")

// shortenBoot has the sandbox's systemd start only its bus and its journal. Enabled services stay enabled, so that the
// agent refuses what it would refuse in a takeover.
func shortenBoot() error {
	var errs []error
	place := func(name string) string {
		path := filepath.Join("/run/systemd", name)
		errs = append(errs, os.MkdirAll(filepath.Dir(path), 0o755))
		return path
	}
	for name, text := range bootFiles {
		err := os.WriteFile(place(name), []byte(text), 0o644)
		errs = append(errs, err)
	}
	for _, name := range masked {
		err := os.Symlink(os.DevNull, place(name))
		errs = append(errs, err)
	}
	for _, prefix := range []string{"/etc", "/lib", "/usr/lib", "/usr/local/lib"} {
		for _, target := range reachedTargets {
			for _, relation := range []string{"wants", "requires"} {
				if dir := prefix + "/systemd/system/" + target + ".target." + relation; !host.Missing(dir) {
					errs = append(errs, mount("tmpfs", dir, "tmpfs", unix.MS_RDONLY, ""))
				}
			}
		}
	}
	return errors.Join(errs...)
}
