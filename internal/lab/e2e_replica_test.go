package lab

import (
	"context"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The demo as make demo-replica runs it. Its lab then meets what the demo does not show.
func TestReplicaDemo(t *testing.T) {
	t.Parallel() // it mostly waits for time-outs
	name := testName(t)
	defer func() {
		if l, err := Open(name, ""); err == nil {
			for i := 0; t.Failed() && i < len(l.Nodes()); i++ {
				t.Logf("%s:\n%s", l.Nodes()[i], runLab(t, name, "logs", l.Nodes()[i], "-n", "60"))
			}
			_ = l.Down()
		}
	}()
	out := runLab(t, name, "demo-replica", "--dir", filepath.Join(t.TempDir(), "lab"))
	for _, want := range []string{"the volumes go back to", "kept in db.branch-", "both sites have the same bytes"} {
		if !strings.Contains(out, want) {
			t.Fatalf("the demo does not say %q:\n%s", want, out)
		}
	}
	b := resumeSites(t, name)
	try := func(what string, f func(context.Context) error) {
		t.Helper()
		if err := within(t.Context(), faultLimit, what, f); err != nil {
			t.Fatal(err)
		}
	}
	try("commits", b.commits)
	west := b.standby
	if err := west.run("group", "online", databaseGroup)(t.Context()); err == nil ||
		!strings.Contains(err.Error(), "in use") {
		t.Fatalf("UNSAFE: the database starts at west while it runs at east: %v", err)
	}
	try("clearing", func(ctx context.Context) error {
		return steps(ctx, west.settled, west.run("group", "offline", databaseGroup),
			west.run("group", "clear", databaseGroup))
	})
	try("a fire drill", b.fireDrill)
	for _, f := range siteFaults[2:4] {
		try(f.what, func(ctx context.Context) error { return b.round(ctx, f) })
	}
	file := filepath.Join(b.lab.Dir(), "west-replica.yaml")
	text, err := os.ReadFile(file)
	if err == nil {
		const role = "ReplicaPrimary\n  attributes: {"
		err = os.WriteFile(file, []byte(strings.Replace(string(text), role, role+`AutoTakeover: "true", `, 1)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	try("a takeover by the group", func(ctx context.Context) error {
		return steps(ctx, west.run("apply", "-f", file), b.synchronous, b.powerOff, west.disconnected,
			west.run("group", "online", databaseGroup), b.commits)
	})
	b.client.stop()
	if _, err := b.client.check(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func resumeSites(t *testing.T, name string) *siteBench {
	l, err := Open(name, "")
	if err != nil {
		t.Fatal(err)
	}
	db, err := findDatabase("", l.rec.Binary)
	if err != nil {
		t.Fatal(err)
	}
	sites := &siteLab{databaseLab: databaseLab{stage: stage{w: io.Discard, lab: l}, db: db}}
	sites.divide()
	sites.client = l.startLedger(db, sites.address())
	t.Cleanup(sites.close)
	return &siteBench{siteLab: sites, random: rand.New(rand.NewPCG(1, 0)), outages: map[string][]time.Duration{}}
}

func TestWriteOff(t *testing.T) {
	for _, c := range []struct {
		name        string
		there       []int
		safe, wants int // -1: an error
	}{
		{"nothing is lost", []int{1, 2, 3, 4, 5}, 2, 0},
		{"the last ones before the takeover", []int{1, 2, 5}, 2, 2},
		{"a synchronous one", []int{1, 5}, 2, -1},
		{"one in the middle", []int{1, 2, 4, 5}, 2, -1},
		{"all were synchronous", []int{1, 2, 3, 5}, math.MaxInt, -1},
	} {
		there := map[int]int{}
		for _, n := range c.there {
			there[n]++
		}
		kept, err := survivors([]int{1, 2, 3, 4}, c.safe, there)
		if (err != nil) != (c.wants < 0) || err == nil && 4-kept != c.wants {
			t.Errorf("%s: %d are kept: %v", c.name, kept, err)
		}
	}
}
