//go:build linux

package iod

import (
	"math/rand/v2"
	"time"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/sitelink"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// A shard is one loop with the disks and volumes of its disk groups. Its fields belong to that loop.
type shard struct {
	*datapath.Path
	daemon *daemon
	loop   *ring.Loop
	links  *sitelink.Driver

	volumes map[*datapath.Volume]*volume
	// sums and clients are memory that all its volumes share.
	sums    *target.SumCache
	clients *nbd.Budget
	// deadlines of the tickets of global groups.
	deadlines guardclient.Deadlines
	// askers are processes whose end is awaited.
	askers map[int]bool
}

func (d *daemon) newShard(loop *ring.Loop) *shard {
	s := &shard{
		daemon: d, loop: loop, sums: target.NewSumCache(d.memory.sums),
		clients: &nbd.Budget{Limit: int64(d.memory.clients)},
		volumes: map[*datapath.Volume]*volume{}, askers: map[int]bool{},
	}
	s.deadlines.RunDir = d.options.RunDir
	s.Path = datapath.New(datapath.Config{
		Loop: loop, Note: d.log.Warn, OpenDisk: s.openDisk, OpenWay: s.openWay,
		Node: func() string { return d.cluster().Node }, Returned: s.returned, Reserve: loop.Reserve,
		Target: func(id target.ID) target.Config {
			return target.Config{Sums: s.sums, Epoch: time.Duration(time.Now().UnixNano()) - loop.Now(),
				Event: func(e target.Event) { d.watchers.tell(datapath.EventOf(id, e)) }}
		},
		Memory: d.memory.requests, Random: rand.Uint64, Date: time.Now, Expired: s.deadlines.Expired,
		Begun: func(v *datapath.Volume) { s.volumes[v] = &volume{Volume: v, shard: s, presenting: newTurn()} },
		Ended: func(v *datapath.Volume) { delete(s.volumes, v) },
	})
	s.linkReplicas()
	return s
}

// in the loop; f's error is the answer.
func (s *shard) in(f func() error) (err error) {
	if gone := s.loop.Call(func() { err = f() }); gone != nil {
		return connect.NewError(connect.CodeUnavailable, gone)
	}
	return coded(err)
}

// await something that begins within the loop, and tells there when it is done.
func (s *shard) await(begin func(done func(error)) error) error {
	ended := make(chan error, 1)
	if err := s.in(func() error { return begin(func(err error) { ended <- err }) }); err != nil {
		return err
	}
	return coded(<-ended)
}

// find a volume.
func (s *shard) find(b []byte) (*volume, error) {
	v, err := s.Find(b)
	return s.volumes[v], err
}

func (s *shard) hasVolume(id []byte) bool {
	_, err := s.Find(id)
	return err == nil
}

// all volumes.
func (s *shard) all() (all []*volume) {
	for _, v := range s.All() {
		all = append(all, s.volumes[v])
	}
	return all
}
