package restart

import (
	"bytes"
	"fmt"
	"io"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/base/printable"
)

// namedLines puts a machine's name before each line that it prints. It never fails, since an upgrade must go on when
// its terminal is gone.
type namedLines struct {
	name string

	mu      sync.Mutex
	out     io.Writer
	pending []byte
}

func (n *namedLines) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pending = append(n.pending, p...)
	for {
		line, rest, whole := bytes.Cut(n.pending, []byte("\n"))
		if !whole {
			return len(p), nil
		}
		n.print(line)
		n.pending = rest
	}
}

// Close prints a last line without an end, and drops all that comes later.
func (n *namedLines) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.pending) > 0 {
		n.print(n.pending)
	}
	n.out = io.Discard
}

func (n *namedLines) print(line []byte) {
	fmt.Fprintf(n.out, "%s: %s\n", n.name, printable.Line(string(bytes.TrimSuffix(line, []byte("\r")))))
}
