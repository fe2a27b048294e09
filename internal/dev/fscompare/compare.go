package fscompare

import (
	"errors"
	"fmt"
	"regexp"
	"time"
)

// callsOfASeed is the length of a drawn sequence.
const callsOfASeed = 100

// Comparison runs sequences on both sides, one at a time.
type Comparison struct {
	// Without, unless nil, matches calls that are not drawn. So a known fault does not hide the next one.
	Without *regexp.Regexp
	// Succeeded counts the calls of each operation that have had equal results, and no error.
	Succeeded map[string]int

	xfs, cluster side
	lagLimit     time.Duration
}

// Start starts the programs. XFS must be mounted with XFSOptions.
func Start(onXFS, onCluster Starter) (*Comparison, error) {
	c := &Comparison{Succeeded: map[string]int{}, xfs: side{isReference: true}, lagLimit: longestLag}
	if err := errors.Join(c.xfs.start(onXFS), c.cluster.start(onCluster)); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Close ends the programs.
func (c *Comparison) Close() {
	c.xfs.stop()
	c.cluster.stop()
}

// Broken says why no more sequences can run, or is nil.
func (c *Comparison) Broken() error { return errors.Join(c.xfs.broken, c.cluster.broken) }

// Seed runs the sequence of a seed. It returns nil if all results are equal.
func (c *Comparison) Seed(seed uint64) *Failure {
	g := newGenerator(seed)
	s := c.begin()
	for len(s.calls) < callsOfASeed && s.goesOn() {
		call := g.next()
		if c.Without != nil && c.Without.MatchString(call.String()) {
			continue
		}
		if s.step(call, g.drops) {
			g.learn(call)
		}
	}
	return s.end()
}

// Replay runs a given sequence. It returns nil if all results are equal.
func (c *Comparison) Replay(calls []Call) *Failure {
	s := c.begin()
	for _, call := range calls {
		if s.goesOn() {
			s.step(call, func(answer) bool { return false })
		}
	}
	return s.end()
}

// sequence is one that runs.
type sequence struct {
	*Comparison
	calls   []Call
	results []string
	failure *Failure
	lag     lag
}

func (c *Comparison) begin() *sequence {
	s := &sequence{Comparison: c}
	dir := fmt.Sprint(time.Now().UnixNano())
	for program := range programs {
		s.chore(byRoot(program, "begin", dir))
	}
	return s
}

func (s *sequence) goesOn() bool { return s.failure == nil && s.Broken() == nil }

// end compares all files, as each node sees them.
func (s *sequence) end() *Failure {
	for program := range programs {
		s.chore(byRoot(program, "end"))
	}
	s.chore(byRoot(0, "tree"))
	s.chore(byRoot(programs-1, "tree"))
	s.chore(byRoot(programs-1, "clear"))
	if s.failure != nil {
		s.failure.calls, s.failure.results = s.calls, s.results
	}
	return s.failure
}

// chore makes a call that must succeed.
func (s *sequence) chore(c Call) {
	want := s.xfs.do(c)
	if want.Failed {
		want.Result += ", which is a fault of the test"
	}
	s.judge(c, want, s.cluster.do(c))
}

// step makes a call on XFS, and then on the cluster unless drops says so. It says whether the call has succeeded.
func (s *sequence) step(c Call, drops func(answer) bool) bool {
	if isMissing(c) {
		s.allowRefusal(c)
		return false
	}
	s.catchUp(c)
	want := s.xfs.do(c)
	if want.LeftOut || drops(want) {
		return false
	}
	s.record(c, want)
	s.showOwner(c, want)
	s.judge(c, want, s.cluster.do(c))
	if want.Failed {
		return false
	}
	s.lag.note(c, want)
	s.correctPosition(c, want)
	s.Succeeded[c.Op]++
	return true
}

func (s *sequence) record(c Call, a answer) {
	s.calls = append(s.calls, c)
	s.results = append(s.results, a.Result)
}

// allowRefusal makes a call on XFS only if the cluster has taken it. Linux answers some by itself.
func (s *sequence) allowRefusal(c Call) {
	got := s.cluster.do(c)
	s.record(c, got)
	if !got.Failed {
		s.judge(c, s.xfs.do(c), got)
	}
}

func (s *sequence) judge(c Call, want, got answer) {
	if s.failure == nil && want.Result != got.Result {
		s.failure = &Failure{At: c, want: want.Result, got: got.Result}
	}
}
