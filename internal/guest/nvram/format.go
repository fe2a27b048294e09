package nvram

import (
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// State is what a guest remembers. A part is empty until the guest has first run with it.
type State struct {
	// Variables is the image of the flash memory, and TPM the permanent state of swtpm.
	Variables, TPM []byte
	// SecureBoot: the variables began with its keys. The guest's owner may have replaced these since.
	SecureBoot bool
}

const (
	magic          = "HFGUESTS"
	version        = 1
	flagSecureBoot = 1
	// maxPart bounds what a header can make us allocate.
	maxPart = 16 << 20
)

// header begins a copy. The compressed parts follow it, and then the SHA-256 of both (docs/formats/guest-state.md).
type header struct {
	Magic                      [8]byte
	Version, Flags             uint32
	Variables, TPM, Compressed uint32
}

var (
	errTorn  = errors.New("its checksum is wrong")
	errNewer = errors.New("a newer release has written it: upgrade this node")
)

func (s State) encode() ([]byte, error) {
	// Variables are mostly empty space, and each save crosses the links to all mirrors and sites.
	var body bytes.Buffer
	w, _ := flate.NewWriter(&body, flate.BestSpeed) // the level is valid
	_, err := w.Write(slices.Concat(s.Variables, s.TPM))
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, err
	}
	h := header{
		Magic: [8]byte([]byte(magic)), Version: version,
		Variables: uint32(len(s.Variables)), TPM: uint32(len(s.TPM)), Compressed: uint32(body.Len()),
	}
	if s.SecureBoot {
		h.Flags = flagSecureBoot
	}
	b, err := binary.Append(nil, binary.LittleEndian, h)
	b = append(b, body.Bytes()...)
	sum := sha256.Sum256(b)
	b = append(b, sum[:]...)
	if len(b) > slotSize || max(len(s.Variables), len(s.TPM)) > maxPart {
		return nil, fmt.Errorf("%d bytes of variables and %d of a TPM are too many", len(s.Variables), len(s.TPM))
	}
	return b, err
}

func decode(slot []byte) (State, error) {
	if bytes.Count(slot, []byte{0}) == len(slot) {
		return State{}, ErrEmpty
	}
	var h header
	start, err := binary.Decode(slot, binary.LittleEndian, &h)
	if err != nil || string(h.Magic[:]) != magic {
		return State{}, errors.New("it has other data")
	}
	end := start + int(h.Compressed)
	if end+sha256.Size > len(slot) || sha256.Sum256(slot[:end]) != [sha256.Size]byte(slot[end:]) {
		return State{}, errTorn
	}
	if h.Version != version || max(h.Variables, h.TPM) > maxPart {
		return State{}, errNewer
	}
	parts := make([]byte, h.Variables+h.TPM)
	if _, err := io.ReadFull(flate.NewReader(bytes.NewReader(slot[start:end])), parts); err != nil {
		return State{}, err
	}
	return State{
		Variables: parts[:h.Variables:h.Variables], TPM: parts[h.Variables:], SecureBoot: h.Flags&flagSecureBoot != 0,
	}, nil
}
