package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
)

// Each transfer is a row, and moves one unit from one account to the other.
const (
	bankSchema = `PRAGMA synchronous = EXTRA;
CREATE TABLE accounts (side INTEGER PRIMARY KEY, balance); INSERT INTO accounts VALUES (1, 0), (-1, 0);
CREATE TABLE transfers (id INTEGER PRIMARY KEY, receipt);`
	bankTransfer = `BEGIN; INSERT INTO transfers (receipt) VALUES (randomblob(1000));
UPDATE accounts SET balance = balance + side; COMMIT; SELECT last_insert_rowid();`
	bankAudit = `PRAGMA integrity_check; SELECT count(*), max(id) FROM transfers;
SELECT max(balance), sum(balance) FROM accounts;`
)

// A bank is an SQLite database that commits transfers until it is closed.
type bank struct {
	// commits that were acknowledged, and the nanoseconds that the slowest one took.
	commits, slowest atomic.Int64
	closing          atomic.Bool
	// done is closed once err is set.
	done chan struct{}
	err  error
}

func bankShell(ctx context.Context, dir string, sql ...string) *exec.Cmd {
	args := []string{"-batch", "-bail", "-init", "/dev/null", filepath.Join(dir, "bank.db")}
	return exec.CommandContext(ctx, "sqlite3", append(args, sql...)...)
}

func openBank(ctx context.Context, dir string) (*bank, error) {
	cmd, complaints := bankShell(ctx, dir), &strings.Builder{}
	cmd.Stderr = complaints
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	b := &bank{done: make(chan struct{})}
	go func() {
		defer close(b.done)
		if err := errors.Join(b.commit(in, out), in.Close(), cmd.Wait()); err != nil && ctx.Err() == nil {
			b.err = fmt.Errorf("the database has failed: %w: %s", err, complaints)
		}
	}()
	return b, nil
}

func (b *bank) commit(in io.Writer, out io.Reader) error {
	const pace = 10 * time.Millisecond // keeps the database small however long it runs
	for sql := bankSchema + bankTransfer; !b.closing.Load(); sql = bankTransfer {
		began, id := time.Now(), int64(0)
		if _, err := fmt.Fprintln(in, sql); err != nil {
			return err
		}
		if _, err := fmt.Fscanln(out, &id); err != nil {
			return err
		}
		b.slowest.Store(max(b.slowest.Load(), int64(time.Since(began))))
		b.commits.Store(id)
		time.Sleep(pace)
	}
	return nil
}

// work waits for some more commits.
func (b *bank) work() error {
	limit := time.After(2 * time.Minute)
	for want := b.commits.Load() + 20; b.commits.Load() < want; {
		select {
		case <-b.done:
			return errors.New("the database has stopped")
		case <-limit:
			return errors.New("the database commits nothing any more: requests hang")
		case <-time.After(5 * time.Millisecond):
		}
	}
	return nil
}

func (b *bank) close() error {
	b.closing.Store(true)
	select {
	case <-b.done:
		return b.err
	case <-time.After(time.Minute):
		return errors.New("the database does not stop: requests hang")
	}
}

// auditBank opens a database, which recovers it, checks it, and returns how many transfers it has.
func auditBank(ctx context.Context, dir string) (int64, error) {
	out, err := bankShell(ctx, dir, bankAudit).CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("%w: %s", err, out)
	}
	var n, last, moved int64
	if _, err := fmt.Sscanf(string(out), "ok\n%d|%d\n%d|0", &n, &last, &moved); err != nil || last != n || moved != n {
		return 0, fmt.Errorf("it contradicts itself: %q", out)
	}
	return n, nil
}
