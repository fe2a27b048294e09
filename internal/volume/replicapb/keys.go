package replicapb

import "bytes"

// NewestKey of the site with this first key; nil: it is not known to have replaced that.
func NewestKey(replaced []*ReplacedKey, first []byte) []byte {
	for _, r := range replaced {
		if bytes.Equal(r.First, first) {
			return r.Newest
		}
	}
	return nil
}
