package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A clone makes a copy anew from the primary. The old data stays where it is until the new is whole. Then the two
// change places file by file, since DataDir may be a mount point. PG_VERSION leaves first and comes last, so no server
// starts on a mixture.

const (
	cloneAction = "clone"
	// swapMark is a file that exists while the old data and the new change places.
	swapMark = "swapping"
	// workInside is the directory for both in a DataDir that is a mount point. Backups leave out such names.
	workInside = "pgsql_tmp.holdfast"
	// primaryWait is how long a start that must clone waits for a primary.
	primaryWait = time.Minute
)

func (p postgres) reclones() bool { return p.Attributes["Reclone"] == "true" }

func (p postgres) cloneAdvice() string {
	return fmt.Sprintf("; to copy the primary, run: holdfast resource action %s %s --node %s", p.Resource, cloneAction,
		p.Host.Node)
}

// cloneOnRequest is the action. A copy that ran runs again afterwards, also if it failed.
func (p postgres) cloneOnRequest(ctx context.Context, c agent.Call) agent.Result {
	if len(c.Arguments) > 0 {
		return host.Failed(errors.New(cloneAction + " takes no arguments"))
	}
	procs, err := p.Running()
	if err != nil {
		return host.Failed(err)
	}
	ran := len(procs) > 0
	if ran && host.Missing(p.inData(standbySignal)) && p.version() > 0 {
		return host.Failed(errors.New("this copy is the primary: switch its leader group to another node first"))
	}
	primary, err := p.findPrimary(ctx)
	if err != nil {
		return host.Failed(fmt.Errorf("nothing was changed, since %w", err))
	}
	told, err := p.clone(ctx, primary, true)
	if ran && ctx.Err() == nil {
		err = errors.Join(err, p.startAnyhow(ctx))
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{Output: told, Mended: true}
}

// cloneAndStart is the start of a copy that has no data that it could use.
func (p postgres) cloneAndStart(ctx context.Context, why string) error {
	p.progress("%s, and waits for a primary to copy", why)
	waiting, cancel := context.WithTimeout(ctx, primaryWait)
	defer cancel()
	var primary primaryServer
	err := host.Persist(waiting, func(ctx context.Context) (err error) {
		primary, err = p.findPrimary(ctx)
		return err
	})
	if err == nil {
		_, err = p.clone(ctx, primary, false)
	}
	if err != nil {
		return fmt.Errorf("%s, and %w%s", why, err, p.cloneAdvice())
	}
	return p.online(ctx)
}

// content are the names in a directory that belong to a database.
func content(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if e.Name() != "lost+found" && e.Name() != workInside {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// cloneObstacle says why the data must not be replaced. position is the end of its log, if that is known.
func (p postgres) cloneObstacle(primary primaryServer, position uint64, asked bool) error {
	dir := p.Attributes["DataDir"]
	names, err := content(dir)
	if err != nil || len(names) == 0 || !host.Missing(p.aside(swapMark)) {
		return err
	}
	if p.version() == 0 && !slices.Contains(names, "pg_wal") && !slices.Contains(names, "base") {
		return fmt.Errorf("%s has files that are no database, such as %s: empty it, or correct DataDir", dir, names[0])
	}
	tablespaces, _ := os.ReadDir(p.inData("pg_tblspc"))
	if _, err := os.Readlink(p.inData("pg_wal")); err == nil || len(tablespaces) > 0 {
		return fmt.Errorf("%s links to tablespaces or to its log, where old and new data can't lie side by side: "+
			"take the copy offline, and move all those directories away first", dir)
	}
	switch {
	case asked: // the old data stays, unless the primary's supersedes it
	case !p.copyOf(primary):
		return errors.New("its data may be the only copy of another database")
	case p.isAheadOf(primary, position):
		return fmt.Errorf("its data is newer than that of the primary at %s", primary.endpoint)
	}
	return nil
}

// isAheadOf: it was promoted by hand, say. position is the end of its log, if that is known.
func (p postgres) isAheadOf(primary primaryServer, position uint64) bool {
	last := p.lastSegment()
	_, strayed := p.strayed()
	return strayed || last.timeline > primary.timeline ||
		last.timeline == primary.timeline && max(position, last.start) > primary.position
}

// copyOf: its data has the system identifier of the primary.
func (p postgres) copyOf(primary primaryServer) bool {
	return fmt.Sprint(p.controlHead().System) == primary.system
}

// clone replaces the data by a base backup, leaves the server stopped, and says what it has done. asked: by a person.
func (p postgres) clone(ctx context.Context, primary primaryServer, asked bool) (string, error) {
	s, _ := p.standing(ctx)                           // it may not run
	primary, err := p.identify(ctx, primary.endpoint) // after that, or a standby that streams would seem to be ahead
	if err != nil {
		return "", err
	}
	if err := p.cloneObstacle(primary, s.position, asked); err != nil {
		return "", err
	}
	// From here on it acknowledges nothing, so the backup has all that it ever acknowledged.
	if _, err := p.shutDown(ctx); err != nil {
		return "", err
	}
	work, err := p.workDirectory(ctx)
	if err != nil {
		return "", err
	}
	fresh := filepath.Join(work, "new")
	if err := p.baseBackup(ctx, primary, fresh); err != nil {
		return "", err
	}
	kept, superseded := "", p.copyOf(primary) && !p.isAheadOf(primary, s.position) && host.Missing(p.aside(swapMark))
	if superseded {
		if kept, err = p.keepDiverged(ctx, primary, s.position); err != nil {
			return "", err
		}
	}
	old := filepath.Join(work, "old-"+time.Now().UTC().Format("20060102T150405.000"))
	if err := p.swap(ctx, fresh, old); err != nil {
		return "", err
	}
	p.memory().follows()
	told := "it was made anew from " + primary.endpoint + kept
	names, _ := content(old)
	if len(names) == 0 || superseded {
		_ = p.asUser(ctx, "rm", "-rf", old) // what stays is named below
	}
	if left, _ := filepath.Glob(filepath.Join(work, "old-*")); len(left) > 0 {
		told += "; its old data is in " + strings.Join(left, " and ") + " until you remove it"
	}
	if len(names) > 0 {
		p.warn("resource.data-discarded", "%s", told)
	}
	return told, nil
}

// workDirectory makes DataDir ready, and returns a directory of the same mount.
func (p postgres) workDirectory(ctx context.Context) (string, error) {
	dir, user := p.Attributes["DataDir"], p.Attributes["User"]
	if err := errors.Join(host.OwnDirectory(dir, user), host.OwnDirectory(p.aside(), user)); err != nil {
		return "", err
	}
	if err := p.asUser(ctx, "chmod", "go-w,o-rx", dir); err != nil {
		return "", fmt.Errorf("give the directory to its user with chown %s %s: %w", user, dir, err)
	}
	var data, aside unix.Statx_t
	err := errors.Join(unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_MNT_ID, &data),
		unix.Statx(unix.AT_FDCWD, p.aside(), 0, unix.STATX_MNT_ID, &aside))
	if err == nil && data.Mnt_id == aside.Mnt_id && data.Dev_major == aside.Dev_major &&
		data.Dev_minor == aside.Dev_minor {
		return p.aside(), nil
	}
	return p.inData(workInside), p.asUser(ctx, "mkdir", "-p", p.inData(workInside))
}

// baseBackup fills a directory from the primary. It leaves no part of one behind, if it can.
func (p postgres) baseBackup(ctx context.Context, primary primaryServer, dir string) error {
	if err := p.asUser(ctx, "rm", "-rf", dir); err != nil {
		return err
	}
	p.claimSlot(ctx, primary) // it keeps the log from the end of the backup to the start of the standby
	err := p.withProgress(ctx, "it is made anew from "+primary.endpoint, "pg_basebackup", "--pgdata="+dir,
		"--dbname="+p.connectionTo(primary.endpoint), "--checkpoint=fast", "--wal-method=stream", "--no-password")
	if err != nil {
		tidy, cancel := context.WithTimeout(p.Host.Context(), host.KillTime)
		defer cancel()
		_ = p.asUser(tidy, "rm", "-rf", dir)
		return err
	}
	// Whoever starts it, it must not come up as a second primary.
	if err := p.asUser(ctx, "touch", filepath.Join(dir, standbySignal)); err != nil {
		return err
	}
	return p.asUser(ctx, "chmod", "--reference="+dir, p.Attributes["DataDir"])
}

// swap moves the data to old, and the content of fresh in its place.
func (p postgres) swap(ctx context.Context, fresh, old string) error {
	dir := p.Attributes["DataDir"]
	if err := p.mark(ctx, swapMark); err != nil {
		return err
	}
	if err := p.asUser(ctx, "mkdir", "-m", "700", old); err != nil {
		return err
	}
	isVersion := func(name string) bool { return name == "PG_VERSION" }
	isOther := func(name string) bool { return !isVersion(name) }
	for _, step := range []struct {
		from, to string
		skip     func(string) bool
	}{{dir, old, isOther}, {dir, old, isVersion}, {fresh, dir, isVersion}, {fresh, dir, isOther}} {
		names, err := content(step.from)
		if err != nil {
			return err
		}
		args := []string{"-t", step.to}
		for _, name := range slices.DeleteFunc(names, step.skip) {
			args = append(args, filepath.Join(step.from, name))
		}
		if len(args) == 2 {
			continue
		}
		if err := p.asUser(ctx, "mv", args...); err != nil {
			return err
		}
		if err := p.asUser(ctx, "sync", step.from, step.to); err != nil {
			return err
		}
	}
	return errors.Join(p.unmark(ctx, rewindMark), p.unmark(ctx, swapMark), p.asUser(ctx, "rmdir", fresh))
}

var progressLine = regexp.MustCompile(`(?m)^ *\d+/(\d+) kB \((\d+)%\).*\n?`)

// withProgress runs pg_basebackup or pg_rewind, and shows how far it has got.
func (p postgres) withProgress(ctx context.Context, what, name string, args ...string) error {
	const file = "progress"
	root, err := os.OpenRoot(p.aside())
	if err != nil {
		return err
	}
	defer root.Close()
	_ = root.Remove(file)
	p.progress("%s", what)
	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for retry.Sleep(watching, 2*time.Second) == nil {
			said, _ := root.ReadFile(file)
			if all := progressLine.FindAllSubmatch(said[max(0, len(said)-host.TailSize):], -1); len(all) > 0 {
				m := all[len(all)-1]
				p.progress("%s: %s%% of %s", what, m[2], human.Size(int64(attr.Number(string(m[1])))<<10))
			}
		}
	})
	argv := []string{"/bin/sh", "-c", `exec "$@" --progress >"$0" 2>&1`, p.aside(file),
		filepath.Join(filepath.Dir(p.Program), name)}
	o, err := p.Run(ctx, host.Launch{Argv: append(argv, args...), User: p.Attributes["User"],
		Env: []string{"PGDATABASE=postgres", "PGAPPNAME=holdfast"}})
	stop()
	watcher.Wait()
	said, _ := root.ReadFile(file)
	_ = root.Remove(file)
	o.Output += printable.Output(progressLine.ReplaceAll(said, nil))
	if o.Output != "" {
		p.Note(name, o.Output)
	}
	if err == nil && o.Status != 0 {
		return o.Failure(host.Launch{Argv: []string{name}})
	}
	return err
}
