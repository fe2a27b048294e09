package ondisk

import (
	"encoding/hex"
	"testing"
)

func TestStamp(t *testing.T) {
	disk := ID{0: 0xaa, 15: 0xbb}
	page := EncodeStamp(disk, 300)
	const want = "4846444b53544d50" + "01000000" + "00000000" + "aa0000000000000000000000000000bb" +
		"0000060000000000" + "03000000" + "00000000" + "08ac02"
	if got := hex.EncodeToString(page[:len(want)/2]); got != want || DecodeStamp(page, disk) != 300 {
		t.Errorf("stamp 300 is %s, and reads as %d", got, DecodeStamp(page, disk))
	}
	if DecodeStamp(page, ID{1}) != 0 || DecodeStamp(EncodeStamp(disk, 1<<63), disk) != 0 {
		t.Error("another disk's stamp counts, or one that leaves no room to count on")
	}
	if page[49]++; DecodeStamp(page, disk) != 0 {
		t.Error("a damaged stamp counts")
	}
}
