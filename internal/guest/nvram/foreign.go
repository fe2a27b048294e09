package nvram

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// platformKey is how the variable PK begins in a store: the GUID of global variables, and its name in UTF-16.
const platformKey = "\x61\xdf\xe4\x8b\xca\x93\xd2\x11\xaa\x0d\x00\xe0\x98\x03\x2b\x8c" + "P\x00K\x00\x00\x00"

// libtpms begins the state of a TPM 2.0 with a version and this number. swtpm's headers come before these.
const tpm2Magic, tpm2MagicAt = "\xab\x36\x47\x23", 18

// FromFiles makes a state of the files of another hypervisor, such as libvirt. Either may be empty.
func FromFiles(variables, tpm []byte) (State, error) {
	if len(variables) > 0 && (len(variables)%blockSize != 0 || !hasFlashSignature(variables)) {
		return State{}, errors.New("the variables are no raw image of OVMF's: convert qcow2 with qemu-img first")
	}
	// swtpm's header has flags for encryption at 4, and the length of the file at 6.
	switch {
	case len(tpm) == 0:
	case len(tpm) < 10 || int(binary.BigEndian.Uint32(tpm[6:])) != len(tpm):
		return State{}, errors.New("the TPM's state is not a whole tpm2-00.permall of swtpm")
	case binary.BigEndian.Uint16(tpm[4:]) != 0:
		return State{}, errors.New("the TPM's state is encrypted, which Holdfast can't take in")
	case len(tpm) < tpm2MagicAt || !bytes.HasPrefix(tpm[tpm2MagicAt:], []byte(tpm2Magic)):
		return State{}, errors.New("the TPM's state is not that of a TPM 2.0, and one of version 1.2 can't be " +
			"converted: take the guest's keys out of it, and leave --tpm out")
	}
	state := State{Variables: variables, TPM: tpm, SecureBoot: bytes.Contains(variables, []byte(platformKey))}
	_, err := state.encode()
	return state, err
}
