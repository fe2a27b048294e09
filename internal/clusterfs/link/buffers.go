package link

import (
	"math/bits"
	"sync"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

// unpooled is the size of buffers that are too small for a pool.
const unpooled = 2 << 10

// pools of buffers, by the logarithm of their size.
var pools [21]sync.Pool

// Buffer returns memory with any content, for at most [fs.MaxData] bytes.
func Buffer(length int) []byte {
	if length <= unpooled {
		return make([]byte, length)
	}
	class := bits.Len(uint(length - 1))
	if b, ok := pools[class].Get().(*[]byte); ok {
		return (*b)[:length]
	}
	return make([]byte, length, 1<<class)
}

// Recycle takes back a buffer that nobody uses any more.
func Recycle(b []byte) {
	if size := cap(b); size > unpooled && size <= fs.MaxData && bits.OnesCount(uint(size)) == 1 {
		pools[bits.Len(uint(size-1))].Put(&b)
	}
}
