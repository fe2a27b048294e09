// Package crypt is the layer that encrypts a volume. It lies above all others, on the node that presents the volume.
//
//	C1  No byte of a user's write goes below in clear, and the user's memory stays as it is (B2).
//	C2  512 bytes of zeroes below read as zeroes above. So Zero and Status pass unchanged, and holes stay holes. The
//	    unit is smaller than some sectors, because a disk with small blocks may tear the first write to a large one.
//	C3  The layer has at most [Memory] bytes of its own. Further writes wait in order, and hold up no other request.
//	C4  The cipher's work on a long request is a [block.Job], so that other processors can do it.
package crypt

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/xts"
)

const (
	// Memory that one volume takes from its loop at most, in bytes.
	Memory = 4 << 20
	// maxPiece is the longest write that goes below.
	maxPiece = 1 << 20
	// zeroUnit is that of C2.
	zeroUnit = 512
)

// A Device has the plaintext of another one.
type Device struct {
	loop   block.Loop
	below  block.Device
	cipher *xts.Cipher
	// used bytes of [Memory].
	used int
	// first and last of the writes that have pieces to send.
	first, last *write
	// busy counts the reads and writes that need the cipher.
	busy   int
	closed bool

	freeWrites *write
	freePieces *piece
	freeReads  *read
}

// New takes the cipher for its own. Its sectors are the blocks of the device below.
func New(loop block.Loop, below block.Device, cipher *xts.Cipher) *Device {
	return &Device{loop: loop, below: below, cipher: cipher}
}

// Info implements [block.Device].
func (d *Device) Info() block.Info { return d.below.Info() }

// Submit implements [block.Device].
func (d *Device) Submit(r *block.Request) {
	hasData := r.Op == block.Read || r.Op == block.Write
	switch {
	case d.closed:
		d.loop.Complete(r, block.ErrGone)
	case !hasData:
		d.below.Submit(r)
	case r.Length <= 0 || r.Offset < 0 || (r.Offset|r.Length)%int64(d.cipher.SectorSize()) != 0:
		d.loop.Complete(r, block.ErrInvalid)
	case r.Op == block.Read:
		d.read(r)
	default:
		d.write(r)
	}
}

// Close fails all further requests, and erases the key when the earlier ones have ended.
func (d *Device) Close() {
	if !d.closed {
		d.closed = true
		d.eraseIfIdle()
	}
}

func (d *Device) complete(r *block.Request, err error) {
	d.loop.Complete(r, err)
	d.busy--
	d.eraseIfIdle()
}

func (d *Device) eraseIfIdle() {
	if d.closed && d.busy == 0 {
		d.cipher.Erase()
	}
}

// A read has a request of its own, since a device may change the offset of one.
type read struct {
	block.Request
	device *Device
	user   *block.Request
	job    block.Job
	next   *read
}

func (d *Device) read(user *block.Request) {
	r := d.freeReads
	if r == nil {
		r = &read{device: d}
		r.job.Owner, r.job.Work = r, r.decrypt
	} else {
		d.freeReads = r.next
	}
	d.busy++
	r.user = user
	r.Request = block.Request{
		Op: block.Read, Flags: user.Flags &^ block.Offered, Offset: user.Offset, Length: user.Length, Data: user.Data,
		Owner: r,
	}
	d.below.Submit(&r.Request)
}

// Completed implements [block.Owner].
func (r *read) Completed(ended *block.Request) {
	d, user, err := r.device, r.user, r.Err
	if hasCiphertext := ended == &r.Request && err == nil; hasCiphertext {
		if len(user.Data) >= block.Bulk {
			block.Offload(d.loop, &r.job)
			return
		}
		r.decrypt()
	}
	r.Request, r.user, r.next = block.Request{}, nil, d.freeReads
	d.freeReads = r
	d.complete(user, err)
}

func (r *read) decrypt() { Decrypt(r.device.cipher, r.user.Data, r.user.Offset) }

// Decrypt in place what was read at an offset of a volume: C2. It may run on any thread.
func Decrypt(cipher *xts.Cipher, data []byte, offset int64) {
	size := cipher.SectorSize()
	begin := 0 // of the sectors without zeroes that are not decrypted yet
	for at := 0; at < len(data); at += size {
		sector := data[at : at+size]
		zeroes := zeroUnits(sector)
		if zeroes == 0 {
			continue
		}
		cipher.Decrypt(data[begin:at], data[begin:at], offset+int64(begin))
		begin = at + size
		if zeroes == 1<<(size/zeroUnit)-1 {
			continue
		}
		cipher.Decrypt(sector, sector, offset+int64(at))
		for unit := range size / zeroUnit {
			if zeroes&(1<<unit) != 0 {
				clear(sector[unit*zeroUnit:][:zeroUnit])
			}
		}
	}
	cipher.Decrypt(data[begin:], data[begin:], offset+int64(begin))
}

var zeroes [zeroUnit]byte

// zeroUnits has a bit for each unit of a sector that has only zeroes.
func zeroUnits(sector []byte) (bits uint) {
	for unit := 0; len(sector) > 0; unit, sector = unit+1, sector[zeroUnit:] {
		if binary.LittleEndian.Uint64(sector) == 0 && bytes.Equal(sector[:zeroUnit], zeroes[:]) {
			bits |= 1 << unit
		}
	}
	return bits
}

// A write goes below in pieces.
type write struct {
	user *block.Request
	// sent bytes, and the pieces that have not ended.
	sent, pieces int
	err          error
	next         *write
}

// A piece of a write has its ciphertext.
type piece struct {
	block.Request
	device *Device
	write  *write
	// plain is the user's, and buffer the layer's.
	plain, buffer []byte
	job           block.Job
	next          *piece
}

func (d *Device) write(user *block.Request) {
	w := d.freeWrites
	if w == nil {
		w = &write{}
	} else {
		d.freeWrites = w.next
	}
	d.busy++
	*w = write{user: user}
	if d.first == nil {
		d.first = w
	} else {
		d.last.next = w
	}
	d.last = w
	d.send()
}

// send pieces as long as there is memory for them.
func (d *Device) send() {
	for w := d.first; w != nil; w = d.first {
		n := min(len(w.user.Data)-w.sent, maxPiece)
		if d.used+cost(n) > Memory {
			return
		}
		p := d.newPiece(w, n)
		w.sent += n
		w.pieces++
		if w.sent == len(w.user.Data) {
			d.first = w.next
		}
		if n >= block.Bulk {
			block.Offload(d.loop, &p.job)
			continue
		}
		p.encrypt()
		d.below.Submit(&p.Request)
	}
}

// cost of a buffer: a loop hands out whole pages.
func cost(n int) int { return max(n, block.Align) }

// newPiece has the next n bytes of a write.
func (d *Device) newPiece(w *write, n int) *piece {
	p := d.freePieces
	if p == nil {
		p = &piece{device: d}
		p.job.Owner, p.job.Work = p, p.encrypt
	} else {
		d.freePieces = p.next
	}
	d.used += cost(n)
	offset := w.user.Offset + int64(w.sent)
	p.write, p.plain, p.buffer = w, w.user.Data[w.sent:][:n], d.loop.Alloc(n)
	p.Request = block.Request{
		Op: block.Write, Flags: w.user.Flags, Offset: offset, Length: int64(n), Data: p.buffer, Owner: p,
	}
	return p
}

func (p *piece) encrypt() { p.device.cipher.Encrypt(p.buffer, p.plain, p.Offset) }

// Completed implements [block.Owner].
func (p *piece) Completed(ended *block.Request) {
	d, w := p.device, p.write
	if ended == &p.job.Request {
		d.below.Submit(&p.Request)
		return
	}
	w.err = cmp.Or(w.err, p.Err)
	w.pieces--
	d.used -= cost(len(p.buffer))
	d.loop.Free(p.buffer)
	p.Request, p.write, p.plain, p.buffer, p.next = block.Request{}, nil, nil, nil, d.freePieces
	d.freePieces = p
	if w.pieces == 0 && w.sent == len(w.user.Data) {
		d.complete(w.user, w.err)
		*w = write{next: d.freeWrites}
		d.freeWrites = w
	}
	d.send()
}
