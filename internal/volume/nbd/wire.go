package nbd

import (
	"encoding/binary"
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// Numbers of the protocol, big-endian on the wire.
const (
	magicGreeting   = 0x4e42444d41474943 // NBDMAGIC
	magicOption     = 0x49484156454f5054 // IHAVEOPT
	magicReply      = 0x3e889045565a9    // to options
	magicRequest    = 0x25609513
	magicSimple     = 0x67446698
	magicStructured = 0x668e33ef
	magicExtended   = 0x21e41c71
	magicChunk      = 0x6e8a278c // extended reply

	flagFixedNewstyle = 1 << 0
	flagNoZeroes      = 1 << 1

	optExportName  = 1
	optAbort       = 2
	optList        = 3
	optStartTLS    = 5
	optInfo        = 6
	optGo          = 7
	optStructured  = 8
	optListContext = 9
	optSetContext  = 10
	optExtended    = 11

	repAck         = 1
	repServer      = 2
	repInfo        = 3
	repContext     = 4
	repError       = 1 << 31
	repUnsupported = repError | 1
	repPolicy      = repError | 2
	repInvalid     = repError | 3
	repTLSRequired = repError | 5
	repUnknown     = repError | 6
	repShutdown    = repError | 7
	repExtended    = repError | 10

	infoExport      = 0
	infoName        = 1
	infoDescription = 2
	infoBlockSize   = 3

	hasFlags       = 1 << 0
	hasReadOnly    = 1 << 1
	hasFlush       = 1 << 2
	hasFUA         = 1 << 3
	hasRotational  = 1 << 4
	hasTrim        = 1 << 5
	hasWriteZeroes = 1 << 6
	hasDF          = 1 << 7
	hasMultiConn   = 1 << 8
	hasCache       = 1 << 10
	hasFastZero    = 1 << 11
	hasPayload     = 1 << 12

	cmdRead        = 0
	cmdWrite       = 1
	cmdDisconnect  = 2
	cmdFlush       = 3
	cmdTrim        = 4
	cmdCache       = 5
	cmdWriteZeroes = 6
	cmdBlockStatus = 7

	cmdFUA     = 1 << 0
	cmdNoHole  = 1 << 1
	cmdDF      = 1 << 2
	cmdOne     = 1 << 3
	cmdFast    = 1 << 4
	cmdPayload = 1 << 5

	chunkDone      = 1 << 0
	chunkNone      = 0
	chunkData      = 1
	chunkStatus    = 5
	chunkStatusExt = 6
	chunkError     = 1<<15 | 1

	stateHole = 1 << 0
	stateZero = 1 << 1

	errPermission  = 1
	errIO          = 5
	errMemory      = 12
	errInvalid     = 22
	errNoSpace     = 28
	errUnsupported = 95
	errShutdown    = 108
)

var be = binary.BigEndian

// errorOf a device as the protocol has it.
func errorOf(err error) uint32 {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, block.ErrReadOnly):
		return errPermission
	case errors.Is(err, block.ErrNoSpace):
		return errNoSpace
	case errors.Is(err, block.ErrInvalid):
		return errInvalid
	case errors.Is(err, block.ErrNotFast):
		return errUnsupported
	case errors.Is(err, block.ErrFenced):
		return errShutdown
	}
	return errIO
}
