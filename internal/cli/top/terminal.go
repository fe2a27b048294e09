package top

import (
	"context"
	"sync"
	"time"

	"github.com/gdamore/tcell/v2"
	"github.com/rivo/uniseg"
)

// A Cluster is what the screen is about. Its functions are called beside each other, and end with their context.
type Cluster struct {
	Look func(context.Context) (Picture, error)
	// Run runs a command. It calls progress for each step.
	Run func(ctx context.Context, c Command, progress func(string)) (output string, failed bool)
}

// Watch shows the cluster on an initialised screen until the user leaves. Nothing waits for the cluster, so the keys
// work when it hangs.
func Watch(ctx context.Context, s tcell.Screen, c Cluster, every time.Duration) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	m, news, keys := &Model{}, make(chan func()), make(chan tcell.Event)
	tell := func(change func()) {
		select {
		case news <- change:
		case <-ctx.Done():
		}
	}
	running.Go(func() { s.ChannelEvents(keys, ctx.Done()) })
	running.Go(func() { look(ctx, c, every, m, tell) })
	for {
		m.Resize(s.Size())
		paint(s, m.Lines())
		select {
		case <-ctx.Done():
			return
		case change := <-news:
			change()
		case event := <-keys:
			switch e := event.(type) {
			case nil, *tcell.EventError: // the terminal has gone
				return
			case *tcell.EventResize:
				s.Sync()
			case *tcell.EventKey:
				command, quit := m.Key(keyName(e))
				if quit || e.Key() == tcell.KeyCtrlC {
					return
				}
				if e.Key() == tcell.KeyCtrlL {
					s.Sync()
				}
				if command != nil {
					running.Go(func() {
						output, failed := c.Run(ctx, *command, func(text string) { tell(func() { m.Progress(text) }) })
						tell(func() { m.Done(*command, output, failed) })
					})
				}
			}
		}
	}
}

func look(ctx context.Context, c Cluster, every time.Duration, m *Model, tell func(func())) {
	for seen := time.Now(); ctx.Err() == nil; {
		if p, err := c.Look(ctx); err != nil {
			why := "OLD: no answer since " + seen.Format(time.TimeOnly) + ": " + err.Error()
			tell(func() { m.Lost(why) })
		} else {
			seen = time.Now()
			tell(func() { m.Show(p) })
		}
		select {
		case <-ctx.Done():
		case <-time.After(every):
		}
	}
}

func keyName(e *tcell.EventKey) string {
	switch e.Key() {
	case tcell.KeyRune:
		return string(e.Rune())
	case tcell.KeyBackspace2:
		return "Backspace"
	}
	return tcell.KeyNames[e.Key()]
}

func paint(s tcell.Screen, lines []Line) {
	width, _ := s.Size()
	s.Clear()
	for y, line := range lines {
		style := tcell.StyleDefault.Bold(line.Heading).Reverse(line.Chosen).Foreground(
			map[Level]tcell.Color{Warning: tcell.ColorOlive, Failed: tcell.ColorMaroon}[line.Level])
		s.PutStrStyled(0, y, line.Text, style)
		for x := uniseg.StringWidth(line.Text); line.Chosen && x < width; x++ {
			s.PutStrStyled(x, y, " ", style)
		}
	}
	s.Show()
}
