// Package scsi makes a disk that several machines see, for tests in a virtual machine (build tag vm): the
// kernel's iSCSI target, and logins of several initiators.
package scsi
