package nvram

import "encoding/binary"

// The header of a firmware volume, with which the variables begin.
const (
	flashSignature, flashSignatureAt = "_FVH", 40
	flashHeaderLengthAt              = 48
)

func hasFlashSignature(variables []byte) bool {
	return string(variables[flashSignatureAt:][:len(flashSignature)]) == flashSignature
}

// hasFlashHeader reports whether the variables begin with a whole header: its 16-bit words add up to zero.
func hasFlashHeader(variables []byte) bool {
	if len(variables) < flashHeaderLengthAt+2 || !hasFlashSignature(variables) {
		return false
	}
	length := int(binary.LittleEndian.Uint16(variables[flashHeaderLengthAt:]))
	if length > len(variables) {
		return false
	}
	var sum uint16
	for at := 0; at+2 <= length; at += 2 {
		sum += binary.LittleEndian.Uint16(variables[at:])
	}
	return sum == 0
}
