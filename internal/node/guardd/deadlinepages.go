//go:build linux

package guardd

import (
	"cmp"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
)

// deadlinePages share the deadlines of tickets with iod, which enforces them while guard hangs or has yet to wake.
// No file is ever removed: iod keeps it mapped.
type deadlinePages struct {
	dir string
	// byGroup has nil for a file that is not mapped yet.
	byGroup map[string]*leasePage
}

// newDeadlinePages takes over the files of earlier guards.
func newDeadlinePages(runDir string) *deadlinePages {
	p := &deadlinePages{dir: filepath.Join(runDir, guardclient.DeadlinesName), byGroup: map[string]*leasePage{}}
	files, _ := os.ReadDir(p.dir) // most nodes have none
	for _, f := range files {
		p.byGroup[f.Name()] = nil
	}
	return p
}

// publish guard's table. A group that it lacks, that is pinned, or that this node has never renewed, gets no deadline.
func (p *deadlinePages) publish(table []*guardpb.Deadline) (err error) {
	deadlines := map[string]time.Duration{}
	for group := range p.byGroup {
		deadlines[group] = 0
	}
	for _, d := range table {
		deadlines[d.GetGroup()] = d.GetUntil().AsDuration()
	}
	for group, until := range deadlines {
		err = cmp.Or(err, p.set(group, until))
	}
	return err
}

func (p *deadlinePages) set(group string, until time.Duration) error {
	if p.byGroup[group] == nil {
		if err := os.MkdirAll(p.dir, 0o700); err != nil {
			return err
		}
		page, err := openPage(filepath.Join(p.dir, group), true)
		if err != nil {
			return err
		}
		p.byGroup[group] = page
	}
	p.byGroup[group].set(until, false)
	return nil
}

func (p *deadlinePages) close() {
	for _, page := range p.byGroup {
		if page != nil {
			page.close()
		}
	}
}
