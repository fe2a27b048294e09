package files

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

const (
	inClient = "../../../clusterfs/client/"
	inServer = "../../../clusterfs/server/"
)

// variants each lack a rule of the package comments of client and server, or of docs/design/cluster-fs.md.
var variants = []testkit.Variant{
	{"C1 attributes outlive the lease", inClient + "kernel.go", "min(c.Lease(), maxLifetime)", "maxLifetime"},
	{"C1 names outlive the lease", inClient + "hotnames.go", "min(c.Lease(), nameLifetime)", "nameLifetime"},
	{"C1 the cache answers without a lease", inClient + "tokens.go", "		fs.AwaitLease(c)\n",
		"if !f.returning && has() && inTurn() { break }; fs.AwaitLease(c)\n"},
	{"C1 a recall leaves the kernel its attributes", inClient + "kernel.go", "for !c.Kernel.ForgetAttr(f.handle) &&",
		"for false &&"},
	{"C1 a recall overtakes a lookup's answer", inClient + "kernel.go", "c.Now() < f.promisedUntil", "false"},
	{"C1 a recall leaves the kernel its names", inClient + "kernel.go", "c.awaitNamesExpired(f)", ""},
	{"C1 a renamed name is not awaited", inClient + "hotnames.go", "!slices.Contains(to.promises, p)", "false"},
	{"C1 old pages stay", inClient + "kernel.go", "c.Kernel.DropPages(h)", ""},
	{"C1 an ignored answer is not renewed", inClient + "kernel.go", "c.Kernel.Renew(e.Attr)", ""},
	{"C1 a successor reports at once", inClient + "client.go", "c.Now()+maxLifetime, true", "c.Now(), true"},
	{"C2 a token goes before its changes are durable", inClient + "tokens.go", "for len(f.kept) > 0 {", "for false {"},
	{"C3 answered changes are not repeated", inClient + "conn.go", "ch != nil &&", "ch != nil && ch.outcome == nil &&"},
	{"C3 a flush covers changes under way", inClient + "changes.go", "return ch.outcome != nil })\n	k :=",
		"return true })\n	k :="},
	{"C3 the newest change is forgotten first", inClient + "changes.go", "a.Number, b.Number", "b.Number, a.Number"},
	{"C4 a lock is forgotten after its release", inClient + "locks.go", "c.note(f, o.descriptor, l) // C4", ""},
	{"C5 a recall ignores pins", inClient + "tokens.go", "f.readers == 0 && !f.changing && !f.entitled", "true"},
	{"C6 tokens are taken in any order", inClient + "tokens.go", "slices.Min(files)", "files[0]"},
	{"C7 a repeated request has a second effect", inClient + "changes.go", "c.unfinished[ch.request] == ch", "false"},
	{"C8 a client writes behind without a credit", inClient + "behind.go", "!c.credit || ", ""},
	{"C8 guessed attributes are shown", inClient + "behind.go", "if f.unanswered > 0 {", "if false {"},
	{"C9 a token goes within an append", inClient + "appends.go", "return !f.appending ||", "return true ||"},
	{"a late close releases the next lock", inClient + "locks.go", "c.succeedOwner(f, l)", ""},
	{"a lock outlives its last close", inClient + "closes.go", "c.Kernel.AwaitCloses(h)", ""},
	{"a successor forgets locks", inClient + "client.go", "c.resumeLocks(s)", "c.Store.Delete(s.Number)"},
	{"a successor forgets open files", inClient + "client.go", "c.resumeOpen(s)", "c.Store.Delete(s.Number)"},
	{"a new server hears of no locks", inClient + "conn.go", "range f.owners", "range f.owners[:0]"},
	{"an append trusts the kernel's size", inClient + "appends.go", "offset = f.attr.GetSize()", ""},
	{"fsync takes no token", inClient + "files.go", "if f.token < fs.Read {", "if false {"},
	{"O_SYNC does not flush", inClient + "writes.go", "Flush: w.Sync,", ""},
	{"a rename does not flush its file", inClient + "names.go", "c.flushIfKept(named)", "fs.OK"},
	{"an unlock does not flush its file", inClient + "locks.go", "c.flushFile(f, true)", ""},
	{"an unlock does not flush names", inClient + "locks.go", "c.flushNames()", ""},
	{"a lock leaves a mapping its pages", inClient + "locks.go",
		"c.GetAttr(f.handle)\n	}\n	c.awaitAllDropped()", "}"},

	{"S1 readers stay beside a writer", inServer + "tokens.go", "return fs.Open", "return fs.Read"},
	{"S1 a lookup grants beside a writer", inServer + "requests.go", " && f.inTheWay(n, fs.Read) == nil", ""},
	{"S2 tokens end with the connection", inServer + "server.go", "n.conn, n.lostAt = nil, s.Now()",
		"n.conn, n.lostAt = nil, s.Now(); s.strip(n)"},
	{"S2 a release takes a newer grant", inServer + "tokens.go", "held.grant != r.GetGrant() || ", ""},
	{"S3 work begins before all have recovered", inServer + "requests.go", "s.serving || c.closed", "true"},
	{"S4 names are not durable before the reply", inServer + "changes.go", "fs.NeedsFlush(c)", "c.GetFlush()"},
	{"S5 a server sends without a lease", inServer + "server.go", "case s.Lease() <= 0:", "case false:"},
	{"S5 an I/O error reaches the program", inServer + "server.go", "!q.GetAfterFailure()", "false"},
	{"S6 requests of two connections overlap", inServer + "server.go", "n.running == 0 || c.closed", "true"},
	{"S7 a restored volume is served", inServer + "server.go", "hello.GetAge() > s.Age", "false"},
	{"S9 the room of a credit is used up", inServer + "credit.go", "!s.awaitCredits(asker, outstanding...)", "false"},
	{"S9 a hold lacks what was written behind", inServer + "hold.go", "s.awaitCredits(asker, outstanding...)",
		"true"},
	{"S9 a request overtakes what was written behind", inServer + "requests.go", "c.applied >= earlier",
		"earlier >= 0"},
	{"an ended session's changes are not flushed", inServer + "server.go", "len(dirty) > 0", "false"},
	{"a session ends before its requests", inServer + "server.go", "return n.running == 0 })", "return true })"},
	{"a change of names happens twice", inServer + "changes.go", "c.GetRepeated() && fs.ChangesNames(c)", "false"},
	{"another node's open file gets no hidden link", inServer + "changes.go", "h.session != n", "false"},
	{"a repeated unlink forgets users that are late", inServer + "changes.go", " || !s.serving", ""},
	{"changes go on during a hold", inServer + "changes.go", "s.holds == 0", "true"},
	{"a hold does not flush", inServer + "hold.go", "s.flush(nil, false)", "fs.OK"},
	{"a hold begins before the recovery ends", inServer + "hold.go", "s.serving || s.stopped", "true"},
}

// S8 has no variant: the simulation has no NFS server.
func TestBrokenVariants(t *testing.T) {
	testkit.BrokenVariants(t, variants, "Simulation", `seed \d+: `)
}
