package manager

import (
	"math"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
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

func TestRepairLeavesAFullDisk(t *testing.T) {
	_, east, west := apart(t, nil)
	full := records.DiskNames(west.config(), layout.Find(west.config(), "db").Plexes[0])[0]
	record, _ := diskNamed(west.config(), full)
	west.runFull(record.LastPath)
	east.put("db", 2, 1, 'b')
	west.says(records.FullAdvice)
	west.m.lookup("data").noteFull(record.Id)
	west.repairs(&v1.RepairReplicaRequest{Volumes: []string{"db"}, Force: true})
	east.settles()
	west.has("db", "aab.")
}
