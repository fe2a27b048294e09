package keywrap

import (
	"bytes"
	"cmp"
	"encoding/pem"
	"errors"
	"slices"
	"strconv"
)

const (
	// ClusterKeysFile is the path of a node's keys within its state directory.
	ClusterKeysFile = "volumes/keys.pem"
	// ClusterKeyType is that of their PEM blocks.
	ClusterKeyType = "HOLDFAST VOLUME KEY 1"
)

// A ClusterKey is a secret that all nodes hold.
type ClusterKey struct {
	// Generation orders the keys. Two nodes may make one of the same generation at once.
	Generation uint64
	Secret     [SecretSize]byte
}

// ClusterKeys are sorted, the newest last. None ever leaves: a disk group that is away may need it.
type ClusterKeys []ClusterKey

// ParseClusterKeys reads a file. An empty one has no keys.
func ParseClusterKeys(file []byte) (ClusterKeys, error) {
	var all ClusterKeys
	blocks := 0
	damaged := errors.New("the file of keys is damaged, or is of a newer release")
	rest := bytes.TrimPrefix(file, byteOrderMark)
	for ; len(bytes.TrimSpace(rest)) > 0; blocks++ {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil || block.Type != ClusterKeyType {
			return nil, damaged
		}
		generation, err := strconv.ParseUint(block.Headers["Generation"], 10, 63)
		if err != nil || len(block.Bytes) != SecretSize {
			return nil, damaged
		}
		all = all.With(ClusterKey{generation, [SecretSize]byte(block.Bytes)})
	}
	if blocks != bytes.Count(file, []byte("-----END")) { // Decode skips what it can't read
		return nil, damaged
	}
	return all, nil
}

// Format returns the file.
func (all ClusterKeys) Format() (file []byte) {
	for _, k := range all {
		headers := map[string]string{"Generation": strconv.FormatUint(k.Generation, 10)}
		block := &pem.Block{Type: ClusterKeyType, Headers: headers, Bytes: k.Secret[:]}
		file = append(file, pem.EncodeToMemory(block)...)
	}
	return file
}

// With returns the keys with some more.
func (all ClusterKeys) With(more ...ClusterKey) ClusterKeys {
	all = slices.Concat(all, more)
	slices.SortFunc(all, func(a, b ClusterKey) int {
		return cmp.Or(cmp.Compare(a.Generation, b.Generation), bytes.Compare(a.Secret[:], b.Secret[:]))
	})
	return slices.Compact(all)
}

// Newest key, or the zero one.
func (all ClusterKeys) Newest() ClusterKey {
	if len(all) == 0 {
		return ClusterKey{}
	}
	return all[len(all)-1]
}
