package ondisk

import "google.golang.org/protobuf/types/known/wrapperspb"

// StampAddress is where a disk with several paths has a number that rises while it is used. A path that shows a
// lower one leads to a copy.
const StampAddress = 384 << 10

func stampOf(disk ID) place { return place{magic: "HFDKSTMP", disk: disk, address: StampAddress} }

// EncodeStamp returns the page for StampAddress.
func EncodeStamp(disk ID, stamp uint64) []byte {
	page, _ := stampOf(disk).seal(wrapperspb.UInt64(stamp)) // one number always fits
	return page
}

// DecodeStamp returns 0 for a page that is no stamp of this disk.
func DecodeStamp(page []byte, disk ID) uint64 {
	var stamp wrapperspb.UInt64Value
	if _, err := stampOf(disk).unseal(page, &stamp); err != nil || stamp.Value > maxCount {
		return 0
	}
	return stamp.Value
}
