// Package udevtest has the tests of the machine "udev": Holdfast's volumes and disks under Debian's udev, LVM, md and
// device-mapper.
package udevtest
