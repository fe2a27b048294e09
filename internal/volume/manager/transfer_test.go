package manager

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
)

const untouched = "from[a b c][v w] to[d][]"

var transfers = map[string]*v1.TransferRequest{
	"from[c][w] to[a b d][v]": {
		Kind: v1.TransferKind_TRANSFER_KIND_MOVE, Group: "from", Target: "to", Objects: []string{"v"},
	},
	"from[c][w] new[a b][v] to[d][]": {
		Kind: v1.TransferKind_TRANSFER_KIND_SPLIT, Group: "from", Target: "new", Objects: []string{"v"},
	},
	"to[a b c d][v w]": {Kind: v1.TransferKind_TRANSFER_KIND_JOIN, Group: "from", Target: "to"},
}

// twoGroups, of which the source has the higher epoch. Most copies of its configuration move with v.
func twoGroups(t *testing.T, shared bool) *rig {
	r := newRig(t, shared, "a", "b", "c", "d")
	r.must(&v1.CreateDiskGroupRequest{Name: "from", Shared: shared, Disks: []string{"a=/a", "b=/b", "c=/c"}})
	r.must(&v1.CreateDiskGroupRequest{Name: "to", Shared: shared, Disks: []string{"d=/d"}})
	for i, disks := range [][]string{{"a", "b"}, {"c"}} {
		rules := &v1.VolumeRules{Disks: disks, Mirrors: uint32(len(disks))}
		r.must(&v1.CreateVolumeRequest{Group: "from", Name: "vw"[i:][:1], Size: 1 << 20, Rules: rules})
	}
	if shared {
		r.run(func() {
			defer r.Lock(&r.m.admin)()
			_ = r.m.lookup("from").raiseEpoch(9, records.Cause{})
		})
	}
	return r
}

// reboot, and let things come to rest. In a cluster, agents ask for the groups.
func (r *rig) reboot(groups ...string) {
	r.boot()
	for _, name := range groups {
		r.run(func() {
			if g, _ := r.m.cluster.sharedGroup(context.Background(), name); g != nil {
				_, _ = r.m.Do(context.Background(), Caller{}, &v1.ImportDiskGroupRequest{Group: name})
			}
		})
	}
	r.run(func() { r.Sleep(context.Background(), 3*time.Second) })
}

// holdings are the disks that each group can use, and the volumes that it serves.
func (r *rig) holdings() string {
	var all []string
	for _, g := range r.m.groups {
		var disks, volumes []string
		c := g.Config()
		for _, d := range c.Disks {
			if g.isHealthy(d) {
				disks = append(disks, d.Name)
			}
		}
		for _, v := range c.Volumes {
			if r.tables[string(v.Id)].GetName() == c.Name+"/"+v.Name {
				volumes = append(volumes, v.Name)
			}
		}
		if all = append(all, fmt.Sprintf("%s%v%v", c.Name, disks, volumes)); c.Transfer != nil {
			all = append(all, "(waits)")
		}
	}
	return strings.Join(all, " ")
}

// TestTransferCrashAfterEveryWrite: all has moved or nothing, without a command, and no disk ever looks free. Shared
// groups go on under another master.
//
// R 6.09
func TestTransferCrashAfterEveryWrite(t *testing.T) {
	for moved, q := range transfers {
		for _, shared := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v shared=%t", q.Kind, shared), func(t *testing.T) {
				t.Parallel()
				seen := map[string]int{}
				for n, over := 1, false; !over; n++ {
					r := twoGroups(t, shared)
					r.writes = n
					if err := r.ask(q); err != nil {
						t.Fatal(err)
					}
					over = r.writes > 0
					for _, path := range []string{"/a", "/b", "/c", "/d"} {
						if d := r.Look(path); d.Err != nil || !d.Taken() {
							t.Fatalf("after write %d, %s is in no group: %v", n, path, d.Err)
						}
					}
					r.reboot([][]string{{"from", "to", "new"}, {"new", "to", "from"}}[n%2]...)
					got := r.holdings()
					if seen[got]++; got != moved && (got != untouched || seen[moved] > 0) {
						t.Fatalf("after write %d: %s; %v", n, got, r.m.reported)
					}
					r.Kill()
				}
				if t.Log(seen); seen[moved] < 10 {
					t.Errorf("too few crashes: %v", seen)
				}
			})
		}
	}
}

// TestTransferLosesDisk when it has just been decided: it waits, until a person gives the disk up.
func TestTransferLosesDisk(t *testing.T) {
	for lost, want := range map[string]string{"/a": "from[c][w] to[b d][v]", "/d": "from[a b c][v w]"} {
		r := twoGroups(t, false)
		r.Go(func() {
			r.Until(context.Background(), func() bool { return r.m.lookup("to").Config().Transfer.GetReleased() })
			r.writes = 0
		})
		_ = r.ask(transfers["from[c][w] to[a b d][v]"])
		medium := r.media[lost]
		delete(r.media, lost)
		r.reboot()
		if r.ask(&v1.DestroyDiskGroupRequest{Name: "from", Force: true}) == nil {
			t.Error("the source is destroyed")
		}
		if err := r.ask(&v1.RecoverTransferRequest{Group: "from"}); !strings.Contains(fmt.Sprint(err), "--force") {
			t.Errorf("without %s: %v", lost, err)
		}
		r.must(&v1.RecoverTransferRequest{Group: "from", Force: true})
		if got := r.holdings(); got != want {
			t.Errorf("without %s: %s, want %s", lost, got, want)
		}
		r.media[lost] = medium
		if r.reboot(); r.holdings() != want && r.holdings() != untouched {
			t.Errorf("with %s again: %s", lost, r.holdings())
		}
		r.Kill()
	}
}

// TestJoiningGroupIsNotZeroed: its volumes have left its records, so their space looks free.
func TestJoiningGroupIsNotZeroed(t *testing.T) {
	r := twoGroups(t, false)
	r.Go(func() {
		r.Until(context.Background(), func() bool { return r.m.lookup("to").Config().Transfer.GetReleased() })
		r.writes = 0
	})
	_ = r.ask(transfers["to[a b c d][v w]"])
	delete(r.media, "/d")
	r.reboot()
	if got := r.holdings(); !strings.Contains(got, "from[a b c][] (waits)") {
		t.Fatalf("the join does not wait: %s", got)
	}
	r.zeroings = 0
	err := r.ask(&v1.CreateVolumeRequest{Group: "from", Name: "x", Size: 1 << 20})
	if err == nil || r.zeroings > 0 {
		t.Errorf("a new volume: %v, after %d zeroings", err, r.zeroings)
	}
}
