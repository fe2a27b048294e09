package top

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/rivo/uniseg"
	"pgregory.net/rapid"

	_ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
)

func groups(names ...string) Pane {
	p := Pane{Name: "Groups", Head: []string{"GROUP", "NOTE"}}
	for _, name := range names {
		p.Rows = append(p.Rows, Row{ID: name, Cells: []string{name, ""}, Explain: []string{"explain", name},
			Actions: []Action{
				{Key: "x", Label: "offline", Command: []string{"offline", name}},
				{Key: "s", Label: "switch", Command: []string{"switch", name},
					Choices: []Choice{{Label: "any"}, {Label: "n2", Words: []string{"--to", "n2"}}}},
				{Key: "A", Label: "autoenable", Command: []string{"autoenable", name}, Word: "n2", Warning: "Careful."},
			}})
	}
	return p
}

func model(panes ...Pane) *Model {
	m := &Model{}
	m.Resize(80, 24)
	m.Show(Picture{Panes: panes})
	return m
}

// press returns the commands that the keys have run.
func press(m *Model, keys string) (ran []string) {
	for key := range strings.FieldsSeq(keys) {
		if c, _ := m.Key(key); c != nil {
			ran = append(ran, strings.Join(c.Words, " "))
		}
	}
	return ran
}

func screen(m *Model) (text string) {
	for _, line := range m.Lines() {
		text += line.Text + "\n"
	}
	return text
}

// T2
func TestActionsNeedTheirConfirmation(t *testing.T) {
	for keys, want := range map[string]string{
		"x y": "offline a", "Down x y": "offline b", "x Enter y": "", "x x y": "", "x Esc y": "", "y": "",
		"s y": "", "s Enter y": "switch a", "End s Down Down Enter y": "switch b --to n2", "s Enter Enter y": "",
		"A y Enter": "", "A Enter": "", "A n 1 Enter": "", "A n 1 Backspace 2 Enter": "autoenable a",
		"A n 2 Esc Enter": "explain a", "Enter x y": "explain a", "? x y": "",
	} {
		if got := strings.Join(press(model(groups("a", "b")), keys), "; "); got != want {
			t.Errorf("%s runs %q, want %q", keys, got, want)
		}
	}
}

// T3
func TestNewsKeepsTheTarget(t *testing.T) {
	m := model(groups("a", "b"))
	press(m, "Down")
	m.Show(Picture{Panes: []Pane{groups("new", "newer", "a", "b")}})
	press(m, "x")
	m.Show(Picture{Panes: []Pane{groups("a")}})
	if shown, ran := screen(m), press(m, "y"); !strings.Contains(shown, "holdfast offline b\n") ||
		!slices.Equal(ran, []string{"offline b"}) {
		t.Errorf("%s\nruns %q", shown, ran)
	}
}

// T4
func TestAnOldPictureSaysSo(t *testing.T) {
	m := model(groups("a"))
	m.Lost("no answer")
	if got := screen(m); !strings.Contains(got, "no answer") || !strings.Contains(got, "> a") {
		t.Error(got)
	}
	if m.Show(Picture{}); strings.Contains(screen(m), "no answer") {
		t.Error(screen(m))
	}
}

func TestTroubleShowsInALargeCluster(t *testing.T) {
	var names []string
	for i := range 200 {
		names = append(names, fmt.Sprint("g", i))
	}
	many, events := groups(names...), groups(names...)
	events.Ordered = true
	for i := 190; i < 200; i++ {
		many.Rows[i].Level, events.Rows[i-190].Level = Failed, Failed
	}
	m := model(groups(names...), many, events)
	for i, got := 190, screen(m); i < 200; i++ {
		if !strings.Contains(got, fmt.Sprint("!g", i)) {
			t.Fatalf("g%d is missing:\n%s", i, got)
		}
	}
	press(m, "2 End PgUp")
	if got := screen(m); !strings.Contains(got, "> g180") || !strings.Contains(got, "164-181 of 200") {
		t.Error(got)
	}
}

// T1
func TestEverythingFits(t *testing.T) {
	text := rapid.StringOfN(rapid.RuneFrom([]rune("ab 世\x1b\n\u009b\u0301")), 0, 120, -1)
	keys := rapid.SampledFrom(strings.Fields("Up Down PgUp PgDn Home End Tab Backtab Enter Esc 1 2 3 9 ? r x s A y n"))
	rapid.Check(t, func(t *rapid.T) {
		m := model()
		t.Repeat(map[string]func(*rapid.T){
			"resize": func(t *rapid.T) {
				m.Resize(rapid.IntRange(0, 100).Draw(t, "width"), rapid.IntRange(0, 30).Draw(t, "height"))
			},
			"news": func(t *rapid.T) {
				p := Picture{Title: text.Draw(t, "title")}
				for range rapid.IntRange(0, 3).Draw(t, "panes") {
					p.Panes = append(p.Panes, groups(rapid.SliceOfN(text, 0, 30).Draw(t, "rows")...))
				}
				m.Show(p)
			},
			"key": func(t *rapid.T) {
				if c, _ := m.Key(keys.Draw(t, "key")); c != nil {
					m.Done(*c, text.Draw(t, "output"), rapid.Bool().Draw(t, "failed"))
				}
			},
			"": func(t *rapid.T) {
				lines := m.Lines()
				for _, line := range lines {
					if len(lines) > m.height || uniseg.StringWidth(line.Text) > m.width ||
						strings.ContainsFunc(line.Text, unicode.IsControl) {
						t.Fatalf("%q in %d lines on %d by %d", line.Text, len(lines), m.width, m.height)
					}
				}
			},
		})
	})
}
