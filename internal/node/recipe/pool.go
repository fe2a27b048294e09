package recipe

import v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"

// RoomFor data of a size is what they take from a node's pool. A quarter of it is for snapshots and a replica's log.
func RoomFor(size int64) int64 {
	const beside = 64 << 20 // maps, a guest's state, and the smallest cache
	return size + size/3 + beside
}

// A Holding is what one node's pool has for one service, in bytes.
type Holding struct {
	// Disks are the slices in its disk group, as NODE:PATH, and InGroup is their size.
	Disks   []string
	InGroup int64
	// Spare is free, or in slices that an interrupted run has taken.
	Spare int64
	// PoolSize is that of the whole pool of the node.
	PoolSize int64
	// HasPool: the node has one. HasSlices: the service has space there.
	HasPool, HasSlices bool
	// Problem says why nothing is known of the node's pool.
	Problem string
}

// Holdings of a service, by node.
func Holdings(service string, pools []*v1.NodePool) map[string]Holding {
	all := map[string]Holding{}
	for _, p := range pools {
		h := Holding{HasPool: len(p.GetDisks()) > 0, Problem: p.GetProblem()}
		for _, d := range p.GetDisks() {
			h.Spare += d.GetFree()
			h.PoolSize += d.GetSize()
			for _, slice := range d.GetSlices() {
				if slice.GetService() == service {
					h.add(p.GetNode(), slice)
				}
			}
		}
		all[p.GetNode()] = h
	}
	return all
}

func (h *Holding) add(node string, slice *v1.PoolSlice) {
	h.HasSlices = true
	if !slice.GetInGroup() {
		h.Spare += slice.GetSize()
		return
	}
	h.Disks = append(h.Disks, node+":"+slice.GetPath())
	h.InGroup += slice.GetSize()
}
