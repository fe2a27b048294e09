package datapath

import "github.com/holdfast-ha/holdfast/internal/volume/iodpb"

// Changes of a volume since one of its moments.
func (p *Path) Changes(q *iodpb.ChangesRequest, done func(*iodpb.ChangesResponse, error)) {
	v, err := p.Find(q.Volume)
	if err == nil {
		err = refuse(Impossible, "volume %s has no change map", v.Name())
	}
	done(nil, err)
}
