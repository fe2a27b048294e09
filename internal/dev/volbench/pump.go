package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// A pump is an NBD client that costs next to nothing. It sends a prepared batch of requests by sendfile and discards
// the replies by splice, so that it copies no data. Two batches are on their way at a time.
type pump struct {
	socket *os.File
	// requests has so many batches, each of batchBytes, whose replies have replyBytes.
	requests                        *os.File
	batches, batchBytes, replyBytes int
	perBatch                        int
	pipe                            [2]int
	null                            *os.File
}

// A pumpJob is one kind of request.
type pumpJob struct {
	what           string
	write          bool
	size, perBatch int
}

const nbdReplyHeader = 16

// newPump for a volume of so many bytes.
func newPump(socket string, j pumpJob, volumeBytes int) (*pump, error) {
	p := &pump{perBatch: j.perBatch, batches: max(32<<20/(j.size*j.perBatch), 2)}
	var requests []byte
	data := make([]byte, j.size)
	for i := range data {
		data[i] = byte(rand.Int())
	}
	for range p.batches * j.perBatch {
		requests = appendRequest(requests, j, rand.IntN(volumeBytes/j.size)*j.size, data)
	}
	p.batchBytes, p.replyBytes = len(requests)/p.batches, j.perBatch*nbdReplyHeader
	if !j.write {
		p.replyBytes += j.perBatch * j.size
	}
	fd, err := unix.MemfdCreate("requests", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	p.requests = os.NewFile(uintptr(fd), "requests")
	_, faults := p.requests.Write(requests)
	p.null, err = os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	faults = errors.Join(faults, err, unix.Pipe2(p.pipe[:], unix.O_CLOEXEC))
	_, _ = unix.FcntlInt(uintptr(p.pipe[0]), unix.F_SETPIPE_SZ, 1<<20) // only cheaper
	p.socket, err = dialNBD(socket)
	return p, errors.Join(faults, err)
}

func appendRequest(b []byte, j pumpJob, offset int, data []byte) []byte {
	be := binary.BigEndian
	command := uint32(0)
	if j.write {
		command = 1
	} else {
		data = nil
	}
	b = be.AppendUint32(be.AppendUint32(b, 0x25609513), command)
	b = be.AppendUint64(be.AppendUint64(b, uint64(len(b))), uint64(offset))
	return append(be.AppendUint32(b, uint32(j.size)), data...)
}

// dialNBD returns a socket that blocks, for the default export.
func dialNBD(path string) (*os.File, error) {
	const hello, greeting, export = "\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x01\x00\x00\x00\x00", 18, 10
	c, err := net.Dial("unix", path)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if _, err := io.WriteString(c, hello); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(c, make([]byte, greeting+export)); err != nil {
		return nil, err
	}
	f, err := c.(*net.UnixConn).File()
	if err != nil {
		return nil, err
	}
	return f, unix.SetsockoptInt(int(f.Fd()), unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 8<<20)
}

// run until a time, and return how many requests were answered.
func (p *pump) run(end time.Time) (answered int, err error) {
	err = p.send(0)
	for batch := 1; err == nil && time.Now().Before(end); batch++ {
		if err = p.send(batch % p.batches); err == nil {
			err = p.discard()
			answered += p.perBatch
		}
	}
	if err == nil {
		err = p.discard()
	}
	return answered + p.perBatch, err
}

func (p *pump) send(batch int) error {
	at := int64(batch * p.batchBytes)
	for end := at + int64(p.batchBytes); at < end; {
		_, err := unix.Sendfile(int(p.socket.Fd()), int(p.requests.Fd()), &at, int(end-at))
		if err != nil && err != unix.EINTR {
			return err
		}
	}
	return nil
}

// discard the replies to a batch. It looks at the first one.
func (p *pump) discard() error {
	var first [nbdReplyHeader]byte
	if _, err := io.ReadFull(p.socket, first[:]); err != nil {
		return err
	}
	if binary.BigEndian.Uint64(first[:]) != 0x67446698<<32 {
		return fmt.Errorf("a request has failed: %x", first)
	}
	for left := p.replyBytes - len(first); left > 0; {
		n, err := unix.Splice(int(p.socket.Fd()), nil, p.pipe[1], nil, left, 0)
		if err == unix.EINTR {
			continue
		}
		if err != nil || n == 0 {
			return errors.Join(io.ErrUnexpectedEOF, err)
		}
		if _, err := unix.Splice(p.pipe[0], nil, int(p.null.Fd()), nil, int(n), 0); err != nil {
			return err
		}
		left -= int(n)
	}
	return nil
}

func (p *pump) close() {
	for _, f := range []*os.File{p.socket, p.requests, p.null} {
		_ = f.Close()
	}
	_, _ = unix.Close(p.pipe[0]), unix.Close(p.pipe[1])
}
