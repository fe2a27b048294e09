//go:build machines

package installtest

// Pages are scripts. In a block of the type "console":
//
//	n1,n2# COMMAND           runs on these machines and must succeed; a here-document ends with EOF
//	  # repeat until:        repeats the command until it prints what follows
//	  # leave it running     goes on when it has printed what follows; it must end before the machine's next command
//	Question? [proposal] A   the command asks this and gets the answer A; "word…" pastes an earlier command's output
//	any other line           the command prints this, in this order; "…" stands for any text

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

var (
	block    = regexp.MustCompile("(?s)```console\n(.*?)```")
	prompt   = regexp.MustCompile(`^(n[123](?:,n[123])*)# (.*)`)
	question = regexp.MustCompile(`^(.*\?(?: \[.*\])?) ?(.*)`)
)

type step struct {
	on, command     string
	answers, output []string
}

// steps of one section of a page; without a heading, of its beginning.
func steps(t *testing.T, page, heading string) (all []*step) {
	raw, err := os.ReadFile(filepath.Join(checkout, "docs/tasks", page))
	check(t, err)
	section := string(raw)
	if heading != "" {
		_, section, _ = strings.Cut(section, "\n## "+heading+"\n")
	}
	section, _, _ = strings.Cut(section, "\n## ")
	for _, b := range block.FindAllStringSubmatch(section, -1) {
		var last *step
		for _, line := range strings.Split(strings.TrimSpace(b[1]), "\n") {
			switch p, q := prompt.FindStringSubmatch(line), question.FindStringSubmatch(line); {
			case p != nil:
				last = &step{on: p[1], command: p[2]}
				all = append(all, last)
			case last == nil:
				t.Fatalf("%s: no command before %q", page, line)
			case strings.Contains(last.command, "<<EOF") && !strings.HasSuffix(last.command, "\nEOF"):
				last.command += "\n" + line
			case q != nil:
				last.output, last.answers = append(last.output, q[1]), append(last.answers, q[2])
			default:
				last.output = append(last.output, line)
			}
		}
	}
	if len(all) == 0 {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return all
}

// shows checks that an output has these lines, in this order.
func shows(out string, want []string) error {
	rest := out
	for _, line := range want {
		pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(line)), "…", ".*")
		at := regexp.MustCompile(`(?m)^\s*` + pattern + `[ \r]*$`).FindStringIndex(rest)
		if at == nil {
			return fmt.Errorf("no line %q in:\n%s", line, out)
		}
		rest = rest[at[1]:]
	}
	return nil
}

// follow sections of a page.
func (s *site) follow(page string, headings ...string) {
	s.t.Helper()
	for _, heading := range headings {
		s.take(steps(s.t, page, heading))
	}
}

// take each step on the machines of its prompt.
func (s *site) take(steps []*step) {
	s.t.Helper()
	versions := strings.NewReplacer("postgresql/15/", "postgresql/"+s.postgres+"/", "@15-", "@"+s.postgres+"-")
	for _, step := range steps {
		step.command = versions.Replace(step.command)
		for _, m := range s.machines() {
			if strings.Contains(step.on, m.name) {
				m.do(step)
			}
		}
	}
}

func (m *machine) do(s *step) {
	m.t.Helper()
	if m.busy != nil {
		check(m.t, m.busy.wait())
		m.busy = nil
	}
	first, _, _ := strings.Cut(s.command, "\n")
	m.step(m.name + "# " + first)
	switch {
	case strings.HasPrefix(first, "poweroff"), first == "reboot": // it stays off until the test switches it on
		_, _ = m.try(s.command) // the shell goes down with the machine
		m.awaitOff()
		return
	case strings.HasSuffix(first, "# repeat until:"):
		m.await(s.command, s.output...)
		return
	}
	term := m.open(s.command, m.typed(s.answers))
	if strings.HasSuffix(first, "# leave it running") {
		m.busy = term
		m.eventually(func() error { return shows(term.String(), s.output) })
	} else {
		check(m.t, term.wait())
		check(m.t, shows(term.String(), s.output))
	}
	m.clipboard = append(m.clipboard, strings.Fields(term.String())...)
}

func (s *site) typed(answers []string) (input string) {
	for _, answer := range answers {
		if prefix, paste := strings.CutSuffix(answer, "…"); paste {
			i := slices.IndexFunc(s.clipboard, func(word string) bool { return strings.HasPrefix(word, prefix) })
			if i < 0 {
				s.t.Fatalf("no command has printed %s", answer)
			}
			answer = s.clipboard[i]
			s.clipboard = slices.Delete(s.clipboard, i, i+1)
		}
		input += answer + "\n"
	}
	return input
}

// A terminal has what a command has printed so far.
type terminal struct {
	mu   sync.Mutex
	text strings.Builder
	wait func() error
}

func (m *machine) open(script, input string) *terminal {
	ctx, cancel := context.WithCancel(m.t.Context())
	cmd, term := m.shell(ctx, script), &terminal{}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), term, term
	term.wait = func() error {
		defer time.AfterFunc(m.patience, cancel).Stop()
		if err := cmd.Wait(); err != nil {
			return fmt.Errorf("%s# %s: %w\n%s", m.name, script, err, term)
		}
		return nil
	}
	check(m.t, cmd.Start())
	return term
}

func (t *terminal) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(p)
}

func (t *terminal) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}
