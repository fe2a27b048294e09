// Package installtest installs the packages on Debian systems with a booted systemd, and types the commands of
// the manual's pages that need systemd there. Its tests need root and the build tag "machines": internal/dev/testrun
// has their suites.
//
// A machine is a set of namespaces on this kernel, with its own root, boot id and disk, on a network that reaches
// nothing else. Losing its power ends all its processes and drops what the file systems of its volumes have cached. It
// does not drop the caches of its root or of its disk; the simulator covers torn disks.
//
// TestAnsible adds a controller, which runs the playbooks of packaging/ansible over SSH.
//
// The tests called Whole boot their machines in QEMU instead, each with its system's own kernel and udev. Such a
// machine loses all its caches with its power.
package installtest
