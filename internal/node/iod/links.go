//go:build linux

package iod

import (
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitelink"
)

// linkReplicas gives the replicas their links. These end with the log's volume, so also with its disks and the lease.
func (d *daemon) linkReplicas() {
	d.links = sitelink.New(sitelink.Config{Loop: d.loop, Endpoint: d.Replicas.Endpoint, Log: d.log})
	d.ReplicaChanged = d.links.Set
}

// addTraffic to a state: only the driver knows it.
func (d *daemon) addTraffic(state *iodpb.StateResponse) {
	for _, v := range state.Volumes {
		for _, l := range v.Replica.GetLinks() {
			l.Traffic = d.links.Traffic(sitelink.ID(v.Table.Volume), l.Member)
		}
	}
}
