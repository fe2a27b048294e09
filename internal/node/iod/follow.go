//go:build linux

package iod

import (
	"context"
	"crypto/tls"
	"log/slog"
	"slices"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// lending is a volume as nodes of the cluster use it, this one included: each through the volume's gate.
const lending = "cluster"

// openWay implements [datapath.OpenWay].
func (s *shard) openWay(asked *iodpb.Disk, again bool, done func(datapath.Way, error)) (giveUp func()) {
	d := s.daemon
	ctx, cancel := context.WithTimeout(context.Background(), datapath.DiskPatience)
	level, dir := slog.LevelInfo, d.cluster().StateDir
	if again {
		level = slog.LevelDebug
	}
	go func() {
		defer cancel()
		way, err := remote.Open(ctx, s.loop,
			remote.DiskOptions{Addresses: asked.Addresses, Name: remote.VolumeName([16]byte(asked.Way.Volume),
				asked.Way.Epoch), TLS: func() *tls.Config { return clientTLS(dir) }, Log: d.log})
		if err != nil {
			d.log.Debug("a volume can't be reached yet", "volume", asked.Path, "addresses", asked.Addresses, "error",
				err)
		} else {
			d.log.Log(ctx, level, "a volume of the cluster goes on", "volume", asked.Path, "at", asked.Addresses,
				"epoch", asked.Way.Epoch)
		}
		_ = s.loop.Do(func() { done(way, err) })
	}()
	return cancel
}

// leased: guard keeps the end of this node's lease in memory that both have.
func (d *daemon) leased() bool {
	until, err := d.lease.Until()
	return err == nil && guardclient.Boottime() < until
}

// lend a volume to nodes: those that are named, and no others any more.
func (d *daemon) lend(ctx context.Context, id []byte, q *iodpb.Lending) (*connect.Response[iodpb.ExportResponse], error) {
	v, err := d.present(ctx, id)
	if err != nil {
		return nil, err
	}
	defer v.presenting.give()
	var state *iodpb.ExportState
	err = v.shard.in(func() error {
		if err := v.shard.Lend(v.Volume, v.Volume, q, d.leased); err != nil {
			return err
		}
		i := slices.IndexFunc(v.exports, func(e *export) bool { return e.kind == lending })
		if i < 0 {
			i = len(v.exports)
			v.exports = append(v.exports, &export{kind: lending, address: lending, lent: v.Lent.Gate})
		}
		state = v.exports[i].state()
		return nil
	})
	return connect.NewResponse(&iodpb.ExportResponse{Export: state}), err
}
