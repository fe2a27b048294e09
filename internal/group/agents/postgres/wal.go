package postgres

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// The files of a copy's write-ahead log.

// segment is a file of the log.
type segment struct {
	file                  string
	timeline, start, size uint64
}

// segments are the files of the log by timeline and position, without those that only wait to be used again.
func (p postgres) segments() []segment {
	var segments []segment
	files, _ := filepath.Glob(p.inData("pg_wal", strings.Repeat("[0-9A-F]", 24)))
	for _, file := range files {
		header := readPageHeader(file, 0)
		part := func(i int) uint64 {
			n, _ := strconv.ParseUint(filepath.Base(file)[8*i:8*i+8], 16, 32)
			return n
		}
		size := uint64(header.SegmentSize)
		if size > 0 && header.Address == part(1)<<32+part(2)*size {
			segments = append(segments, segment{file, part(0), header.Address, size})
		}
	}
	return segments
}

// lastSegment is the newest file of its log; zero if there is none.
func (p postgres) lastSegment() segment {
	if segments := p.segments(); len(segments) > 0 {
		return segments[len(segments)-1]
	}
	return segment{}
}

// A primary may die in the middle of a record, and its successor then begins its timeline where that record began. A
// standby that has the record up to the end of a segment asks the successor for the rest. It either waits in vain, or
// acknowledges commits while it lacks the start of the new timeline. A next page that continues no record makes it drop
// the torn one. A missing or invalid page does not.

// logPage is the size of a page of the log in all usual builds.
const logPage = 8 << 10

// pageHeader begins each page of the log. The fields from System on stand only on the first page of a segment.
type pageHeader struct {
	Magic, Flags       uint16
	Timeline           uint32
	Address            uint64
	Remaining, Padding uint32
	System             uint64
	SegmentSize        uint32
	PageSize           uint32
}

const longHeaderFlag = 2

func readPageHeader(file string, offset uint64) (h pageHeader) {
	if f, err := os.Open(file); err == nil {
		defer f.Close()
		_ = binary.Read(io.NewSectionReader(f, int64(offset), logPage), binary.NativeEndian, &h) // else it is zero
	}
	return h
}

func (s segment) end() uint64 { return s.start + s.size }

// full: the segment's last page is written.
func (s segment) full() bool {
	return s.size > 0 && readPageHeader(s.file, s.size-logPage).Address == s.end()-logPage
}

// padLog begins an empty segment behind a full last one. Nothing may receive the log meanwhile.
func (p postgres) padLog(ctx context.Context) error {
	last := p.lastSegment()
	if !last.full() {
		return nil
	}
	h := readPageHeader(last.file, 0)
	h.Flags, h.Remaining = longHeaderFlag, 0
	h.Timeline, h.Address = uint32(last.timeline), last.end()
	header, err := binary.Append(nil, binary.NativeEndian, h)
	if err != nil {
		return err
	}
	escaped := ""
	for _, b := range header {
		escaped += fmt.Sprintf(`\%03o`, b)
	}
	name := fmt.Sprintf("%08X%08X%08X", last.timeline, last.end()>>32, uint64(uint32(last.end()))/last.size)
	const script = `umask 077 && truncate -s "$2" "$1" && printf "$3" | dd of="$1" bs=8k conv=notrunc,sync status=none`
	return p.asUser(ctx, "sh", "-c", script, "sh", p.inData("pg_wal", name), fmt.Sprint(last.size), escaped)
}

// dropTornRecord is padLog for a standby that runs.
func (p postgres) dropTornRecord(ctx context.Context, postmaster host.Process, s standing) error {
	last := p.lastSegment()
	if !last.full() || s.applied >= last.end() {
		return nil
	}
	if p.duties.Ballot == 0 && p.knowsNewerTimeline(last.timeline) { // it no longer looks at its own timeline
		return p.restartAsStandby(ctx)
	}
	// A restart would do, too, but its bid would then lack what the last leader saw it store.
	// A postmaster that stands still starts no receiver.
	if err := postmaster.Signal(unix.SIGSTOP); err != nil {
		return err
	}
	defer func() { _ = postmaster.Signal(unix.SIGCONT) }()
	ctx, cancel := context.WithTimeout(ctx, host.CheckTime)
	defer cancel()
	for {
		status, _ := host.ReadKernel(fmt.Sprintf("/proc/%d/status", postmaster.Pid))
		stopped := strings.Contains(string(status), "State:\tT")
		untitled := hasUntitledChild(postmaster)
		receivers := helpersOf(postmaster, "walreceiver")
		if stopped && !untitled && len(receivers) == 0 {
			return p.padLog(ctx)
		}
		for _, receiver := range receivers {
			_ = receiver.Signal(unix.SIGTERM) // it may have ended by itself
		}
		if retry.Sleep(ctx, pollPause) != nil {
			return ctx.Err()
		}
	}
}

// hasUntitledChild: a process of the server has just been born, and does not say its job yet.
func hasUntitledChild(postmaster host.Process) (found bool) {
	own := host.CommandLine(postmaster.Pid)
	_ = host.EachProcess(func(st host.ProcStat) { // a failure also hides the receivers
		found = found || st.Parent == postmaster.Pid && slices.Equal(host.CommandLine(st.Pid), own)
	})
	return found
}

func (p postgres) knowsNewerTimeline(own uint64) bool {
	histories, _ := p.histories()
	return len(histories) > 0 && filepath.Base(histories[len(histories)-1]) > fmt.Sprintf("%08X.history", own)
}
