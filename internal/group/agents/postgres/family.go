package postgres

import (
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Family lists the agents of this package.
var Family = host.Family{
	Kinds: []host.Kind{
		postgresKind(),
	},
}
