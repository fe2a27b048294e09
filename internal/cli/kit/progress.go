package kit

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

const (
	// PollEvery is the pause between two questions about work that goes on.
	PollEvery = 200 * time.Millisecond
	// calmEvery is the least time between two lines of ShowCalmly in a file.
	calmEvery = 5 * time.Second
)

// Wait calls ask until that is done or fails. ask may show what it still waits for.
func (a *App) Wait(ctx context.Context, ask func(p *Progress) (done bool, err error)) error {
	p := &Progress{A: a}
	defer p.End()
	for {
		if done, err := ask(p); done || err != nil {
			return err
		}
		if retry.Sleep(ctx, PollEvery) != nil {
			return ctx.Err()
		}
	}
}

// Progress is one line that changes on a terminal, else a line per change.
type Progress struct {
	A     *App
	last  string
	shown time.Time
	open  bool
}

// Show a text, unless it is empty or shown already.
func (p *Progress) Show(text string) {
	if text == "" || text == p.last {
		return
	}
	p.last = text
	p.shown = time.Now()
	if !p.A.Terminal {
		fmt.Fprintln(p.A.Err, text)
		return
	}
	p.open = true
	fmt.Fprintf(p.A.Err, "\r\x1b[K%s", Clipped(text, 100))
}

// ShowCalmly is Show for a text that changes all the time, and would flood a file.
func (p *Progress) ShowCalmly(text string) {
	if p.A.Terminal || time.Since(p.shown) >= calmEvery {
		p.Show(text)
	}
}

// End clears the line on a terminal.
func (p *Progress) End() {
	if p.open {
		fmt.Fprint(p.A.Err, "\r\x1b[K")
	}
}
