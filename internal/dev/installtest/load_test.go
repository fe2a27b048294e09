//go:build machines

package installtest

import (
	"errors"
	"strings"
)

const psql = "psql -qAt 'host=10.0.1.100 user=shop tcp_user_timeout=2000 keepalives_idle=1' "

// A load is a client on n3 that commits row after row, and prints each that the database has acknowledged.
type load struct {
	*machine
	client *terminal
}

func (s *site) startLoad() *load {
	s.n3.run(psql + "-c 'CREATE TABLE ledger (id uuid DEFAULT gen_random_uuid())'")
	l := &load{s.n3, s.n3.open(`until [ -e stop ]; do
		yes 'INSERT INTO ledger DEFAULT VALUES RETURNING id \gset
			\echo :id
			SELECT pg_sleep(0.01) \gset' | head -300 | `+psql+`-v ON_ERROR_STOP=1 2>/dev/null || sleep 0.2
	done`, "")}
	l.goesOn()
	return l
}

func (l *load) acknowledged() []string { return strings.Fields(l.client.String()) }

// goesOn waits for new commits.
func (l *load) goesOn() {
	l.t.Helper()
	before := len(l.acknowledged())
	l.eventually(func() error {
		if len(l.acknowledged()) < before+20 {
			return errors.New("the database commits nothing")
		}
		return nil
	})
}

// verify ends the load, and finds every acknowledged row.
func (l *load) verify() {
	l.t.Helper()
	l.goesOn()
	l.run("touch stop")
	check(l.t, l.client.wait())
	l.await(psql + "-c 'SELECT id FROM ledger' >rows")
	stored := map[string]bool{}
	for _, id := range strings.Fields(l.run("cat rows")) {
		stored[id] = true
	}
	for i, id := range l.acknowledged() {
		if !stored[id] {
			l.t.Fatalf("UNSAFE: commit %d, %s, was acknowledged and is lost", i+1, id)
		}
	}
	l.t.Logf("all %d acknowledged commits are there", len(l.acknowledged()))
}
