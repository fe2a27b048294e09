package manager

import (
	"math"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
)

// runFull has a thin disk refuse the next long write, and all behind that place. Headers can still be overwritten.
func (s *rigSite) runFull(path string) {
	from := int64(math.MaxInt64)
	s.disks[path].Fault = func(r *block.Request) error {
		if r.Op != block.Write {
			return nil
		}
		if r.Length >= mib/2 {
			from = min(from, r.Offset)
		}
		if r.Offset >= from {
			return block.ErrNoSpace
		}
		return nil
	}
}

func TestFullLogIsReplaced(t *testing.T) {
	_, east, west := apart(t, &v1.ReplicaSettings{LogFailure: new("replace")})
	east.runFull(logDisk)
	east.put("db", 2, 1, 'b')
	east.settles()
	west.has("db", "aab.")
}

// A log that opens again only to fail at its first write must not put its replacement off for ever.
func TestReopeningDoesNotPutOffTheReplacementOfALog(t *testing.T) {
	_, east, _ := apart(t, &v1.ReplicaSettings{LogFailure: new("replace")})
	r, state := east.replica(), east.iodState()
	r.stateIn(state).Starting = true
	r.work().replaceLogAt = time.Hour
	if err := r.replaceFailedLog(t.Context(), state); !isTransient(err) || r.work().replaceLogAt != time.Hour {
		t.Errorf("it is replaced at %v: %v", r.work().replaceLogAt, err)
	}
}

func TestRepairLeavesAFullDisk(t *testing.T) {
	_, east, west := apart(t, nil)
	full := diskNames(west.config(), layout.Find(west.config(), "db").Plexes[0])[0]
	record, _ := diskNamed(west.config(), full)
	west.runFull(record.LastPath)
	east.put("db", 2, 1, 'b')
	west.says(fullAdvice)
	west.m.lookup("data").noteFull(record.Id)
	west.repairs(&v1.RepairReplicaRequest{Volumes: []string{"db"}, Force: true})
	east.settles()
	west.has("db", "aab.")
}
