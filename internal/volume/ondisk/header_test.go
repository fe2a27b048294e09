package ondisk

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func id(b byte) ID { return ID{b, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, b} }

const testSize = 64 << 20

func testHeader(t testing.TB) *Header {
	t.Helper()
	l, err := Plan(testSize, 0)
	if err != nil {
		t.Fatal(err)
	}
	group, host, imp, boot := id(2), id(3), id(4), id(5)
	return &Header{Disk: id(1), Layout: l, DiskHeader: &recordpb.DiskHeader{
		Sequence: 7, Made: timestamppb.New(time.Unix(1_800_000_000, 0)), Size: testSize, BlockSize: 512, Regions: l.Regions(),
		Fingerprint: "serial=S1", Group: group[:], GroupName: "data", DiskName: "disk01", Level: 1,
		Lock: &recordpb.Lock{State: recordpb.LockState_LOCK_STATE_HELD, Epoch: 3, Host: host[:], HostName: "n1", Import: imp[:], Boot: boot[:]},
	}}
}

// image is a device in memory.
type image []byte

func (m image) ReadAt(b []byte, at int64) (int, error) {
	if at >= int64(len(m)) {
		return 0, io.EOF
	}
	if n := copy(b, m[at:]); n < len(b) {
		return n, io.ErrUnexpectedEOF
	}
	return len(b), nil
}

func (m image) write(t testing.TB, list []Write, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range list {
		copy(m[w.Address:], w.Data)
	}
}

// golden compares bytes with those that earlier releases wrote.
func golden(t *testing.T, name string, b []byte) {
	t.Helper()
	path := filepath.Join("testdata", name+".hex")
	have := []byte(hex.Dump(bytes.TrimRight(b[:len(b)-4], "\x00")) + "sum " + hex.EncodeToString(b[len(b)-4:]) + "\n")
	testkit.GoldenFormat(t, path, string(have))
}

func TestHeaderGolden(t *testing.T) {
	list, err := testHeader(t).Writes()
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "header", list[0].Data)
}

func TestReadIdentity(t *testing.T) {
	h := testHeader(t)
	fresh := func() image {
		m := make(image, testSize)
		list, err := h.Writes()
		m.write(t, list, err)
		return m
	}
	older := func(m image) {
		o := &Header{Disk: h.Disk, Layout: h.Layout, DiskHeader: proto.CloneOf(h.DiskHeader)}
		o.Sequence--
		list, err := o.Writes()
		m.write(t, list[1:], err)
	}
	second := HeaderAddress(1)
	for name, tt := range map[string]struct {
		spoil   func(m image) image
		err     error
		damaged error
	}{
		"good":                    {spoil: func(m image) image { return m }},
		"crash between the twins": {spoil: func(m image) image { older(m); return m }},
		"first torn":              {spoil: func(m image) image { clear(m[512:4096]); return m }, damaged: ErrSum},
		"second torn":             {spoil: func(m image) image { m[second+600]++; return m }, damaged: ErrSum},
		"both damaged":            {spoil: func(m image) image { m[100]++; m[second+100]++; return m }, err: ErrSum},
		"nothing":                 {spoil: func(m image) image { clear(m); return m }, err: ErrEmpty},
		"foreign":                 {spoil: func(m image) image { clear(m); copy(m, "XFSB"); return m }, err: ErrMagic},
		"made a file system":      {spoil: func(m image) image { copy(m, "XFSB"); return m }, err: ErrOverwritten},
		"wiped at the beginning":  {spoil: func(m image) image { clear(m[:4096]); return m }, err: ErrOverwritten},
		"misdirected":             {spoil: func(m image) image { copy(m, m[second:second+4096]); m[second]++; return m }, err: ErrMisplaced},
		"truncated":               {spoil: func(m image) image { return m[:len(m)-4096] }, err: ErrTruncated},
		"tiny":                    {spoil: func(m image) image { return m[:4096] }, err: ErrMagic},
	} {
		t.Run(name, func(t *testing.T) {
			m := tt.spoil(fresh())
			got, err := ReadIdentity(m, int64(len(m)))
			if !errors.Is(err, tt.err) || err == nil && (got.Disk != h.Disk || !errors.Is(got.Damaged, tt.damaged) || !proto.Equal(got.DiskHeader, h.DiskHeader) || got.Layout != h.Layout) {
				t.Errorf("%+v, %v", got, err)
			}
		})
	}
}

func TestNewer(t *testing.T) {
	list, err := testHeader(t).Writes()
	if err != nil {
		t.Fatal(err)
	}
	b := list[0].Data
	b[8]++
	reseal(b)
	if _, err := DecodeHeader(b, 0); !errors.Is(err, ErrNewer) {
		t.Error(err)
	}
}

func TestPlan(t *testing.T) {
	for _, size := range []int64{MinSize, testSize, 64<<20 + 512, 1 << 30, 4 << 30, 1 << 44} {
		l, err := Plan(size, 0)
		if err != nil {
			t.Fatal(err)
		}
		back, err := layoutOf(l.Regions(), size)
		if err != nil || back != l || l.Public.Offset%ObjectAlign != 0 || l.Public.Length%ObjectAlign != 0 || l.Public.Length == 0 || l.Public.End() > size ||
			l.Maps.Length < 1<<20 || l.Maps.End() != l.Public.Offset {
			t.Errorf("%d: %+v, %+v, %v", size, l, back, err)
		}
	}
	if l, _ := Plan(1<<40, 0); l.Public.Offset != 64<<20 {
		t.Errorf("%+v", l)
	}
	for _, tt := range [][2]int64{{MinSize - 1, 0}, {1 << 30, 1 << 30}, {1 << 30, 5<<20 + 1}, {1 << 30, 1 << 20}, {-1, 0}} {
		if l, err := Plan(tt[0], tt[1]); !errors.Is(err, ErrSize) {
			t.Errorf("%v: %+v", tt, l)
		}
	}
}
