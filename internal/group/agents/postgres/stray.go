package postgres

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A copy has strayed if somebody has run it as a primary while the cluster had it offline. Its log then goes on where
// it left the leader's, perhaps under the same timeline number, and its position says nothing about commits any more.
// So the agent notes how far each standby has followed. One that has strayed bids only that, and receives no log.

const (
	hasStrayed = "it has run as a primary without the cluster, and cannot follow"

	// These files lie in the data directory, and go with it. Backups and rewinds leave out such names.
	followedFile = "pgsql_tmp.holdfast.followed"
	strayedFile  = "pgsql_tmp.holdfast.strayed"
)

// followed is what is known of a standby's data.
type followed struct {
	// It has the cluster's log at least up to here.
	timeline, position uint64
	// state and checkpoint are those of pg_control at that time.
	state      uint32
	checkpoint uint64
}

const followedFormat = "timeline %d position %d state %d checkpoint %d\n"

func (p postgres) readFollowed(name string) (f followed, found bool) {
	root, err := os.OpenRoot(p.Attributes["DataDir"])
	if err != nil {
		return f, false
	}
	defer root.Close()
	text, _ := root.ReadFile(name)
	_, err = fmt.Sscanf(string(text), followedFormat, &f.timeline, &f.position, &f.state, &f.checkpoint)
	return f, err == nil
}

// strayed returns where the copy has left the cluster's log; false: it has not.
func (p postgres) strayed() (followed, bool) { return p.readFollowed(strayedFile) }

// changeNotes runs change on the data directory, and makes the result outlive a power cut.
func (p postgres) changeNotes(change func(*os.Root) error) error {
	root, err := os.OpenRoot(p.Attributes["DataDir"])
	if err != nil {
		return err
	}
	defer root.Close()
	if err := change(root); err != nil {
		return err
	}
	dir, err := root.Open(".")
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

// noteFollowed records that the stopped copy has the cluster's log up to a position, or up to its checkpoint.
func (p postgres) noteFollowed(position uint64) error {
	if _, strayed := p.strayed(); strayed {
		return nil
	}
	head := p.controlHead()
	text := fmt.Sprintf(followedFormat, p.lastSegment().timeline, max(position, head.Checkpoint), head.State,
		head.Checkpoint)
	root, err := os.OpenRoot(p.Attributes["DataDir"])
	if err != nil {
		return err
	}
	defer root.Close()
	return root.WriteFile(followedFile, []byte(text), 0o644)
}

// forgetFollowed: the cluster knows that this copy is a primary, and judges it by its timeline from now on.
func (p postgres) forgetFollowed() error {
	present := slices.DeleteFunc([]string{followedFile, strayedFile}, func(name string) bool {
		return host.Missing(p.inData(name))
	})
	if len(present) == 0 {
		return nil
	}
	return p.changeNotes(func(root *os.Root) error {
		for _, name := range present {
			if err := root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		return nil
	})
}

// acceptAsPrimary forgets how far the copy has followed, unless somebody else has made it a primary.
func (p postgres) acceptAsPrimary() error {
	if p.duties.Last.Bars(p.Host.Node) {
		return nil
	}
	return p.forgetFollowed()
}

// notTheLeader says why a primary is not the one that the cluster has chosen; nil: it is. No copy may be rewound or
// made anew from another one, which may lack any number of commits.
func (p postgres) notTheLeader(ctx context.Context, primary primaryServer) error {
	last := p.duties.Last
	if last.Node == "" {
		return nil
	}
	rows, err := p.askReplication(ctx, primary.endpoint, "SHOW cluster_name")
	if err != nil {
		return err
	}
	otherCopy := len(rows) == 1 && slices.Contains(p.nodes, rows[0][0]) && last.Bars(rows[0][0])
	if last.Gone || otherCopy || primary.timeline < last.Generation {
		return fmt.Errorf("the primary at %s is not the leader that the cluster has chosen", primary.endpoint)
	}
	return nil
}

// onNewestTimeline: no promotion of the cluster has begun a later one, whatever history files the copy has fetched.
func (p postgres) onNewestTimeline(s standing) bool {
	return p.duties.Last.Issued != 0 && s.timeline >= p.duties.Last.Issued
}

// beforeStandby finds out whether the stopped copy has strayed, and returns the options that its start then needs.
func (p postgres) beforeStandby() (options []string, err error) {
	head := p.controlHead()
	was, noted := p.readFollowed(followedFile)
	primary := head.State == pgShutDown || head.State == pgShuttingDown || head.State == pgInProduction
	changed := head.State != was.state || head.Checkpoint != was.checkpoint
	switch {
	case !host.Missing(p.inData("backup_label")): // new data, with the pg_control of the primary that it came from
		return nil, p.forgetFollowed()
	case !noted && primary && p.duties.Last.Ended && p.duties.Last.Node == p.Host.Node:
		// The cluster has left it as a standby, with a note. So somebody has put other data here, and has run that.
		text := fmt.Appendf(nil, followedFormat, p.duties.Last.Generation, 0, 0, 0)
		err = p.changeNotes(func(root *os.Root) error { return root.WriteFile(strayedFile, text, 0o644) })
	case noted && primary && changed:
		err = p.changeNotes(func(root *os.Root) error { return root.Rename(followedFile, strayedFile) })
	default:
		_ = p.noteFollowed(0) // a full disk must not keep a standby from starting
	}
	if _, strayed := p.strayed(); strayed {
		// It would store the leader's log behind its own, and acknowledge commits that it can never replay.
		options = []string{"--primary_conninfo=", "--restore_command="}
	}
	return options, err
}

// afterStop notes how far a standby that the cluster has stopped has come.
func (p postgres) afterStop(ctx context.Context) {
	if p.controlHead().State != pgShutDownInRecovery {
		return
	}
	if control, err := p.controlData(ctx); err == nil { // else the note of its start stands, which claims less
		_ = p.noteFollowed(lsnOrZero(control["Minimum recovery ending location"]))
	}
}
