package peer

import (
	"errors"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/cluster/peer/peerpb"
)

// Boots is what guard knows of the machines behind the nodes' names (guard L16). A copy of a machine has the node's
// certificate and log, so only its boot keeps it from voting in that node's name. Many goroutines call it.
type Boots interface {
	// Own boot; 0: guard has not said yet.
	Own() uint64
	// Of a peer: the only boot that may speak for it, and one that never may. 0: there is none.
	Of(node string) (speaker, duplicate uint64)
	// CheckMeeting says why this machine may have no connection to that boot of a peer yet.
	CheckMeeting(node string, boot uint64) error
	// NameInUse tells that a peer hears another boot of this node. With duplicate, both have run at the same time.
	NameInUse(peer string, duplicate bool)
}

var errNoBoot = errors.New("guard is not connected yet")

// nameInUse refuses a boot. It is no [refusal], since after a quick reboot the next attempt may succeed.
type nameInUse struct {
	node      string
	duplicate bool
}

func (e nameInUse) Error() string {
	if e.duplicate {
		return fmt.Sprintf("another machine runs as node %s already", e.node)
	}
	return fmt.Sprintf("node %s was heard a moment ago, before a reboot or from another machine", e.node)
}

func (t *Transport) ownBoot() uint64 {
	if t.o.Boots == nil {
		return 0
	}
	return t.o.Boots.Own()
}

// checkBoot of the sender of a Hello.
func (t *Transport) checkBoot(h *peerpb.Hello) error {
	if t.o.Boots == nil || h.GetBoot() == 0 {
		return nil
	}
	speaker, duplicate := t.o.Boots.Of(h.GetNode())
	if h.GetBoot() == duplicate || speaker != 0 && h.GetBoot() != speaker {
		return nameInUse{node: h.GetNode(), duplicate: h.GetBoot() == duplicate}
	}
	return nil
}
