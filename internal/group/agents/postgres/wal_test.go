package postgres

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// The primary dies in the middle of a long record, which all copies have up to the end of a segment.
func TestPostgreSQLTornRecord(t *testing.T) {
	copies := newPGCopies(t, 3, "wal_recycle = off")
	if copies == nil {
		return
	}
	a, stopped, running := copies[0], copies[1], copies[2]
	a.sql("ALTER SYSTEM SET max_wal_size = '1GB'")
	a.sql("ALTER SYSTEM SET default_transaction_read_only = on") // its followers find it all the same
	a.sql("CHECKPOINT")
	a.sql("SELECT pg_reload_conf()")
	stopped.must(agent.Offline)
	running.must(agent.Offline)
	const write = "SET default_transaction_read_only = off; SET transaction_read_only = off; "
	first := a.sql("SELECT pg_walfile_name(pg_current_wal_lsn())")
	a.sql(write + "SELECT pg_logical_emit_message(true, '', repeat('x', 3e6::int))")
	a.must(agent.Clean)
	tear := func(c *pgCopy) {
		for _, file := range agenttest.Must(filepath.Glob(c.a["DataDir"] + "/pg_wal/????????????????????????")) {
			if filepath.Base(file) <= first {
				continue
			}
			if err := os.Remove(file); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, c := range copies[1:] {
		agenttest.RunAs(t, "postgres", "cp", a.a["DataDir"]+"/pg_wal/"+first, c.a["DataDir"]+"/pg_wal/")
	}
	for _, c := range copies {
		tear(c)
	}
	running.must(agent.Online)
	tear(running) // as if it had received the record while it ran
	running.must(agent.Role)
	a.must(agent.Online)
	a.must(agent.Promote)
	a.sql(write + "INSERT INTO t VALUES ('1')")
	stopped.must(agent.Online)
	stopped.has("1")
	running.has("1")
}
