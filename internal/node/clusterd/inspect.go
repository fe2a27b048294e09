//go:build linux

package clusterd

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer/peerpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// A node inspects its disk and its ports, so that status can name why a node is silent.

const (
	inspectEvery = 3 * time.Second
	// lowSpace is too little for the next snapshot of a large state.
	lowSpace = 64 << 20
	// lowRunSpace is too little for the records and files that agents write at a start.
	lowRunSpace = 1 << 20
	// The log's disk is slow when more than half of the last syncsKept writes took longer than slowSync.
	slowSync  = 50 * time.Millisecond
	syncsKept = 16
	// lastWordsFor is how long connections stay open after a node has given up.
	lastWordsFor = 200 * time.Millisecond
)

// inspection is what was found. It belongs to the loop.
type inspection struct {
	// troubles by node and code. Those of a peer outlast its connection: they say why it has gone.
	troubles  map[string]map[string]string
	storage   map[string][]*v1.RawCondition
	stranded  health.Stranded
	connected map[string]bool
	blocked   []api.Condition
	syncs     []time.Duration
	// unheard are the members that were silent at the last inspection.
	unheard []string
}

// inspect runs beside the loop, since disks and networks may hang.
func (n *node) inspect() {
	ctx, cancel := context.WithCancel(context.Background())
	go func() { <-n.done; cancel() }()
	var before []api.Condition
	for {
		select {
		case <-n.done:
			return
		case <-time.After(inspectEvery):
		}
		var files []string
		var doubts []doubt
		read := func() { files, doubts = config.SecretFiles(n.engine.State().GetCluster()), n.doubts() }
		if (&backend{n}).ask(ctx, read) != nil {
			return
		}
		space := spaceTrouble(n.id.Dir, n.o.RunDir)
		readable, found := "", n.probe(ctx, doubts)
		for _, path := range files {
			if err := secret.CheckFile(path); err != nil {
				readable = err.Error()
			}
		}
		// Twice in a row: the two daemons of a peer do not start at the same moment.
		blocked := slices.DeleteFunc(slices.Clone(found), func(c api.Condition) bool {
			return !slices.Contains(before, c)
		})
		before = found
		keyless, consoleEndsMs, otherMachine := n.id.Keyless(), n.id.ConsoleEndsMs(), n.isOtherMachine()
		n.post(func() {
			n.credentialsTick(keyless, consoleEndsMs)
			n.copies.otherMachine.Store(otherMachine && n.copies.newcomer.Load())
			n.commitMoves()
			n.inspection.blocked = blocked
			n.setTrouble(health.DiskFull, space)
			n.setTrouble("secret-readable", readable)
			n.tellUnheard()
		})
	}
}

// tellUnheard reports the members that this node does not hear, although it has its lease. Its peers can't see that,
// and would promise a quorum of nodes that do not reach each other.
func (n *node) tellUnheard() {
	var silent []string
	for _, p := range n.guard.peers.GetPeers() {
		isMember := state.MemberOf(n.engine.State(), p.GetNode()) != nil
		if isMember && p.GetState() == guardpb.LinkState_LINK_STATE_DOWN && n.guard.lease.GetHeld() {
			silent = append(silent, p.GetNode())
		}
	}
	// Twice in a row: a node that has crashed stays a member for a moment.
	before := n.inspection.unheard
	n.inspection.unheard = slices.Clone(silent)
	silent = slices.DeleteFunc(silent, func(node string) bool { return !slices.Contains(before, node) })
	message := ""
	if len(silent) > 0 {
		message = "it does not hear " + strings.Join(silent, ", ") + ": repair the network between them"
	}
	n.setTrouble(health.PeerUnheard, message)
}

func spaceTrouble(stateDir, runDir string) string {
	switch {
	case mounts.HasLessRoom(stateDir, lowSpace):
		return fmt.Sprintf("%s has less than %d MiB free, and a node with a full disk stops its groups: "+
			"free some space", stateDir, lowSpace>>20)
	case mounts.HasLessRoom(runDir, lowRunSpace):
		return fmt.Sprintf("%s has less than %d MiB free, and nothing can start while it is full: free some space",
			runDir, lowRunSpace>>20)
	}
	return ""
}

// synced notes how long a write of the log took. A renewal needs no disk, but each step of a failover does.
func (n *node) synced(took time.Duration) {
	in := &n.inspection
	in.syncs = append(in.syncs[max(0, len(in.syncs)-syncsKept+1):], took)
	message := ""
	if len(in.syncs) == syncsKept && slices.Sorted(slices.Values(in.syncs))[syncsKept/2-1] > slowSync {
		message = fmt.Sprintf("most writes to %s take more than %v, which delays every failover, "+
			"and may restart this node's groups when another node is lost: use a faster disk", n.id.Dir, slowSync)
	}
	n.setTrouble("slow-disk", message)
}

// setTrouble of this node, or end it with an empty message, and tell the peers.
func (n *node) setTrouble(code, message string) {
	in := &n.inspection
	if in.troubles[n.id.Node][code] == message {
		return
	}
	own := map[string]string{} // a message on its way may still hold the old one
	maps.Copy(own, in.troubles[n.id.Node])
	if own[code] = message; message == "" {
		delete(own, code)
	}
	in.troubles[n.id.Node] = own
	n.tellTroubles()
}

func (n *node) tellTroubles() {
	for peer, up := range n.inspection.connected {
		n.peerConnected(peer, up)
	}
}

func (n *node) peerConnected(peer string, up bool) {
	if n.inspection.connected[peer] = up; up {
		troubles := &peerpb.Troubles{
			Messages: n.inspection.troubles[n.id.Node], Storage: n.inspection.storage[n.id.Node],
		}
		n.peers.Send(peer, &peerpb.Message{Body: &peerpb.Message_Troubles{Troubles: troubles}})
	}
}

func (n *node) inspectionConditions() (all []api.Condition) {
	for _, name := range state.SortedKeys(n.engine.State().GetNodes()) {
		troubles := n.inspection.troubles[name]
		for _, code := range state.SortedKeys(troubles) {
			all = append(all,
				api.Condition{Code: code, Warning: true, Node: name, Message: name + ": " + audit.Line(troubles[code])})
		}
	}
	return append(all, n.inspection.blocked...)
}

// A doubt is a link to a peer over which heartbeats or the connection are missing.
type doubt struct {
	peer     string
	from, to netip.AddrPort
	// heard: the heartbeats arrive.
	heard bool
}

func (n *node) doubts() (all []doubt) {
	if n.guard.link == nil {
		return nil
	}
	for _, p := range n.guard.peers.GetPeers() {
		addresses, _ := endpoints(n.moves.Apply(n.engine.State().GetNodes()[p.GetNode()])) // addresses logs the error
		for i, l := range p.GetLinks()[:min(len(p.GetLinks()), len(addresses), len(n.own))] {
			up := l == guardpb.LinkState_LINK_STATE_UP || l == guardpb.LinkState_LINK_STATE_TROUBLE
			if p.GetNode() != n.id.Node && !p.GetEngineDown() && (!up || !n.inspection.connected[p.GetNode()]) {
				all = append(all,
					doubt{p.GetNode(), netip.MustParseAddrPort(n.own[i]), netip.MustParseAddrPort(addresses[i]), up})
			}
		}
	}
	return all
}

// probe finds the links that carry only one of UDP and TCP, as a firewall makes them.
func (n *node) probe(ctx context.Context, doubts []doubt) []api.Condition {
	ctx, cancel := context.WithTimeout(ctx, inspectEvery)
	defer cancel()
	found := make([]api.Condition, len(doubts))
	var wg sync.WaitGroup
	for i, d := range doubts {
		wg.Go(func() {
			dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(d.from.Addr(), 0))}
			conn, err := dialer.DialContext(ctx, "tcp", d.to.String())
			if err == nil {
				defer conn.Close()
			}
			switch {
			case d.heard && err != nil:
				found[i] = api.Condition{Code: "tcp-blocked", Warning: true, Node: d.peer, Message: fmt.Sprintf(
					"%s sends heartbeats from %v, but no connection gets through: let firewalls pass TCP port %d",
					d.peer, d.to.Addr(), d.to.Port())}
			// The kernel accepts connections for a daemon that is stopped: only a handshake shows that it runs.
			case !d.heard && err == nil && tls.Client(conn, n.apiTLS(d.peer)).HandshakeContext(ctx) == nil:
				found[i] = api.Condition{Code: "udp-blocked", Warning: true, Node: d.peer, Message: fmt.Sprintf(
					"%s answers at %v over TCP, but no heartbeats get through: "+
						"let firewalls pass UDP port %d both ways",
					d.peer, d.to.Addr(), d.to.Port())}
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(found, func(c api.Condition) bool { return c.Code == "" })
}
