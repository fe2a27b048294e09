package external

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

const (
	// noticePause is between two notices of one resource that a companion names again and again.
	noticePause = time.Second
	// A companion that has ended begins again after restartPause, twice as long each time up to maxRestartPause; all is
	// forgiven to one that has run for longer than that.
	restartPause, maxRestartPause = time.Second, 5 * time.Minute
	// linePause is between two reads of what a companion prints: one that prints without end has to wait for its own
	// pipe.
	linePause = 10 * time.Millisecond
	// maxLine is how much of a line counts: more than any name has.
	maxLine = 400
	// maxComplaints is how many lines of standard error the log takes in complaintTime.
	maxComplaints, complaintTime = 20, time.Minute
)

// companions are the programs `notify` of agents that are programs: one for each type of which resources are watched.
// It is told on standard input what to watch, and prints the name of a resource that may have changed.
type companions struct {
	h *host.Host

	mu  sync.Mutex
	all map[companionID]*companion
	of  map[host.Key]*companion
}

// companionLists has those of each host.
var companionLists = host.State[*companions]{
	New:    func(h *host.Host) *companions { return newCompanions(h) },
	Forget: (*companions).forget,
}

type companionID struct{ typ, program string }

type companion struct {
	companionID
	all *companions
	env []string
	// news: watched is not what it was.
	news chan struct{}

	// The mutex of companions guards the rest.
	watched map[string]*companionWatch // by the name of the resource, which is unique in the cluster
	end     context.CancelFunc         // of the program that runs
	strange bool                       // it has named something that it was not told of
}

type companionWatch struct {
	host.Key
	attributes string
	// quiet until the pause after a notice is over; again: it was named meanwhile.
	quiet, again bool
}

func newCompanions(h *host.Host) *companions {
	return &companions{h: h, all: map[companionID]*companion{}, of: map[host.Key]*companion{}}
}

// accompany has the companion of the agent, if there is one, watch the resource from now on when that is wanted, and
// says whether it does. Called before a monitor looks, so that no change falls between the two.
func (a adapter) accompany(program string, attributes, env []string) bool {
	if !a.call.Watch || host.Missing(program) {
		companionLists.Of(a.Host).forget(a.Key())
		return false
	}
	env = append(env, "HOLDFAST_TYPE="+a.call.Type, "HOLDFAST_ENTRY_POINT=notify", "HOLDFAST_GROUP=",
		"HOLDFAST_RESOURCE=")
	return companionLists.Of(a.Host).watch(a.Key(), companionID{typ: a.call.Type, program: program}, attributes, env)
}

func (c *companions) watch(k host.Key, id companionID, attributes, env []string) bool {
	var line strings.Builder
	for _, a := range attributes {
		line.WriteString(" " + shellWord(a))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if before := c.of[k]; before != nil && before.companionID != id {
		c.drop(k)
	}
	n := c.all[id]
	if n == nil {
		n = &companion{companionID: id, all: c, env: env, news: make(chan struct{}, 1),
			watched: map[string]*companionWatch{}, end: func() {}}
		if !c.h.Go(n.keep) {
			return false
		}
		c.all[id] = n
	}
	c.of[k] = n
	if w := n.watched[k.Resource]; w == nil || w.Key != k {
		n.watched[k.Resource] = &companionWatch{Key: k, attributes: line.String()}
	} else if w.attributes != line.String() {
		w.attributes = line.String()
	} else {
		return true
	}
	n.changed()
	return true
}

func (c *companions) forget(k host.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(k)
}

func (c *companions) drop(k host.Key) {
	n := c.of[k]
	if n == nil {
		return
	}
	delete(c.of, k)
	if w := n.watched[k.Resource]; w == nil || w.Key != k {
		return // it is in another group now
	}
	delete(n.watched, k.Resource)
	if len(n.watched) == 0 {
		n.end()
		return
	}
	n.changed()
}

func (n *companion) changed() {
	select {
	case n.news <- struct{}{}:
	default:
	}
}

// keep has the program run as long as there is something to watch.
func (n *companion) keep() {
	h := n.all.h
	pauses := backoff.Doubling(restartPause, maxRestartPause)
	for ctx := n.begin(); ctx != nil; ctx = n.begin() {
		began := time.Now()
		how := n.run(ctx)
		if ctx.Err() != nil {
			continue
		}
		if time.Since(began) > maxRestartPause {
			pauses.Reset()
		}
		pause := pauses.Next()
		h.Log.Warn("a notify program has ended; until it runs again, changes are found by polling only", "type", n.typ,
			"program", n.program, "reason", how, "again_in", pause)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// begin returns what ends the next run; nil: there is nothing to watch any more, and the companion is forgotten.
func (n *companion) begin() context.Context {
	n.all.mu.Lock()
	defer n.all.mu.Unlock()
	n.end()
	if len(n.watched) == 0 || n.all.h.Context().Err() != nil {
		delete(n.all.all, n.companionID)
		return nil
	}
	n.strange = false
	ctx, cancel := context.WithCancel(n.all.h.Context())
	n.end = cancel
	return ctx
}

// withPipes gives a program pipes of this process as standard input, output and error. It opens them anew: the gate of
// startInside needs its own input, and the other ends must not block the program's.
const withPipes = `exec <"$1" >"$2" 2>"$3" && shift 3 && exec "$@"`

// run runs the program until it ends or ctx does, and says how it ended. Nothing of it is left then.
func (n *companion) run(ctx context.Context) string {
	h := n.all.h
	var ours, its [3]*os.File
	argv := []string{"/bin/sh", "-c", withPipes, "holdfast"}
	for i := range ours {
		r, w, err := os.Pipe()
		if err != nil {
			return err.Error()
		}
		defer r.Close()
		defer w.Close()
		if ours[i], its[i] = r, w; i == 0 {
			ours[i], its[i] = w, r
		}
		conn, err := its[i].SyscallConn()
		if err == nil {
			err = conn.Control(func(fd uintptr) { argv = append(argv, fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd)) })
		}
		if err != nil {
			return err.Error()
		}
	}
	talk, hush := context.WithCancel(ctx)
	defer hush()
	var talking sync.WaitGroup
	talking.Go(func() { n.tell(talk, ours[0]) })
	talking.Go(func() { eachLine(ours[1], n.hear) })
	talking.Go(func() { eachLine(ours[2], n.complaints()) })

	at := h.ProgramPlace("notify-" + n.typ)
	o, err := at.RunToEnd(ctx, host.Launch{Argv: append(argv, n.program), Dir: filepath.Dir(n.program), Env: n.env})
	at.ForgetCall()
	hush()
	ours[0].Close()
	for i, f := range ours[1:] {
		its[i+1].Close()
		_ = f.SetReadDeadline(time.Now().Add(host.OutputDelay)) // what it printed last is there already
	}
	talking.Wait()
	if err != nil {
		return err.Error()
	}
	return host.Said(o.How, o)
}

// tell writes what is to be watched, and then every change of that.
func (n *companion) tell(ctx context.Context, to io.Writer) {
	told := map[string]string{}
	for {
		if _, err := to.Write(n.update(told)); err != nil {
			return
		}
		select {
		case <-n.news:
		case <-ctx.Done():
			return
		}
	}
}

// update returns the lines that lead from what was told to what is watched, and remembers them as told.
func (n *companion) update(told map[string]string) []byte {
	n.all.mu.Lock()
	defer n.all.mu.Unlock()
	if len(n.watched) == 0 {
		return nil // it is being ended
	}
	var out bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(told)) {
		if n.watched[name] == nil {
			fmt.Fprintf(&out, "- %s\n", name)
			delete(told, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(n.watched)) {
		attributes := n.watched[name].attributes
		if before, known := told[name]; !known || before != attributes {
			fmt.Fprintf(&out, "+ %s%s\n", name, attributes)
			told[name] = attributes
		}
	}
	return out.Bytes()
}

// hear takes a line that the program has printed.
func (n *companion) hear(line string) {
	n.all.mu.Lock()
	defer n.all.mu.Unlock()
	w := n.watched[line]
	switch {
	case w != nil && w.quiet:
		w.again = true
	case w != nil:
		n.notice(w)
	case line != "" && !n.strange:
		n.strange = true
		n.all.h.Log.Warn("a notify program has printed something other than the name of one of its resources; "+
			"further such lines are not logged", "type", n.typ, "line", line)
	}
}

func (n *companion) notice(w *companionWatch) {
	w.quiet, w.again = true, false
	n.all.h.Notice(w.Key, fmt.Sprintf("notify of type %s has named it", n.typ))
	time.AfterFunc(noticePause, func() {
		n.all.mu.Lock()
		defer n.all.mu.Unlock()
		if w.quiet = false; w.again && n.watched[w.Resource] == w {
			n.notice(w)
		}
	})
}

// complaints takes lines of standard error into the log, as many as it can bear.
func (n *companion) complaints() func(string) {
	var since time.Time
	lines := 0
	return func(line string) {
		if time.Since(since) > complaintTime {
			since, lines = time.Now(), 0
		}
		switch lines++; {
		case lines <= maxComplaints:
			n.all.h.Log.Warn("a notify program says", "type", n.typ, "line", line)
		case lines == maxComplaints+1:
			n.all.h.Log.Warn("a notify program prints too much; the rest is not logged", "type", n.typ, "for",
				complaintTime)
		}
	}
}

// eachLine calls do for every line, or the beginning of one that is too long, until f ends.
func eachLine(f *os.File, do func(string)) {
	r := bufio.NewReaderSize(&paced{f: f}, 16<<10)
	for {
		line, more, err := r.ReadLine()
		if err != nil {
			return
		}
		do(printable.Output(line[:min(len(line), maxLine)]))
		for more && err == nil {
			_, more, err = r.ReadLine()
		}
	}
}

// paced reads with pauses.
type paced struct {
	f    *os.File
	next time.Time
}

func (p *paced) Read(b []byte) (int, error) {
	time.Sleep(time.Until(p.next))
	n, err := p.f.Read(b)
	p.next = time.Now().Add(linePause)
	return n, err
}

// shellWord writes a value so that a shell reads it as one word of one line: line breaks become blanks.
func shellWord(s string) string {
	s = strings.Map(func(r rune) rune {
		if r == '\n' || r == '\r' {
			return ' '
		}
		return r
	}, s)
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
