package sitelink

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"

	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// protocol for ALPN. It never changes: the greeting has the versions, so that a refusal can name them.
	protocol = "holdfast-replica"
	// version is the highest that this program speaks. It has the frames of the first, and stands for a member that
	// knows encrypted volumes.
	firstVersion, version = 1, 2
	// maxText that the other side can have shown here, in bytes.
	maxText = 4096
)

// A greeting comes first on each connection, from the caller and then from the called side.
type greeting struct {
	Lowest  int    `json:"lowest"`
	Highest int    `json:"highest"`
	Replica []byte `json:"replica,omitempty"`
	From    string `json:"from,omitempty"`
	To      string `json:"to,omitempty"`
	// Round is random, and changes whenever the sender's link to the receiver ends.
	Round uint64 `json:"round,string,omitempty"`
	// Link is a random number that the caller gives a new link, or that of the link to Join.
	Link    uint64 `json:"link,string,omitempty"`
	Join    bool   `json:"join,omitempty"`
	Refused string `json:"refused,omitempty"`
}

func (g *greeting) write(w io.Writer) error {
	text, err := json.Marshal(g)
	if err == nil {
		_, err = w.Write(append(binary.LittleEndian.AppendUint16(nil, uint16(len(text))), text...))
	}
	return err
}

func readGreeting(r io.Reader) (*greeting, error) {
	var length uint16
	if err := binary.Read(r, binary.LittleEndian, &length); err != nil {
		return nil, err
	}
	text := make([]byte, length)
	if _, err := io.ReadFull(r, text); err != nil {
		return nil, err
	}
	g := &greeting{}
	if err := json.Unmarshal(text, g); err != nil {
		return nil, fmt.Errorf("its greeting can't be read: %w", err)
	}
	return g, nil
}

// lowestVersion in which the members of a replica may speak.
func lowestVersion(c *replicapb.Config) int {
	if layout.ReplicatesEncrypted(c) {
		return version
	}
	return firstVersion
}

// mismatch of the versions that two members speak, in words that hold at both sites.
func mismatch(own string, lowest int, g *greeting, other string) error {
	if g.Lowest <= version && lowest <= g.Highest {
		return nil
	}
	older := own
	if g.Highest < lowest {
		older = other
	}
	return fmt.Errorf("%s speaks versions %d to %d of the replication protocol and %s speaks versions %d to %d: "+
		"upgrade Holdfast at %s", other, g.Lowest, g.Highest, own, lowest, version, older)
}

// PeerText makes the other side's words fit for a terminal.
func PeerText(s string) string { return printable.Lines(s[:min(len(s), maxText)]) }
