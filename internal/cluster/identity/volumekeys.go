package identity

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
)

// ReadVolumeKeys returns the cluster's keys for encrypted volumes, as a state directory has them. There may be none.
func ReadVolumeKeys(dir string) ([]byte, error) {
	path := filepath.Join(dir, keywrap.ClusterKeysFile)
	file, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	keys, err := keywrap.ParseClusterKeys(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return keys.Format(), nil
}

// WriteVolumeKeys of a backup into a new state directory.
func WriteVolumeKeys(dir string, keys []byte) error {
	if len(keys) == 0 {
		return nil
	}
	path := filepath.Join(dir, keywrap.ClusterKeysFile)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return errors.Join(atomicfile.Write(path, keys, 0o600), atomicfile.SyncDir(dir))
}

// volumeKeysIn picks them out of the box of a backup.
func volumeKeysIn(box []byte) (keys []byte) {
	for block, rest := pem.Decode(box); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == keywrap.ClusterKeyType {
			keys = append(keys, pem.EncodeToMemory(block)...)
		}
	}
	return keys
}
