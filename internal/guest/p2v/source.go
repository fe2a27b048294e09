package p2v

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

const raw = "raw"

// A Source is a disk, or the image of one.
type Source struct {
	// Name is the same from any working directory.
	Name    string
	Machine Machine
	Size    int64

	path, format string
	// device is what its kernel calls a disk; empty: it is an image.
	device     string
	sums, data *session
}

// Open checks a source that Locate understands. ctx lasts until Close.
func Open(ctx context.Context, text string, sshOptions []string) (*Source, error) {
	m, path, err := Locate(text, sshOptions)
	if err != nil {
		return nil, err
	}
	s := &Source{Name: path, Machine: m, path: path, format: raw}
	if m.Host != "" {
		s.Name = text
	}
	if st, _ := os.Stat(path); m.Host == "" && st != nil && st.Mode().IsRegular() {
		s.Size = st.Size()
		err = s.examineImage(ctx)
	} else {
		err = s.examineDisk(ctx)
	}
	if err == nil && s.Size <= 0 {
		err = errors.New("it is empty")
	}
	if err == nil && s.format == raw {
		err = s.connect(ctx)
	}
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("%s: %w", text, err)
	}
	return s, nil
}

const describeDisk = `test -e "$1" || { echo "it does not exist" >&2; exit 1; }
test -b "$1" || { echo "it is no disk, and no image on this node" >&2; exit 1; }
size=$(blockdev --getsize64 "$1") && echo "$size $(blockdev --getss "$1") $(readlink -f "$1")"`

func (s *Source) examineDisk(ctx context.Context) error {
	out, err := s.Machine.Run(ctx, describeDisk, s.path)
	if err != nil {
		return err
	}
	var sector int
	if _, err := fmt.Sscan(out[strings.LastIndexByte(out, '\n')+1:], &s.Size, &sector, &s.device); err != nil {
		return fmt.Errorf("blockdev says %q: %w", out, err)
	}
	if sector != 512 {
		return fmt.Errorf("it has sectors of %d bytes, and a guest's disks have 512; copy its files instead", sector)
	}
	return nil
}

// Close ends what runs on its machine.
func (s *Source) Close() {
	for _, one := range []*session{s.sums, s.data} {
		if one != nil {
			_ = one.end() // a pass has reported what mattered
		}
	}
}
