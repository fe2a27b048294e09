//go:build linux

package iod

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// local is a disk of this machine.
type local struct {
	*datapath.Own
	device device
	ownership
}

// ReadAt implements [io.ReaderAt].
func (l *local) ReadAt(b []byte, at int64) (int, error) { return l.device.ReadAt(b, at) }

// away is a disk of another node, or of an NBD server.
type away struct {
	*remote.Disk
	block.Meter
	loop block.Loop
	path string
	// common to the nodes of a cluster.
	common bool
	ownership
}

// Common says whether the disk is there for as long as this node has its lease.
func (a *away) Common() bool { return a.common }

// Submit implements [block.Device].
func (a *away) Submit(r *block.Request) { a.Meter.Submit(a.loop, a.Disk, r) }

func (a *away) Path() string { return a.path }

// device is a disk whose header can be read.
type device interface {
	datapath.Disk
	io.ReaderAt
}

func (s *shard) openDevice(ctx context.Context, asked *iodpb.Disk) (device, error) {
	d := s.daemon
	if remote.IsURI(asked.Path) {
		disk, err := remote.OpenURI(ctx, s.loop, asked.Path, remote.DiskOptions{Log: d.log, Notes: d.notes})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", asked.Path, err)
		}
		return &away{Disk: disk, loop: s.loop, path: asked.Path, ownership: ownership{importer: asked.Importer}}, nil
	}
	if len(asked.Addresses) == 0 {
		disk, err := s.openLocal(ctx, asked)
		if err != nil {
			return nil, err
		}
		own := &local{Own: datapath.NewOwn(s.loop, disk, remote.Import{}), device: disk}
		if asked.Epoch == 0 {
			own.importer = asked.Importer
		}
		return own, nil
	}
	stateDir := d.cluster().StateDir
	by, err := datapath.ImportOf(asked)
	if err != nil {
		return nil, err
	}
	disk, err := remote.Open(ctx, s.loop,
		remote.DiskOptions{Addresses: asked.Addresses, Name: remote.Name([16]byte(asked.Id), by, "data"),
			Locate: d.locator(asked.Path), TLS: func() *tls.Config { return clientTLS(stateDir) }, Log: d.log,
			MayGrow: true})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", asked.Path, err)
	}
	return &away{Disk: disk, loop: s.loop, path: asked.Path, common: true}, nil
}
