package foreign

import (
	"regexp"
	"strings"
)

// Topics of Veritas Volume Manager and its file system, which several products use.
var (
	DiskGroup = Warning.Topic("The disk group must be made anew: Holdfast does not read VxVM's disks. Its volumes "+
		"are expected as /dev/holdfast/GROUP/VOLUME", "Veritas Volume Manager imported it on the node of the service",
		"Before the group starts, run holdfast dg create --shared, volume create and volume attach with the same "+
			"names, and copy the data (docs/tasks/volumes-cluster.md)")
	OtherFileSystem = Warning.Topic("This file system is not part of Linux, so the resource mounts XFS",
		"It came with the old product or its operating system", "Make it with mkfs.xfs, and copy the files")
)

// VxFSOptions is the topic of the mount options that [WithoutVxFS] has lost.
func VxFSOptions(lost string) Topic {
	if durableOption.MatchString(lost) {
		return Warning.Topic("Mount options of VxFS are left out, so a crash can lose writes that nobody has synced",
			"With mincache, VxFS wrote them to the disk at once, or when their file was closed",
			"Add the mount option sync, if the application relies on that")
	}
	if changesMeaning.MatchString(lost) {
		return Warning.Topic("Mount options of VxFS are left out, and the file system behaves differently",
			"They chose a checkpoint, cleared new blocks, changed locking, or said what follows an I/O error",
			"See xfs(5) for those of XFS")
	}
	return Note.Topic("Mount options of VxFS are left out", "They tuned VxFS", "See xfs(5) for those of XFS")
}

var durableOption = regexp.MustCompile(`mincache=(dsync|direct|closesync)`)

var changesMeaning = regexp.MustCompile(`\b(ckpt|blkclear|cio|qio|ioerror)\b`)

var vxfsOption = regexp.MustCompile(`^((no)?(largefiles|datainlog|qio|mtime|autoreorg)|(delay|tmp)?log|cio|cluster|` +
	`blkclear|crw|(mincache|convosync|ioerror|mntlock|ckpt|logiosize|smartiomode)=.*)$`)

// WithoutVxFS splits mount options into those that other file systems may know, and those of VxFS.
func WithoutVxFS(options string) (kept, lost string) {
	var both [2][]string
	for option := range strings.SplitSeq(options, ",") {
		if vxfsOption.MatchString(option) {
			both[1] = append(both[1], option)
		} else {
			both[0] = append(both[0], option)
		}
	}
	return strings.Join(both[0], ","), strings.Join(both[1], ",")
}
