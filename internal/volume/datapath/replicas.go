package datapath

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

func (p *Path) newReplicas() *replica.Host {
	c := replica.Config{Loop: p.Loop, Random: p.Random, Date: p.Date, Room: p.room, Expired: p.Expired,
		SpareCache: int64(p.Memory)}
	if c.Random == nil {
		c.Random = rand.New(rand.NewPCG(1, uint64(p.Loop.Now()))).Uint64
	}
	if c.Date == nil {
		c.Date = func() time.Time { return time.Unix(0, int64(p.Loop.Now())) }
	}
	c.Changed = func(log replica.ID, t *replicapb.Table) {
		if p.ReplicaChanged != nil {
			p.ReplicaChanged(log, t)
		}
	}
	c.News = func(log replica.ID, n *replicapb.News) {
		if v := p.volumes[log]; v != nil && v.Event != nil {
			v.Event(target.ReplicaNews{Code: n.Code, Text: n.Text})
		}
	}
	return replica.NewHost(c)
}

// unreplicated is a volume as its replica sees it: with its snapshots. It implements [replica.Body].
type unreplicated struct{ *Volume }

func (v unreplicated) Submit(r *block.Request) {
	if r.Op == block.Write && v.replicated.Follows() { // the Primary's writes are a Secondary's load
		v.CountAccess(r)
	}
	v.layer.Submit(r)
}

// Offer implements [replica.Prover]. It passes the snapshots by: the block gets back what it had, and they share it.
func (v unreplicated) Offer(r *block.Request) { v.Volume.Volume.Offer(r) }

func (v *Volume) closeLayers() {
	v.replicated.Close(block.ErrGone)
	v.layer.Close(block.ErrGone)
}

// stopLayers from the top down.
func (v *Volume) stopLayers(done func(error)) {
	v.replicated.Stop(func(lost error) {
		v.layer.Stop(func(err error) { done(cmp.Or(lost, err)) })
	})
}

// quiesce the replicas of the volumes that get moments, and call then.
func (b *batch) quiesce(q *iodpb.PrepareRequest, then func()) {
	var volumes []replica.ID
	label := ""
	for _, v := range b.volumes {
		for _, m := range v.next.Snapshots.GetMoments() {
			if slices.Contains(q.Moments, m.Id) {
				volumes, label = append(volumes, v.ID), cmp.Or(label, m.Mark)
			}
		}
	}
	b.quiescence = b.p.Replicas.Quiesce(volumes, label, func(err error) {
		if err != nil {
			b.end(err)
		} else {
			then()
		}
	})
	if b.quiescence == nil {
		then()
	}
}

// room reports whether the cache of a volume's snapshots can save so many more bytes, beside all that waits for it.
func (p *Path) room(id replica.ID, more int64) bool {
	cache, _ := p.Find(p.volumes[id].Table.Snapshots.GetCache())
	if cache == nil {
		return true
	}
	var logged, sources int64
	for _, v := range p.volumes {
		if bytes.Equal(v.Table.GetSnapshots().GetCache(), cache.ID[:]) {
			logged, sources = logged+v.layer.Logged(), sources+v.Info().Size
		}
	}
	s, needed := cache.layer.CacheState(), min(logged+more, sources)
	return s.GetReady() && s.Used+needed+needed/8 <= s.Size
}

// Replicate gives an order to a replica.
func (p *Path) Replicate(q *iodpb.ReplicateRequest, done func(*iodpb.ReplicateResponse, error)) {
	v, err := p.Find(q.Log)
	if err == nil {
		err = v.Served()
	}
	if err != nil {
		done(nil, err)
		return
	}
	v.replicated.Order(q.Order, func(a *replicapb.Answer, err error) {
		if err != nil {
			done(nil, refuse(Impossible, "%w", err))
		} else {
			done(&iodpb.ReplicateResponse{Answer: a}, nil)
		}
	})
}
