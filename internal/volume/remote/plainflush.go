package remote

import "github.com/holdfast-ha/holdfast/internal/volume/block"

// Flush makes durable what was zeroed.
func (c *Conn) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.exchange(block.Request{Op: block.Flush})
}
