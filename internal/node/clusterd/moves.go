//go:build linux

package clusterd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
)

// New addresses that a person has told this node without a quorum. They change neither the view nor a vote, so a
// wrong one only keeps nodes apart.

var _ api.MoveBackend = (*backend)(nil)

func (n *node) movesFile() string { return filepath.Join(n.id.Dir, identity.FileMoves) }

func (n *node) loadMoves() {
	raw, err := os.ReadFile(n.movesFile())
	if err == nil {
		err = json.Unmarshal(raw, &n.moves)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.log.Error("the nodes' new addresses are lost: repeat holdfast cluster readdress", "error", err)
	}
}

// SetMoves implements api.MoveBackend.
func (b *backend) SetMoves(ctx context.Context, moves link.Moves) error {
	n := b.n
	for _, m := range moves {
		if m.Node == n.id.Node && !hasAddress(m.To) {
			return &api.Refusal{Code: errcode.Conflict,
				Message: fmt.Sprintf("%s does not have the address %s: configure its network first", m.Node, m.To)}
		}
	}
	raw, err := json.Marshal(moves)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(n.movesFile(), raw, 0o600); err != nil {
		return err
	}
	return b.ask(ctx, func() { n.useMoves(moves) })
}

func hasAddress(address string) bool {
	wanted, _ := link.Parse(address) // the API has checked it
	own, _ := net.InterfaceAddrs()
	for _, a := range own {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr() == wanted.Addr().WithZone("") {
			return true
		}
	}
	return false
}

func (n *node) useMoves(moves link.Moves) {
	n.moves, n.addressed = moves, false
	n.addresses()
	n.step(engine.Moved{Moves: moves})
}

// commitMoves puts them into the configuration, once they have brought a quorum together.
func (n *node) commitMoves() {
	s := n.engine.State()
	if len(n.moves) == 0 || !n.guard.lease.GetHeld() || n.engine.Leader() == "" {
		return
	}
	if !n.moves.Pending(s.GetNodes()) {
		n.useMoves(nil)
		n.background(func() { _ = os.Remove(n.movesFile()) }) // otherwise the next start ends them again
		return
	}
	cfg := state.Configuration(s)
	for i, one := range cfg.GetNodes() {
		cfg.Nodes[i] = n.moves.Apply(one)
	}
	change := &statepb.Configure{BaseRevision: s.GetConfigRevision(), Configuration: cfg}
	by := api.Recorded(audit.Describe("an administrator", n.id.Node, "ClusterService/Readdress", nil))
	n.propose(&statepb.Command{Change: &statepb.Command_Configure{Configure: change}, Audit: by})
}
