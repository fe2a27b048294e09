package arbiter

import (
	"strconv"

	"github.com/holdfast-ha/holdfast/internal/base/ports"
)

// DefaultPort of an arbiter, TCP and UDP.
var DefaultPort = strconv.Itoa(ports.Arbiter)
