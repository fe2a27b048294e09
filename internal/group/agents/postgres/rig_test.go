package postgres

import (
	"github.com/holdfast-ha/holdfast/internal/group/agents/clusterstate"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// families are the agents that these tests use.
var families = []host.Family{Family, clusterstate.Family}
