package datapath

import (
	"bytes"
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/crypt"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/xts"
)

// Locked reports whether the volume is encrypted, and has not got its key.
func (v *Volume) Locked() bool { return len(v.Table.GetKeyCheck()) > 0 && v.plain == nil }

// Front is the device that users get: P10. The volume itself has the ciphertext, which is for other nodes and sites.
func (v *Volume) Front() (block.Device, error) {
	switch {
	case v.Locked():
		return nil, refuse(Impossible, "volume %s is locked: holdfast volume show %[1]s says why", v.Name())
	case v.plain != nil:
		return v.plain, nil
	}
	return v, nil
}

// Unlock a volume with its key. It can be repeated.
func (p *Path) Unlock(q *iodpb.UnlockRequest) (*Volume, error) {
	v, err := p.Find(q.Volume)
	if err == nil {
		err = v.Served()
	}
	if err != nil {
		return nil, err
	}
	key, err := keywrap.KeyOf(q.Key, v.Table.KeyCheck)
	if err != nil {
		return nil, refuse(Invalid, "volume %s: %w", v.Name(), err)
	}
	defer clear(key[:])
	if !v.Locked() {
		return v, nil
	}
	cipher, err := xts.New((*[xts.KeySize]byte)(key), int(v.Table.BlockSize))
	if err != nil {
		return nil, refuse(Invalid, "volume %s: %w", v.Name(), err)
	}
	v.plain = crypt.New(p.Loop, v, cipher)
	p.reserve(1)
	return v, nil
}

// lock a volume that has ended.
func (p *Path) lock(v *Volume) {
	if v.plain != nil {
		v.plain.Close()
		p.reserve(-1)
	}
}

// reserve memory for more or fewer unlocked volumes. All together never have more writes than their users have sent,
// and those have the loop's memory.
func (p *Path) reserve(more int) {
	needed := func() int { return min(p.unlocked*crypt.Memory, p.Memory) }
	before := needed()
	p.unlocked += more
	if p.Reserve != nil {
		p.Reserve(needed() - before)
	}
}

// checkEncryption of a volume's next table. Its users would go on with the cipher that they have.
func (v *Volume) checkEncryption() error {
	if v.Table == nil {
		return nil
	}
	if !bytes.Equal(v.Table.KeyCheck, v.next.KeyCheck) {
		return errors.New("it has another key than the one in force")
	}
	if len(v.Table.KeyCheck) > 0 && v.Table.BlockSize != v.next.BlockSize {
		return errors.New("the sectors of an encrypted volume keep their size")
	}
	return nil
}
