package identity

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Each node has a clock of its own, which jumps by decades in both directions. n2 has no key of the authority.
func TestNoClockLocksANodeOut(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	_, out := made(t, nil, "n1", "n2")
	check(t, os.Remove(filepath.Join(out, "n2", FileAuthorityKey)))
	start := func(node string) *Identity {
		now := time.Now().AddDate(random.IntN(80)-40, 0, 0)
		id, err := LoadAt(filepath.Join(out, node), func() time.Time { return now })
		check(t, err)
		return id
	}
	for round := range 30 {
		n1, n2 := start("n1"), start("n2")
		known := Revocations{Newest: map[string]int64{"n1": n1.Expires().UnixMilli(), "n2": n2.Expires().UnixMilli()}}
		n1.Revoke(known)
		n2.Revoke(known)
		if random.IntN(2) == 0 {
			check(t, n1.Renew())
			if n1.RenewalDue() || n1.AuthorityDue() {
				t.Fatalf("round %d: a renewal is due right after one", round)
			}
		}
		if random.IntN(2) == 0 {
			check(t, n1.ExtendAuthority())
			a, err := n1.Authority()
			check(t, err)
			r, err := NewRequest()
			check(t, err)
			answer, err := a.Answer("n2", 0, r.Public, n2.Expires())
			check(t, err)
			check(t, n2.Install(r, answer))
		}
		if err := connects(t, n1, n2); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
	}
}

func TestReplacedCertificateEnds(t *testing.T) {
	_, out := made(t, nil, "n1")
	n1 := load(t, filepath.Join(out, "n1"))
	first := n1.own().Leaf
	check(t, n1.Renew())
	n1.Revoke(Revocations{Newest: map[string]int64{"n1": n1.Expires().UnixMilli()}})
	for years, want := range map[int]error{-200: ErrExpired, 1: nil, 6: ErrExpired} {
		if _, err := n1.Judge().Admit(first, time.Now().AddDate(years, 0, 0)); !errors.Is(err, want) {
			t.Errorf("in %d years: %v", years, err)
		}
	}
}

// Browsers and older releases check all dates.
func TestExtendedAuthority(t *testing.T) {
	_, out := made(t, nil, "n1", "n2")
	n1, n2 := load(t, filepath.Join(out, "n1")), load(t, filepath.Join(out, "n2"))
	later := time.Now().AddDate(12, 0, 0)
	n1.SetClock(func() time.Time { return later.AddDate(-6, 0, 0) })
	check(t, n1.ExtendAuthority())
	for _, n := range []*Identity{n1, n2} {
		n.SetClock(func() time.Time { return later })
		check(t, n.Renew())
	}
	if !n1.AuthorityCertificate().Equal(n2.AuthorityCertificate()) {
		t.Error("the nodes have different certificates of the authority")
	}
	_, err := n1.own().Leaf.Verify(x509.VerifyOptions{Roots: n2.pool(), CurrentTime: later})
	check(t, err)
}

func TestRenewalsAreSpread(t *testing.T) {
	var nodes []string
	for i := range 8 {
		nodes = append(nodes, fmt.Sprint("n", i))
	}
	_, out := made(t, nil, nodes...)
	days := map[int]bool{}
	for _, node := range nodes {
		id, day := load(t, filepath.Join(out, node)), 0
		id.SetClock(func() time.Time { return time.Now().AddDate(0, 0, day) })
		for !id.RenewalDue() {
			day++
		}
		if days[day] = true; day < 2*365 || day > 3*365+1 {
			t.Errorf("%s renews on day %d", node, day)
		}
	}
	if len(days) < 3 {
		t.Errorf("all renew on the days %v", days)
	}
}

func TestGateEndsOnlyWhatIsRevoked(t *testing.T) {
	_, out := made(t, nil, "n1", "n2", "n3")
	n1 := load(t, filepath.Join(out, "n1"))
	gate, ended := NewGate(n1.Dir), make(chan string, 2)
	for _, node := range []string{"n2", "n3"} {
		shown := []*x509.Certificate{load(t, filepath.Join(out, node)).own().Leaf}
		defer gate.Watch(tls.ConnectionState{PeerCertificates: shown}, func() { ended <- node })()
	}
	n1.Revoke(Revocations{Generations: map[string]uint64{"node/n3": 1}})
	n1.Revoke(Revocations{Generations: map[string]uint64{"node/n3": 0}, Newest: map[string]int64{"n2": 5}})
	check(t, n1.SaveRevocations())
	const golden = `{"generations":{"node/n3":1},"newest":{"n2":5}}` + "\n"
	if raw, _ := os.ReadFile(filepath.Join(n1.Dir, FileRevocations)); string(raw) != golden {
		t.Errorf("the file has %s", raw)
	}
	if node := <-ended; node != "n3" {
		t.Fatalf("%s was ended", node)
	}
	next, err := n1.NextAuthority(2)
	check(t, err)
	check(t, errors.Join(n1.KeepAuthority(next), n1.UseAuthority()))
	if gate.sweep(); len(ended) > 0 {
		t.Fatal("n2 was ended while its authority is trusted")
	}
	check(t, n1.ForgetAuthorities())
	<-ended
}

func TestAuthorityOfAWrongClock(t *testing.T) {
	_, out := made(t, nil, "n1")
	n1 := load(t, filepath.Join(out, "n1"))
	for i, years := range []int{10, 0, -30} {
		former := n1.Expires()
		n1.SetClock(func() time.Time { return time.Now().AddDate(years, 0, 0) })
		next, err := n1.NextAuthority(uint64(i + 2))
		check(t, err)
		check(t, errors.Join(n1.KeepAuthority(next), n1.UseAuthority(), n1.ForgetAuthorities()))
		if !n1.Expires().After(former) {
			t.Errorf("%+d years: the new certificate ends %v, the former one %v", years, n1.Expires(), former)
		}
		if _, err := n1.own().Leaf.Verify(x509.VerifyOptions{Roots: n1.pool()}); err != nil {
			t.Errorf("%+d years: a client with the right time: %v", years, err)
		}
	}
}

func TestAuthorityReplacesAnUnfinishedOne(t *testing.T) {
	_, out := made(t, nil, "n1")
	for _, generation := range []uint64{2, 4} {
		n1 := load(t, filepath.Join(out, "n1"))
		next, err := n1.NextAuthority(generation)
		check(t, err)
		check(t, errors.Join(n1.TrustAuthority(next.Certificate()), n1.UseAuthority()))
	}
	if n1 := load(t, filepath.Join(out, "n1")); n1.Trusts() != 3 {
		t.Errorf("it trusts %d authorities", n1.Trusts())
	}
}
