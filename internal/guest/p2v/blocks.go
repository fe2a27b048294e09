package p2v

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// blockSize is the unit of comparison. The source starts a process for each block.
const blockSize = 4 << 20

// The scripts get the path, the block size, dd's way to read, and the size.
const (
	// openssl uses the processor's SHA instructions, and coreutils often does not.
	sumScript = `sum="openssl dgst -sha256 -r"; $sum </dev/null >/dev/null 2>&1 || sum=sha256sum
echo ready
while read -r _; do
	{ dd if="$1" bs=$2 iflag=$3 status=none || kill $$; } | SHELL=/bin/sh split -b $2 --filter="$sum" || exit
	echo end
done`
	dataScript = `echo ready
while read -r block; do
	size=$(blockdev --getsize64 "$1" 2>/dev/null || stat -Lc %s "$1")
	test "$size" = $4 || { echo "its size has changed" >&2; exit 1; }
	dd if="$1" bs=$2 iflag=$3 skip=$block count=1 status=none || exit
done`
)

var errResized = errors.New("its size has changed")

func (s *Source) connect(ctx context.Context) (err error) {
	way := "fullblock"
	if s.device != "" {
		way = "direct" // the cache of a device does not see what its file systems write
	}
	args := []string{s.path, strconv.Itoa(blockSize), way, strconv.FormatInt(s.Size, 10)}
	if s.sums, err = s.Machine.open(ctx, sumScript, args...); err == nil {
		s.data, err = s.Machine.open(ctx, dataScript, args...)
	}
	return err
}

// copyBlocks fetches the blocks whose sums differ from those of the target.
func (d *Disk) copyBlocks(ctx context.Context, progress func(int64)) (copied int64, err error) {
	if _, err := fmt.Fprintln(d.sums.in); err != nil {
		return 0, d.sums.failed(err)
	}
	buffer := make([]byte, blockSize)
	for at := int64(0); at < d.Size; at += blockSize {
		block := buffer[:min(blockSize, d.Size-at)]
		_, err1 := d.Target.ReadAt(block, at)
		sum, err2 := d.sums.line()
		if err := cmp.Or(ctx.Err(), err1, err2); err != nil {
			return 0, err
		}
		if sum == "end" {
			return 0, errResized
		}
		if !strings.HasPrefix(sum, fmt.Sprintf("%x", sha256.Sum256(block))) {
			if err := d.fetch(block, at); err != nil {
				return 0, err
			}
			copied += int64(len(block))
		}
		if (at+blockSize)%(16*blockSize) == 0 { // the node's services keep their cache
			if err := flush(d.Target); err != nil {
				return 0, err
			}
		}
		progress(at + int64(len(block)))
	}
	if line, err := d.sums.line(); line != "end" {
		return 0, cmp.Or(err, errResized)
	}
	return copied, nil
}

func (d *Disk) fetch(block []byte, at int64) error {
	_, err := fmt.Fprintln(d.data.in, at/blockSize)
	if err == nil {
		_, err = io.ReadFull(d.data.out, block)
	}
	if err != nil {
		return d.data.failed(err)
	}
	_, err = d.Target.WriteAt(block, at)
	return err
}

// flush also drops the cache, so that the next pass compares with what the volume really has.
func flush(f *os.File) error {
	return cmp.Or(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
}
