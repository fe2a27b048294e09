// Package disksig knows what others leave at the beginning of disks, as blkid
// does, so that nobody's data is taken for free space.
package disksig

type signature struct {
	at    int64
	magic string
	what  string
}

var signatures = []signature{
	{0, "HFLKDISK", "a lock disk of Holdfast"},
	{0, "HFDKHEAD", "a disk of a Holdfast disk group"},
	{512 << 10, "HFDKHEAD", "what is left of a disk of a Holdfast disk group"},
	{512, "EFI PART", "a GPT partition table"},
	{4096, "EFI PART", "a GPT partition table"},
	{510, "\x55\xaa", "a DOS partition table or boot sector"},
	{0x438, "\x53\xef", "an ext2, ext3 or ext4 file system"},
	{0, "XFSB", "an XFS file system"},
	{0x10040, "_BHRfS_M", "a Btrfs file system"},
	{0x10000, "\x01\x16\x19\x70", "a GFS2 file system"},
	{0x2000, "OCFSV2", "an OCFS2 file system"},
	{0x400, "\x10\x20\xf5\xf2", "an F2FS file system"},
	{3, "NTFS    ", "an NTFS file system"},
	{0x8001, "CD001", "an ISO 9660 file system"},
	{0, "hsqs", "a SquashFS file system"},
	{4086, "SWAPSPACE2", "swap space"},
	{4086, "SWAP-SPACE", "swap space"},
	{0, "LUKS\xba\xbe", "a LUKS volume"},
	{0, "LABELONE", "an LVM physical volume"},
	{512, "LABELONE", "an LVM physical volume"},
	{1024, "LABELONE", "an LVM physical volume"},
	{1536, "LABELONE", "an LVM physical volume"},
	{0, "\xfc\x4e\x2b\xa9", "a member of an MD RAID"},
	{4096, "\xfc\x4e\x2b\xa9", "a member of an MD RAID"},
	{0, "bluestore block device", "a Ceph OSD"},
	{0, "SBD_SBD_", "an SBD device"},
	{0, "\x12\x21\x20\x10", "sanlock lockspaces"},
	{0, "PRIVHEAD", "a Windows dynamic disk"},
	{128 << 10, "PRIVHEAD", "a VxVM disk"},
}

// HeadBytes is how much of a disk Find wants to see.
const HeadBytes = 1 << 20

// Find says what the beginning of a disk shows; "": nothing that is known.
func Find(head []byte) string {
	for _, s := range signatures {
		if end := s.at + int64(len(s.magic)); end <= int64(len(head)) && string(head[s.at:end]) == s.magic {
			return s.what
		}
	}
	return ""
}
