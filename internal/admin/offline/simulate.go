package offline

import (
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// A Cluster exists only for a simulation.
type Cluster struct{ state *statepb.State }

// FromSnapshot reads a file of holdfast cluster snapshot.
func FromSnapshot(file string) (*Cluster, error) {
	raw, err := admin.ReadFile(file)
	if err != nil {
		return nil, &failure.Error{Code: errcode.Usage, Message: err.Error()}
	}
	st, err := api.FromSnapshot(file, raw)
	if err != nil {
		lines := strings.Split(err.Error(), "\n")
		return nil, &failure.Error{Code: errcode.BadConfig, Message: lines[0], Faults: lines[1:],
			Next: "holdfast cluster snapshot FILE writes one of a live cluster"}
	}
	return &Cluster{st}, nil
}

// FromDocuments is a cluster that has just started with them.
func FromDocuments(docs *config.Documents) (*Cluster, error) {
	if faults := docs.Check(nil, catalog.Types(), false, catalog.Check); len(faults) > 0 {
		return nil, admin.BadConfig(faults)
	}
	st, err := api.Started(proto.CloneOf(docs.Configuration()))
	return &Cluster{st}, err
}

// Simulate answers as a node of it would.
func (c *Cluster) Simulate(q *v1.SimulateRequest) (*v1.SimulateResponse, error) {
	return api.Simulate(c.state, time.Now(), q)
}
