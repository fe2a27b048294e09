//go:build linux

package iod

import (
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitelink"
)

// linkReplicas gives the replicas their links. These end with the log's volume, so also with its disks and the lease.
func (s *shard) linkReplicas() {
	s.links = sitelink.New(sitelink.Config{
		Loop: s.loop, Endpoint: s.Replicas.Endpoint, Ports: &s.daemon.sitePorts, Log: s.daemon.log,
	})
	s.ReplicaChanged = s.links.Set
}

// addTraffic to a state: only the driver knows it.
func (s *shard) addTraffic(state *iodpb.StateResponse) {
	for _, v := range state.Volumes {
		for _, l := range v.Replica.GetLinks() {
			l.Traffic = s.links.Traffic(sitelink.ID(v.Table.Volume), l.Member)
		}
	}
}
