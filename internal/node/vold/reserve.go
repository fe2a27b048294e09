package vold

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/cluster/fence"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// A disk that several nodes reach by cables of their own (SAN, iSCSI) has no server of ours that could refuse a node.
// The disk does it: the master of a shared group reserves it, for who has registered, and is the only one that has. A
// new master takes the registrations of all others away first, and what they have under way ends before that is done.

// newPaths is how often it is looked whether a disk that this node has reserved is reached over more paths than before.
const newPaths = 2 * time.Second

// reserved is a disk that this node keeps the others away from.
type reserved struct {
	cluster ondisk.ID
	path    string
	// paths over which it is registered.
	paths []string
}

// reservations of this node. Its exported methods are those of [manager.Machine].
type reservations struct {
	loop     *live.Loop
	log      *slog.Logger
	importer [16]byte
	routes   *disks.Routes

	mu sync.Mutex
	// cabled disks are reached by several nodes: whoever imports reserves them.
	cabled   map[ondisk.ID]bool
	reserved map[ondisk.ID]reserved
}

func newReservations(loop *live.Loop, log *slog.Logger, host diskgroup.Host, routes *disks.Routes) *reservations {
	return &reservations{
		loop: loop, log: log, routes: routes, importer: remote.Importer(host.ID[:], host.Boot[:]),
		cabled: map[ondisk.ID]bool{}, reserved: map[ondisk.ID]reserved{},
	}
}

func (c *reservations) Shield(path string, disk ondisk.ID, several bool) (err error) {
	c.loop.Outside(func() { err = c.shield(path, disk, several) })
	return err
}

func (c *reservations) Reserve(cluster ondisk.ID, path string, disk ondisk.ID) (err error) {
	c.loop.Outside(func() { err = c.reserve(cluster, path, disk) })
	return err
}

func (c *reservations) Unreserve(cluster ondisk.ID, path string, disk ondisk.ID) {
	c.loop.Outside(func() { c.unreserve(cluster, path, disk) })
}

// open a disk on all paths that lead to it. Preempting a node on a copy would fence nobody.
func (c *reservations) open(path string, disk ondisk.ID) (*fence.Disk, error) {
	if route, several := c.routes.Of(disk); several {
		return fence.OpenPaths(path, c.routes.Proven(route))
	}
	return fence.OpenDisk(path)
}

func (c *reservations) shield(path string, disk ondisk.ID, several bool) error {
	needed, err := func() (bool, error) {
		d, err := c.open(path, disk)
		if err != nil { // a file
			return several, err
		}
		defer d.Close()
		keys, err := d.ReadKeys()
		return several || len(keys.Keys) > 0, err
	}()
	if err != nil && several {
		return fmt.Errorf("several nodes reach it directly, and it can't fence them: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cabled[disk] = needed && err == nil
	return nil
}

// reserve a disk that several nodes reach, for this one.
func (c *reservations) reserve(cluster ondisk.ID, path string, disk ondisk.ID) error {
	return c.atCabled(cluster, path, disk, func(d *fence.Disk, own fence.Key) error {
		keys, err := d.ReadKeys()
		if err != nil {
			return err
		}
		var others []fence.Key
		for _, k := range keys.Keys {
			if k == 0 {
				continue // of an NVMe host that has given its key back: see FenceDisk
			}
			if !k.Of(cluster.String()) {
				return fmt.Errorf("%s is reserved by something other than this cluster (key %v): if that is gone for "+
					"good, clear the key with sg_persist --out --clear", path, k)
			}
			if k != own {
				others = append(others, k)
			}
		}
		if err := d.Register(own); err != nil {
			return err
		}
		if err := fence.FenceDisk(d, own, others); err != nil {
			return err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.reserved[disk] = reserved{cluster, path, d.Registered()}
		return nil
	})
}

// keepPaths registers paths that come while this node has a disk: without that their writes would fail.
func (c *reservations) keepPaths(ctx context.Context) {
	again := time.NewTicker(newPaths)
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-again.C:
		}
		c.mu.Lock()
		all := maps.Clone(c.reserved)
		c.mu.Unlock()
		for disk, r := range all {
			c.extend(disk, r)
		}
	}
}

func (c *reservations) extend(disk ondisk.ID, r reserved) {
	devices := []string{r.path}
	if route, several := c.routes.Of(disk); several {
		devices = c.routes.Enabled(route.Ports)
	}
	if !slices.ContainsFunc(devices, func(device string) bool { return fence.MorePaths(device, r.paths) }) {
		return
	}
	err := c.atCabled(r.cluster, r.path, disk, func(d *fence.Disk, own fence.Key) error {
		err := d.Extend(own, r.paths)
		c.mu.Lock()
		_, still := c.reserved[disk]
		switch {
		case !still:
		case errors.Is(err, fence.ErrReservationConflict):
			delete(c.reserved, disk) // somebody else has it now
		default:
			// A path that is down keeps its registration, and may be the only one to vouch for the next.
			paths := slices.Sorted(slices.Values(append(d.Registered(), r.paths...)))
			c.reserved[disk] = reserved{r.cluster, r.path, slices.Compact(paths)}
		}
		c.mu.Unlock()
		if !still { // it was given back meanwhile
			return errors.Join(err, d.Unregister(own))
		}
		return err
	})
	if err != nil {
		c.log.Warn("new paths to a disk can't be used", "path", r.path, "error", err)
	}
}

// unreserve a disk that was given back.
func (c *reservations) unreserve(cluster ondisk.ID, path string, disk ondisk.ID) {
	c.mu.Lock()
	delete(c.reserved, disk)
	c.mu.Unlock()
	err := c.atCabled(cluster, path, disk, func(d *fence.Disk, own fence.Key) error { return d.Unregister(own) })
	if err != nil && !errors.Is(err, fence.ErrReservationConflict) {
		c.log.Warn("a disk that was given back is still reserved; the next node to import takes it all the same",
			"path", path, "error", err)
	}
}

func (c *reservations) atCabled(
	cluster ondisk.ID, path string, disk ondisk.ID, f func(*fence.Disk, fence.Key) error,
) error {
	c.mu.Lock()
	cabled := c.cabled[disk]
	c.mu.Unlock()
	if !cabled {
		return nil
	}
	own, err := fence.MakeKey(cluster.String(), uint64(binary.BigEndian.Uint32(c.importer[:])|1)) // new at each boot
	if err != nil {
		return err
	}
	d, err := c.open(path, disk)
	if err != nil {
		return err
	}
	defer d.Close()
	return f(d, own)
}
