package fscompare

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// choices has the values of most kinds of arguments. A value that is repeated is drawn more often.
var choices = map[string]string{
	"new-fd":  "f0,f1,f2",
	"new-map": "m0,m1",
	"access":  "O_RDWR,O_RDWR,O_RDWR,O_RDWR,O_RDONLY,O_WRONLY",
	"rare-open-flag": "O_APPEND,O_APPEND,O_APPEND,O_TRUNC,O_TRUNC,O_EXCL,O_DIRECT,O_SYNC,O_DSYNC,O_NOFOLLOW,O_PATH," +
		"O_PATH,O_NOATIME,O_NONBLOCK",

	"dir-path":     ".,.,d,d,d,e,e,d/e,e/d,a",
	"any-path":     "a,a,a,a,b,b,b,c,.,d,d,e,e,d/a,d/b,e/a,d/e,e/d,d/e/a,a/,d/,LONGEST,TOO_LONG,ODD",
	"follow":       "0,AT_SYMLINK_NOFOLLOW",
	"rename-flags": "0,0,0,0,0,RENAME_NOREPLACE,RENAME_NOREPLACE,RENAME_EXCHANGE,RENAME_EXCHANGE,RENAME_WHITEOUT",

	"mode":     "0666,0666,0666,0777,0644,0660,0600,0444,0,04777,02777,02666,06776,06666",
	"dir-mode": "0777,0777,0777,0755,0770,0711,0700,01777,02777,02775",
	"id":       "-1,-1,0,1001,1002",
	"time":     "0,-86400,1000,1000000000,UTIME_NOW,UTIME_OMIT",

	"pieces":      "1,1,2,7,334,1024",
	"write-flags": "0,RWF_APPEND,RWF_APPEND,RWF_APPEND|RWF_DSYNC,RWF_NOAPPEND,RWF_DSYNC,RWF_SYNC,RWF_HIPRI",
	"fallocate-mode": "0,0,FALLOC_FL_KEEP_SIZE,FALLOC_FL_PUNCH_HOLE|FALLOC_FL_KEEP_SIZE,FALLOC_FL_PUNCH_HOLE," +
		"FALLOC_FL_PUNCH_HOLE|FALLOC_FL_KEEP_SIZE,FALLOC_FL_ZERO_RANGE,FALLOC_FL_ZERO_RANGE|FALLOC_FL_KEEP_SIZE," +
		"FALLOC_FL_COLLAPSE_RANGE,FALLOC_FL_INSERT_RANGE,FALLOC_FL_UNSHARE_RANGE",
	"protection": "PROT_READ,PROT_READ|PROT_WRITE,PROT_READ|PROT_WRITE,PROT_READ|PROT_WRITE",
	"map-flags":  "MAP_SHARED,MAP_SHARED,MAP_SHARED,MAP_SHARED|MAP_POPULATE,MAP_PRIVATE",

	"whence":     "SEEK_SET,SEEK_SET,SEEK_SET,SEEK_SET,SEEK_SET,SEEK_SET,SEEK_CUR,SEEK_END",
	"lock-start": "0,0,0,1,4,5,9,10,15,0x7fffffffffffffff",

	"xattr":       "user.a,user.a,user.a,user.b,trusted.a,security.a,user.,unknown.a",
	"any-xattr":   "user.a,user.a,user.b,trusted.a,security.a," + accessACL + "," + defaultACL + "," + capability,
	"xattr-size":  "0,1,50,50,300,5000,65536,65537",
	"xattr-flags": "0,0,XATTR_CREATE,XATTR_REPLACE",
}

// generator draws the calls of one seed.
type generator struct {
	*rand.Rand
	operations []operation
	// users and paths are those that this seed chooses from.
	users, paths string
	// stay is the mean number of calls that a program makes in a row.
	stay    int
	program int
	// held are the names of each program's descriptors and mappings.
	held [programs][]string
}

func newGenerator(seed uint64) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), operations: slices.Clone(onDescriptors)}
	for _, i := range g.Perm(len(topics))[:1+g.IntN(4)] {
		g.operations = slices.Concat(g.operations, topics[i], topics[i]) // they outweigh the opens
	}
	g.users = oneOf(g, "root", "root,root,ann,bob", "root,ann,ann,ann,bob")
	g.paths = oneOf(g, "a", "a,a,b", "a,a,b,c,d/a", choices["any-path"])
	g.stay = oneOf(g, 1, 3, 6, 20)
	return g
}

func oneOf[T any](g *generator, values ...T) T { return values[g.IntN(len(values))] }

func (g *generator) choose(list string) string { return oneOf(g, strings.Split(list, ",")...) }

func (g *generator) onceIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) next() Call {
	if g.onceIn(g.stay) {
		g.program = g.IntN(programs)
	}
	switch { // these cost as much as a whole sequence of others
	case g.onceIn(400):
		return g.call("root", races)
	case g.onceIn(1500):
		return g.call("root", onFullDisks)
	}
	for {
		if c := g.call(g.choose(g.users), g.operations); !slices.Contains(c.Args, nothingHeld) {
			return c
		}
	}
}

func (g *generator) call(user string, from []operation) Call {
	var chosen operation
	total := 0
	for _, op := range from {
		total += op.weight
		if g.IntN(total) < op.weight {
			chosen = op
		}
	}
	c := Call{Program: g.program, User: user, Op: chosen.name}
	for _, kind := range chosen.kinds() {
		c.Args = append(c.Args, g.argument(kind))
	}
	return c
}

// argument draws one of a kind. A kind with commas lists its values itself.
func (g *generator) argument(kind string) string {
	switch kind {
	case "fd", "map":
		return g.heldName(kind[:1])
	case "dir":
		return oneOf(g, "cwd", "cwd", "cwd", g.heldName("f"))
	case "path":
		return g.choose(g.paths)
	case "open-flags":
		return g.openFlags()
	case "offset", "length":
		return fmt.Sprint(g.size())
	case "position":
		return fmt.Sprint(oneOf(g, -1, 0, g.size()))
	case "mark":
		return fmt.Sprint(g.IntN(250))
	}
	if list, known := choices[kind]; known {
		return g.choose(list)
	}
	return g.choose(kind)
}

func (g *generator) openFlags() string {
	flags := g.argument("access") + oneOf(g, "", "|O_CREAT", "|O_CREAT")
	for g.onceIn(3) {
		flags += "|" + g.argument("rare-open-flag")
	}
	return flags
}

// size is often at the edge of a page or of the largest request.
func (g *generator) size() int {
	nearby := oneOf(g, -1, 0, 0, 0, 1)
	if g.onceIn(60) {
		return mebibyte + nearby
	}
	pages := (1+g.IntN(4))*block + nearby
	return oneOf(g, 0, g.IntN(100), g.IntN(100), g.IntN(10_000), g.IntN(200_000), pages, pages)
}

// nothingHeld spoils a call: the kernel would refuse it before any file system hears of it.
const nothingHeld = "none"

func (g *generator) heldName(prefix string) string {
	held := g.held[g.program]
	for _, i := range g.Perm(len(held)) {
		if strings.HasPrefix(held[i], prefix) {
			return held[i]
		}
	}
	return nothingHeld
}

// learn is told of each call that has succeeded on XFS.
func (g *generator) learn(c Call) {
	held := &g.held[c.Program]
	switch {
	case c.Op == "close" || c.Op == "munmap":
		*held = slices.DeleteFunc(*held, func(name string) bool { return name == c.Args[0] })
	case strings.HasPrefix(operationsByName[c.Op].takes, "new-"):
		*held = append(*held, c.Args[0])
	}
}

// drops most of the calls that have found nothing to work on. Those have changed nothing.
func (g *generator) drops(onXFS answer) bool {
	return slices.Contains([]string{"EBADF", "ENOENT", "ENOTDIR"}, onXFS.Result) && !g.onceIn(8)
}
