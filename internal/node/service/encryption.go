package service

import (
	"strconv"

	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/unlocking"
)

// checkEncryption refuses an order whose data would not be encrypted, although it says so.
func (c *creation) checkEncryption() {
	switch err := unlocking.CheckWays(c.unlock); {
	case len(c.unlock) == 0:
	case err != nil:
		c.fail("", "--unlock: %v", err)
	case !recipe.OnMirror(c.Storage):
		c.fail("", "--encrypt needs a mirror, and this service has none: give it --disk or --size, if its recipe can")
	case c.volume != nil && !c.volume.GetEncrypted():
		c.fail("", "the volume %s exists, and is not encrypted: leave --encrypt out, or choose another name",
			c.volumeName())
	}
}

// levelFlags are those of the command that makes the disk group.
func (c *creation) levelFlags() []string {
	if len(c.unlock) == 0 {
		return nil
	}
	return []string{"--level", strconv.Itoa(terms.EncryptionLevel)}
}

// encryptionFlags are those of the commands that make a volume or a service.
func encryptionFlags(unlock []string) (words []string) {
	for i, way := range unlock {
		if i == 0 {
			words = append(words, "--encrypt")
		}
		words = append(words, "--unlock", way)
	}
	return words
}
