package clitest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// A Transcript records commands and their output, for a golden file.
type Transcript struct {
	Site *Site
	t    *testing.T
	text strings.Builder
}

// Record begins a transcript.
func (s *Site) Record(t *testing.T) *Transcript { return &Transcript{Site: s, t: t} }

// Do runs command lines.
func (r *Transcript) Do(commands ...string) {
	r.t.Helper()
	for _, c := range commands {
		fmt.Fprintf(&r.text, "$ holdfast %s\n%s\n", c, r.Site.Run(r.t, Words(c)...))
	}
}

// Words splits a command line. Words in double quotes are one.
func Words(line string) (out []string) {
	for i, part := range strings.Split(line, `"`) {
		if i%2 == 1 {
			out = append(out, part)
			continue
		}
		out = append(out, strings.Fields(part)...)
	}
	return out
}

// Change alters the state without the API, and notes what has happened.
func (r *Transcript) Change(what string, f func(st *statepb.State)) {
	fmt.Fprintf(&r.text, "# %s\n\n", what)
	r.Site.Change(func(st *statepb.State, _ *api.Local) { f(st) })
}

// Golden compares the transcript with testdata/NAME.golden.
func (r *Transcript) Golden(name string) {
	r.t.Helper()
	Golden(r.t, name, r.text.String())
}

// String returns what is recorded so far.
func (r *Transcript) String() string { return r.text.String() }
