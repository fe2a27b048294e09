//go:build linux

package dlm

import (
	"encoding/binary"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/plock"
)

const plockDevice = "/dev/dlm_plock"

// plockInfo is struct dlm_plock_info of linux/dlm_plock.h.
type plockInfo struct {
	Version                   [3]uint32
	Kind                      plock.Kind
	Exclusive, Wait           bool
	Flags                     uint8
	Pid, Node                 uint32
	Result                    int32
	Space                     uint32
	Inode, First, Last, Owner uint64
}

const (
	plockSize = 64
	closeFlag = 1
)

var plockVersion = [3]uint32{1, 2, 0}

// Plocks carries the kernel's requests for POSIX locks.
type Plocks struct{ device *os.File }

// OpenPlocks opens the device.
func OpenPlocks() (*Plocks, error) {
	device, err := os.OpenFile(plockDevice, os.O_RDWR|unix.O_NONBLOCK, 0)
	return &Plocks{device}, err
}

// Next waits for a request.
func (p *Plocks) Next() (plock.Op, error) {
	raw := make([]byte, plockSize)
	n, err := p.device.Read(raw)
	if err != nil {
		return plock.Op{}, err
	}
	return decodeOp(raw[:n])
}

// Answer a request.
func (p *Plocks) Answer(op plock.Op) error {
	_, err := p.device.Write(encodeOp(op))
	return err
}

func decodeOp(raw []byte) (plock.Op, error) {
	var i plockInfo
	if _, err := binary.Decode(raw, binary.NativeEndian, &i); err != nil {
		return plock.Op{}, fmt.Errorf("%s: %w", plockDevice, err)
	}
	if i.Version[0] != plockVersion[0] {
		return plock.Op{}, fmt.Errorf("%s speaks version %v, and Holdfast %v", plockDevice, i.Version, plockVersion)
	}
	return plock.Op{
		Kind: i.Kind, Exclusive: i.Exclusive, Wait: i.Wait, Close: i.Flags&closeFlag != 0, Pid: i.Pid,
		Space: i.Space, Inode: i.Inode, First: i.First, Last: i.Last, Owner: i.Owner,
	}, nil
}

func encodeOp(op plock.Op) []byte {
	raw, _ := binary.Append(nil, binary.NativeEndian, plockInfo{ // it has a fixed size
		Version: plockVersion, Kind: op.Kind, Exclusive: op.Exclusive, Wait: op.Wait, Pid: op.Pid, Node: op.Node,
		Result: op.Result, Space: op.Space, Inode: op.Inode, First: op.First, Last: op.Last, Owner: op.Owner,
	})
	return raw
}
