// Package storage has the agents for mounts, disk groups, volumes and replicas, and for LVM, md, iSCSI and NFS.
package storage
