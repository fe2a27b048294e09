// Package disks is the devices of a machine as package session needs them: block devices, files and NBD servers, the
// host's own records, and the configurations that it has saved. It also makes a disk of a device, and the reverse.
package disks
