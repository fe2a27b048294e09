package witness

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/holdfast-ha/holdfast/internal/cluster/witness/witnesspb"
	_ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
)

// TestRegistersAreApart: W10. Each register is answered as if it had a point of its own,
// until two higher ones have begun; from then on it is refused.
func TestRegistersAreApart(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		all, own, begun := newDesk(t), map[uint64]*desk{}, map[uint64]bool{}
		if rapid.Bool().Draw(rt, "admitted") {
			all.kept = Admitted(nil, 3)
		}
		for range rapid.IntRange(1, 40).Draw(rt, "requests") {
			register, counter := rapid.Uint64Range(3, 8).Draw(rt, "register"), rapid.Uint64Range(1, 9).Draw(rt, "counter")
			request := func() *witnesspb.Request { return prepare(counter) }
			if rapid.Bool().Draw(rt, "accept") {
				request = func() *witnesspb.Request { return accept(counter, &witnesspb.Register{Term: 100*register + counter}) }
			}
			if own[register] == nil {
				own[register] = newDesk(t)
			}
			got := all.ask(1, register, 0, request())
			if err := CheckKept(all.kept); err != nil {
				rt.Fatal(err)
			}
			higher := 0
			for r := range begun {
				if r > register {
					higher++
				}
			}
			if higher >= 2 {
				if got.GetRefused().GetReason() != witnesspb.Refused_REASON_OLD_REGISTER {
					rt.Fatalf("register %d after %v: %v", register, begun, got)
				}
				continue
			}
			want := own[register].ask(1, register, 0, request())
			if begun[register] = true; !proto.Equal(body(got), body(want)) {
				rt.Fatalf("register %d after %v: %v, alone it says %v", register, begun, got, want)
			}
		}
	})
}

// body of a reply, without the sequence: that is of the whole point.
func body(r *witnesspb.Reply) *witnesspb.Reply {
	r = proto.CloneOf(r)
	r.Sequence = 0
	return r
}
