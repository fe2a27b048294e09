package nbd

import (
	"encoding/hex"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// TestHolesFormat has the example of docs/formats/volume-holes.md.
func TestHolesFormat(t *testing.T) {
	b := encodeHoles([]block.Extent{{Length: 4096}, {Length: 1 << 20, Hole: true, Zero: true}})
	if got := hex.EncodeToString(b); got != "0000000200000000000010000000000000100001" {
		t.Error(got)
	}
	c := &Client{info: block.Info{BlockSize: 512}}
	if _, err := c.holes(&asked{r: &block.Request{}, length: 8}, b); err == nil {
		t.Error("an answer about more than was asked is taken")
	}
}
