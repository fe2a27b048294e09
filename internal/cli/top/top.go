// Package top is the screen of holdfast top. It decides what is seen at a given size, and what each key does. Its
// caller looks at the cluster and runs commands; a [Model] only turns pictures and keys into lines and commands.
//
//	T1  no line is wider than the screen, and no control character of a message reaches the terminal
//	T2  a command that changes something runs only after its whole line was shown and confirmed
//	T3  that command is fixed when its key is pressed: news that reorders the rows does not change its target
//	T4  a picture that could not be renewed says so
package top

import (
	"cmp"
	"slices"
	"strings"
)

// A Level says how much attention something needs.
type Level int

// The levels, in rising order.
const (
	Well Level = iota
	Warning
	Failed
)

// A Picture is the cluster at one moment.
type Picture struct {
	Title, Verdict string
	Level          Level
	Panes          []Pane
}

// A Pane is a table of one kind of object.
type Pane struct {
	Name string
	Head []string
	Rows []Row
	// Empty says why there are no rows.
	Empty string
	// Ordered: the overview shows its first rows, not its worst.
	Ordered bool
	// Quiet: the overview shows only its rows in trouble.
	Quiet bool
}

// A Row is one object.
type Row struct {
	// ID stays the same from picture to picture, so that the cursor stays on the object.
	ID    string
	Cells []string
	Level Level
	// Explain is the command that Enter runs. It changes nothing.
	Explain []string
	Actions []Action
}

// An Action is a command that changes something.
type Action struct {
	Key   string
	Label string
	// Command is a command line of holdfast. With Choices, the chosen words are appended.
	Command []string
	Choices []Choice
	// Warning is for an action that can destroy data. The user confirms it by typing Word instead of y.
	Warning, Word string
}

// A Choice completes a command.
type Choice struct {
	Label string
	Words []string
}

// A Command is what the caller must run, and report with [Model.Done].
type Command struct {
	Words []string
	// Changes: it is an action, and not a look.
	Changes bool
}

func (c Command) String() string { return "holdfast " + strings.Join(c.Words, " ") }

// A Model is what the screen shows.
type Model struct {
	picture Picture
	stale   string
	// tab 0 is the overview, and the others count the panes.
	tab    int
	cursor place
	// index is where the cursor was, for when its row goes.
	index, scroll int
	width, height int

	question *question
	page     *page
	// status is the last news of a command.
	status string
	failed bool
	// results has what the actions have printed, the newest first.
	results string
}

// A place is a row of a pane.
type place struct {
	pane int
	id   string
}

// A question is an action that waits for a choice or a confirmation.
type question struct {
	Action
	choice int
	typed  string
}

// A page is a text over the tables.
type page struct {
	title, text string
	scroll      int
}

// Resize tells the model the size of the screen.
func (m *Model) Resize(width, height int) { m.width, m.height = width, height }

// Show replaces the picture.
func (m *Model) Show(p Picture) { m.picture, m.stale = p, "" }

// Lost keeps the last picture, and says why it is old (T4).
func (m *Model) Lost(why string) { m.stale = why }

// Progress is news of an action that runs.
func (m *Model) Progress(text string) { m.status, m.failed = text, false }

// Done reports the end of a command.
func (m *Model) Done(c Command, output string, failed bool) {
	output = strings.TrimSpace(output)
	if !c.Changes {
		if m.page != nil && m.page.title == c.String() {
			m.page.text = output
		}
		return
	}
	m.results = "$ " + c.String() + "\n" + output + "\n\n" + m.results
	m.status, _, _ = strings.Cut(output, "\n")
	if m.failed = failed; failed && m.question == nil && m.page == nil {
		m.page = &page{title: c.String(), text: output}
	}
}

// Key handles a key: a character, or a name such as Up, PgDn, Enter, Esc, Tab or Backspace.
func (m *Model) Key(key string) (run *Command, quit bool) {
	switch {
	case m.question != nil:
		return m.answer(key), false
	case m.page != nil:
		if by, moves := m.movement(key); moves {
			m.page.scroll += by
		} else if key == "q" || key == "Esc" || key == "Enter" {
			m.page = nil
		}
		return nil, false
	}
	places, row := m.follow()
	tabs := len(m.picture.Panes) + 1
	if by, moves := m.movement(key); moves && len(places) > 0 {
		m.cursor = places[min(max(m.index+by, 0), len(places)-1)]
	}
	switch {
	case key == "q":
		return nil, true
	case key == "?":
		m.page = &page{title: "Keys", text: help}
	case key == "r":
		m.page = &page{title: "Results", text: cmp.Or(m.results, "No action has ended yet.")}
	case key == "Tab" || key == "Right":
		m.turnTo((m.tab + 1) % tabs)
	case key == "Backtab" || key == "Left":
		m.turnTo((m.tab + tabs - 1) % tabs)
	case key == "Esc":
		m.turnTo(0)
	case len(key) == 1 && key[0] >= '1' && int(key[0]-'1') < tabs:
		m.turnTo(int(key[0] - '1'))
	case key == "Enter" && row.Explain != nil:
		run = &Command{Words: row.Explain}
		m.page = &page{title: run.String(), text: "…"}
	}
	if i := slices.IndexFunc(row.Actions, func(a Action) bool { return a.Key == key }); i >= 0 {
		m.question = &question{Action: row.Actions[i]}
	}
	return run, false
}

func (m *Model) turnTo(tab int) { m.tab, m.index, m.scroll = tab, 0, 0 }

func (m *Model) movement(key string) (by int, moves bool) {
	const far = 1 << 20
	by, moves = map[string]int{"Up": -1, "k": -1, "Down": 1, "j": 1, "PgUp": -m.room(), "PgDn": m.room(),
		"Home": -far, "End": far}[key]
	return by, moves
}

// answer is a key while a question is open (T2).
func (m *Model) answer(key string) *Command {
	q := m.question
	by, moves := m.movement(key)
	switch {
	case key == "Esc":
		m.question = nil
	case len(q.Choices) > 0 && moves:
		q.choice = min(max(q.choice+by, 0), len(q.Choices)-1)
	case len(q.Choices) > 0 && key == "Enter":
		q.Command, q.Choices = slices.Concat(q.Command, q.Choices[q.choice].Words), nil
	case len(q.Choices) > 0:
	case q.Word == "" && key == "y", q.Word != "" && key == "Enter" && q.typed == q.Word:
		c := &Command{Words: q.Command, Changes: true}
		m.question = nil
		m.Progress("running: " + c.String())
		return c
	case q.Word == "":
		m.question = nil
	case key == "Backspace":
		q.typed = q.typed[:max(len(q.typed)-1, 0)]
	case len(key) == 1 && len(q.typed) < len(q.Word)+8:
		q.typed += key
	}
	return nil
}

// follow finds the cursor among the rows of the tab. If its row has gone, the cursor goes to the one in its place.
func (m *Model) follow() (places []place, row Row) {
	var rows []Row
	for _, s := range m.sections() {
		for _, r := range s.rows {
			places, rows = append(places, place{s.pane, r.ID}), append(rows, r)
		}
	}
	if len(places) == 0 {
		return nil, Row{}
	}
	if i := slices.Index(places, m.cursor); i >= 0 {
		m.index = i
	}
	m.index = min(m.index, len(places)-1)
	m.cursor = places[m.index]
	return places, rows[m.index]
}

const help = `1 to 8, Tab, Left, Right   choose a table; 1 and Esc show the overview
Up, Down, j, k             choose a row; also PgUp, PgDn, Home and End
Enter                      explain the row
r                          show what the actions have printed
q, Ctrl-C                  leave; operations that have begun continue

The last line lists the actions for the chosen row. Each shows its holdfast
command and asks before it runs. For those that can destroy data, you type the
node's name.

The overview puts rows in trouble first. It marks failures with ! and warnings
with ?.`
