//go:build linux

package keeper

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/linux/rights"
	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
)

// Names in the run directory. The daemons lock theirs as long as they run.
const (
	LockName     = "volumed.lock"
	SocketName   = "volumed.sock"
	IodLockName  = "iod.lock"
	VoldLockName = "vold.lock"
)

const (
	// MaxData of an item, in bytes.
	MaxData = 64 << 10
	// MaxFiles of an item.
	MaxFiles  = 16
	maxPacket = MaxData + 4096
	// ioLimit: who takes or says nothing for so long is as good as gone.
	ioLimit = 2 * time.Second
)

// Item is what outlives a daemon.
type Item struct {
	Name string
	Data []byte
	// Files are descriptors. Who gets an item owns them.
	Files []int
}

// Close the descriptors.
func (i Item) Close() error {
	var errs []error
	for _, fd := range i.Files {
		errs = append(errs, unix.Close(fd))
	}
	return errors.Join(errs...)
}

// copied has descriptors of its own.
func (i Item) copied() (Item, error) {
	files := i.Files
	i.Files = nil
	for _, fd := range files {
		own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 3)
		if err != nil {
			_ = i.Close()
			return Item{}, fmt.Errorf("keeper: copy a descriptor of %s: %w", i.Name, err)
		}
		i.Files = append(i.Files, own)
	}
	return i, nil
}

func (i Item) check() error {
	if i.Name == "" || len(i.Data) > MaxData || len(i.Files) > MaxFiles {
		return fmt.Errorf("keeper: item %q has %d bytes and %d descriptors: a name, %d and %d at most are kept", i.Name, len(i.Data), len(i.Files), MaxData, MaxFiles)
	}
	return nil
}

// packets is a connection whose messages have descriptors beside them.
type packets struct{ *net.UnixConn }

func (p packets) send(m proto.Message, files []int) error {
	b, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	_ = p.SetWriteDeadline(time.Now().Add(ioLimit))
	return rights.Send(p.UnixConn, b, files...)
}

func (p packets) receive(m proto.Message) (files []int, err error) {
	b := make([]byte, maxPacket)
	n, files, err := rights.Receive(p.UnixConn, b, MaxFiles)
	if err != nil {
		return nil, err
	}
	if err := proto.Unmarshal(b[:n], m); err != nil {
		rights.Close(files)
		return nil, err
	}
	return files, nil
}

func socketPath(runDir string) string { return filepath.Join(runDir, SocketName) }

func message(i Item) *keeperpb.Item { return &keeperpb.Item{Name: i.Name, Data: i.Data} }
