package schedule

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/terms"
)

// Series rests on the identities of volumes. So a restored copy, or the replica at another site, begins a new one.
func Series(ids ...string) string { return digest(slices.Sorted(slices.Values(ids))...) }

// KeptComment marks the snapshots of one series in one repository.
func KeptComment(address, series string) string {
	return terms.KeptForBackup + digest(address, series) + ")"
}

func digest(words ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(words, "\x00")))
	return hex.EncodeToString(sum[:12])
}
