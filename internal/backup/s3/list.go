package s3

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
)

// mostRemembered bounds the memory of [versions].
const mostRemembered = 8192

// versions remembers the true version of some names, which saves a list before each read.
type versions struct {
	mu     sync.Mutex
	byName map[string]string
}

func (v *versions) remember(name, version string) {
	if v == nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.byName == nil || len(v.byName) >= mostRemembered {
		v.byName = map[string]string{}
	}
	v.byName[name] = version
}

func (v *versions) recall(name string) (version string, known bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	version, known = v.byName[name]
	return version, known
}

func (v *versions) forget(name string) {
	if v == nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.byName, name)
}

// scan passes on all entries whose keys begin so. Keys ascend, and the versions of one key come newest first.
// Only that order tells the oldest: SeaweedFS gives a version a new time when its lock is extended.
func (b *Bucket) scan(ctx context.Context, prefix string, each func(minio.ObjectInfo)) error {
	options := minio.ListObjectsOptions{Prefix: prefix, Recursive: true, WithVersions: b.versions != nil}
	for entry := range b.client.ListObjectsIter(ctx, b.options.Bucket, options) {
		if entry.Err != nil {
			return b.explain("list", prefix, entry.Err)
		}
		each(entry)
	}
	return ctx.Err() // the library ends a list without an error then (O3)
}

// List implements [store.Store].
func (b *Bucket) List(ctx context.Context, folder string, each func(store.Object)) error {
	prefix := b.key(folder) + "/"
	var oldest minio.ObjectInfo
	pass := func() {
		if oldest.Key != "" {
			name := folder + "/" + strings.TrimPrefix(oldest.Key, prefix)
			b.versions.remember(name, oldest.VersionID)
			each(store.Object{Name: name, Size: oldest.Size, Stored: oldest.LastModified})
		}
	}
	err := b.scan(ctx, prefix, func(entry minio.ObjectInfo) {
		if entry.IsDeleteMarker {
			return
		}
		if entry.Key != oldest.Key {
			pass()
		}
		oldest = entry
	})
	if err == nil {
		pass()
	}
	return err
}

// versionOf returns the true version of a name. It is empty in a bucket without versions.
func (b *Bucket) versionOf(ctx context.Context, name string) (string, error) {
	if b.versions == nil {
		return "", nil
	}
	if version, known := b.versions.recall(name); known {
		return version, nil
	}
	var oldest minio.ObjectInfo
	err := b.scan(ctx, b.key(name), func(entry minio.ObjectInfo) {
		if entry.Key == b.key(name) && !entry.IsDeleteMarker {
			oldest = entry
		}
	})
	if err != nil {
		return "", err
	}
	if oldest.Key == "" {
		return "", fmt.Errorf("%s: %w", name, store.ErrNotFound)
	}
	b.versions.remember(name, oldest.VersionID)
	return oldest.VersionID, nil
}

// allVersions of a name include its delete markers.
func (b *Bucket) allVersions(ctx context.Context, name string) (all []string, _ error) {
	if b.versions == nil {
		return []string{""}, nil
	}
	err := b.scan(ctx, b.key(name), func(entry minio.ObjectInfo) {
		if entry.Key == b.key(name) {
			all = append(all, entry.VersionID)
		}
	})
	return all, err
}
