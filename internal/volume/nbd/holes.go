package nbd

import (
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// Nodes ask each other for holes by a command of their own, since block status would need structured replies for all
// reads, too. docs/formats/volume-holes.md has the bytes.
const (
	infoHoles = 0x4801
	cmdHoles  = 0x4801

	// holesUnit is what the length of the command counts, and mostHoles the bytes that one command asks about.
	holesUnit = 512
	mostHoles = 1 << 40
)

// encodeHoles is what follows the reply: a number of extents, and for each its length, plus 1 for a hole.
func encodeHoles(extents []block.Extent) []byte {
	extents = extents[:min(len(extents), block.MostExtents)]
	b := be.AppendUint32(nil, uint32(len(extents)))
	for _, e := range extents {
		if e.Zero {
			e.Length++
		}
		b = be.AppendUint64(b, uint64(e.Length))
	}
	return b
}

var errHoles = errors.New("the server's list of holes is invalid")

// holes takes what follows a reply, and returns its length. That is 0 while a part is missing.
func (c *Client) holes(a *asked, b []byte) (int, error) {
	if len(b) < 4 {
		return 0, nil
	}
	n := int(be.Uint32(b))
	if n == 0 || n > block.MostExtents {
		return 0, errHoles
	}
	if len(b) < 4+8*n {
		return 0, nil
	}
	extents, left := a.r.Extents, uint64(a.length*holesUnit)
	for i := range n {
		word := be.Uint64(b[4+8*i:])
		length, hole := word&^1, word&1 != 0
		if length == 0 || length > left || length%uint64(c.info.BlockSize) != 0 {
			return 0, errHoles
		}
		extents = append(extents, block.Extent{Length: int64(length), Hole: hole, Zero: hole})
		left -= length
	}
	a.r.Extents = extents
	c.finish(a, nil)
	return 4 + 8*n, nil
}
