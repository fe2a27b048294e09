//go:build linux

package iod

import (
	"bytes"
	"context"
	"slices"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
)

// leftovers are what a former iod has left, and nobody serves yet. Any goroutine may use them.
type leftovers struct {
	mu    sync.Mutex
	items []keeper.Item
}

func (l *leftovers) add(items ...keeper.Item) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items = append(l.items, items...)
}

func (l *leftovers) all() []keeper.Item {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.items)
}

// take some items out.
func (l *leftovers) take(meant func(keeper.Item) bool) (some []keeper.Item) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items = slices.DeleteFunc(l.items, func(i keeper.Item) bool {
		if !meant(i) {
			return false
		}
		some = append(some, i)
		return true
	})
	return some
}

// takeDevice returns the block device of a volume, if one was left.
func (l *leftovers) takeDevice(volume []byte) (item keeper.Item, found bool) {
	l.take(func(i keeper.Item) bool {
		if found || !bytes.Equal(attach.Attached(i).GetVolume(), volume) {
			return false
		}
		item, found = i, true
		return true
	})
	return item, found
}

// abandon a block device whose volume does not come back.
func (d *daemon) abandon(ctx context.Context, i keeper.Item) {
	if err := d.devices.Abandon(ctx, i); err != nil {
		d.log.Error("a block device without a volume can't be removed", "was", i.Name, "error", err)
	}
}
