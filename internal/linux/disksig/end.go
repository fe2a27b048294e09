package disksig

// What lies at the end of a disk survives a new beginning, and other tools go by it: mdadm assembles arrays that have
// their superblocks there, zpool imports a pool by any of its four labels.

// An ending is a signature at a place that is counted from the end of a disk.
type ending struct {
	// at is its address on a disk of so many bytes.
	at    func(size int64) int64
	magic string
	what  string
}

const (
	kib    = 1 << 10
	sector = 512

	md          = "a member of an MD RAID"
	gpt         = "the second copy of a GPT partition table"
	drbd        = "the metadata of a DRBD device"
	zfsPool     = "a disk of a ZFS pool"
	lvmMetadata = "the second copy of LVM's metadata"
)

// back is a place so many bytes before the end, which counts as a multiple of unit.
func back(unit, bytes int64) func(int64) int64 {
	return func(size int64) int64 { return size/unit*unit - bytes }
}

var endings = append([]ending{
	// Version 0.90.
	{back(64*kib, 64*kib), "\xfc\x4e\x2b\xa9", md},
	// 0.90 of a big-endian machine
	{back(64*kib, 64*kib), "\xa9\x2b\x4e\xfc", md},
	{func(size int64) int64 { return (size/sector - 16) / 8 * 8 * sector }, "\xfc\x4e\x2b\xa9", md}, // 1.0
	// SNIA's format
	{back(sector, sector), "\xde\x11\xde\x11", "a member of a RAID that a controller has made (DDF)"},
	// Mdadm's "imsm".
	{back(sector, 2*sector), "Intel Raid ISM Cfg Sig. ", "a member of a RAID that Intel's firmware has made"},
	{back(sector, sector), "EFI PART", gpt},
	{back(4*kib, 4*kib), "EFI PART", gpt},
	{back(4*kib, 4*kib-60), "\x83\x74\x02\x6b", drbd}, // 8.3 and 8.4
	{back(4*kib, 4*kib-60), "\x83\x74\x02\x6c", drbd}, // the same, in use
	{back(4*kib, 4*kib-60), "\x83\x74\x02\x6d", drbd}, // 9
}, many()...)

// many places may have the same: ZFS writes the blocks that say where its data begins in turn, and LVM's second
// metadata has the length that was asked for.
func many() (list []ending) {
	const label, ring, slots = 256 * kib, 128 * kib, 128
	for _, before := range []int64{label, 2 * label} {
		for i := range int64(slots) {
			for _, magic := range []string{"\x0c\xb1\xba\x00\x00\x00\x00\x00", "\x00\x00\x00\x00\x00\xba\xb1\x0c"} {
				list = append(list, ending{back(label, before-ring-i*kib), magic, zfsPool})
			}
		}
	}
	for before := int64(4 * kib); before < TailBytes; before += 4 * kib {
		list = append(list, ending{back(4*kib, before-4), " LVM2 x[5A%r0N*>", lvmMetadata})
	}
	return list
}

// TailBytes is how much of the end of a disk FindEnd wants to see.
const TailBytes = 2 << 20

// FindEnd says what the end of a disk of size bytes shows, of which tail has the last ones; "": nothing that is known.
func FindEnd(tail []byte, size int64) string {
	begin := size - int64(len(tail))
	for _, e := range endings {
		at := e.at(size) - begin
		if end := at + int64(len(e.magic)); at >= 0 && end <= int64(len(tail)) && string(tail[at:end]) == e.magic {
			return e.what
		}
	}
	return ""
}
