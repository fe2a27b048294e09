package backup

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// Watch shows each second how far some work is, until stop is called.
func Watch(a admin.Session, work string) (_ *repo.Progress, stop func()) {
	p := &repo.Progress{}
	ctx, cancel := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for retry.Sleep(ctx, time.Second) == nil {
			a.Show(describeProgress(work, p))
		}
	})
	return p, func() {
		cancel()
		watcher.Wait()
		a.End()
	}
}

func describeProgress(work string, p *repo.Progress) string {
	read := p.Read.Load()
	text := fmt.Sprintf("%s: read %s of %s", work, human.Size(read), human.Size(max(read, p.Total.Load())))
	if sent := p.Sent.Load(); sent > 0 {
		text += ", sent " + human.Size(sent)
	}
	return text
}
