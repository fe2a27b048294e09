package identity

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// FileRevocations lets the daemons without a log judge as clusterd does, also after a start without quorum.
const FileRevocations = "revoked.json"

// Revocations are what the log says about certificates. Nobody changes their maps.
type Revocations struct {
	// Generations has the lowest one that is accepted, by "node/NAME" or "client/NAME".
	Generations map[string]uint64 `json:"generations"`
	// Newest has the end of each node's newest certificate, in Unix milliseconds.
	Newest map[string]int64 `json:"newest"`
}

// RevocationsOf a cluster's state.
func RevocationsOf(s *statepb.State) Revocations {
	r := Revocations{Generations: s.GetCertificates(), Newest: map[string]int64{}}
	for node, standing := range s.GetStandings() {
		r.Newest[node] = standing.GetCertificateEndsMs()
	}
	return r
}

// With adds news. They take no revocation back, since they may come from a state that is still catching up.
func (r Revocations) With(news Revocations) Revocations {
	sum := Revocations{Generations: map[string]uint64{}, Newest: map[string]int64{}}
	maps.Copy(sum.Generations, r.Generations)
	for holder, generation := range news.Generations {
		sum.Generations[holder] = max(sum.Generations[holder], generation)
	}
	maps.Copy(sum.Newest, r.Newest)
	maps.Copy(sum.Newest, news.Newest)
	return sum
}

// Equal says whether both have the same entries.
func (r Revocations) Equal(other Revocations) bool {
	return maps.Equal(r.Generations, other.Generations) && maps.Equal(r.Newest, other.Newest)
}

func (r Revocations) lowest(p Principal) uint64 {
	generation, known := r.Generations[string(p.Kind)+"/"+p.Name]
	if !known && p.Kind == KindNode {
		return r.Generations[state.OtherNodes]
	}
	return generation
}

// isNewest says whether a certificate is that of a known node, and nothing has replaced it.
func (r Revocations) isNewest(p Principal, c *x509.Certificate) bool {
	end := r.Newest[p.Name]
	return p.Kind == KindNode && end != 0 && c.NotAfter.UnixMilli() >= end
}

// Revoke adds to what this process refuses, and says whether that was news.
func (id *Identity) Revoke(news Revocations) bool {
	id.live.mu.Lock()
	defer id.live.mu.Unlock()
	before := id.revocations
	id.revocations = before.With(news)
	return !id.revocations.Equal(before)
}

// SaveRevocations for the other daemons, and for the next start.
func (id *Identity) SaveRevocations() error {
	raw, err := json.Marshal(id.Judge().Revocations)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(id.Dir, FileRevocations), append(raw, '\n'), 0o600)
}

func loadRevocations(dir string) (Revocations, error) {
	var r Revocations
	path := filepath.Join(dir, FileRevocations)
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err == nil {
		err = json.Unmarshal(raw, &r)
	}
	if err != nil {
		return Revocations{}, fmt.Errorf("%w: %s: %w; clusterd writes it anew when it starts", ErrIncomplete, path, err)
	}
	return r, nil
}
