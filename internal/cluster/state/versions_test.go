package state

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func configuring(s *pb.State, change func(*v1.Configuration)) *pb.Command {
	cfg := Configuration(s)
	change(cfg)
	return &pb.Command{TimeMs: 7, Audit: &pb.Audit{Who: "a", Object: "long"},
		Change: &pb.Command_Configure{Configure: &pb.Configure{BaseRevision: cfg.Revision, Configuration: cfg}}}
}

// replacingJob puts another group beside web.
func replacingJob(s *pb.State, name, text string) *pb.Command {
	return configuring(s, func(cfg *v1.Configuration) {
		cfg.Groups = []*v1.Group{s.Groups["web"], {Name: name, FrozenReason: text}}
	})
}

func TestEveryKeptRevisionComesBack(t *testing.T) {
	s, r := three(t), rand.New(rand.NewPCG(1, 2))
	s.Protocol = HistoryProtocol
	had := map[uint64]*v1.Configuration{1: written(s)}
	for i := range 300 {
		freeze := &pb.SetFrozen{Group: "web", Frozen: r.IntN(2) == 0}
		commands := []*pb.Command{
			replacingJob(s, fmt.Sprint("job", r.IntN(3)), fmt.Sprint(i)),
			configuring(s, func(cfg *v1.Configuration) {
				cfg.Cluster.MeasureLoad = !cfg.Cluster.MeasureLoad
				cfg.Nodes = append(cfg.Nodes[:3], &v1.Node{Name: "n4"})
				cfg.Types = append(cfg.Types[:1], &v1.ResourceType{Name: fmt.Sprint("T", i)})
				cfg.Groups[len(cfg.Groups)-1].DisabledNodes = []string{"n2"}
			}),
			{Change: &pb.Command_SetFrozen{SetFrozen: freeze}},
			{Change: &pb.Command_Enable{Enable: &pb.Enable{Group: "web"}}},
			{Change: &pb.Command_RemoveNode{RemoveNode: &pb.RemoveNode{Node: "n4"}}},
		}
		Apply(s, commands[r.IntN(len(commands))])
		had[s.ConfigRevision] = written(s)
	}
	for revision, want := range had {
		got, _, err := Rewind(s, revision)
		if kept := s.ConfigRevision-revision <= keepVersions; kept != (err == nil) || kept && !proto.Equal(got, want) {
			t.Errorf("revision %d of %d: %v, %v; want %v", revision, s.ConfigRevision, got, err, want)
		}
	}
	if len(s.ConfigHistory) != keepVersions {
		t.Errorf("%d versions are kept", len(s.ConfigHistory))
	}
}

func TestHistoryIsBoundedAndNotInBackups(t *testing.T) {
	s := three(t)
	s.Protocol = HistoryProtocol
	for i := range 6 {
		must(t, s, replacingJob(s, fmt.Sprint("job", i), strings.Repeat("x", keepVersionBytes/3)))
	}
	must(t, s, replacingJob(s, "job", ""))
	if size := proto.Size(s); len(s.ConfigHistory) != 2 || size > keepVersionBytes {
		t.Errorf("%d versions in %d bytes", len(s.ConfigHistory), size)
	}
	if bytes.Contains(Backup(s, nil), []byte("xxxx")) {
		t.Error("a backup has what was taken out")
	}
}

func TestHistoryBeginsWithItsProtocol(t *testing.T) {
	s := three(t)
	s.Protocol = HistoryProtocol - 1
	must(t, s, replacingJob(s, "a", ""))
	s.Protocol = HistoryProtocol
	must(t, s, replacingJob(s, "b", ""))
	const golden = "c20713" + "0803" + "1007" + "1a030a0161" + "22052a030a0161" + "3a0162"
	if got := hex.EncodeToString(Marshal(&pb.State{ConfigHistory: s.ConfigHistory})); got != golden {
		t.Error(got)
	}
}
