package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
)

// measurePauses has n3 write to the file system and to a plain volume, while the master moves and then dies.
func (b *fsBench) measurePauses(ctx context.Context, out io.Writer) error {
	plain, binary := filepath.Join(b.lab.Dir(), "plain"), b.lab.rec.Binary
	if _, err := b.lab.Output(ctx, "n1", "umount", plain); err != nil {
		return err
	}
	if _, err := b.lab.Output(ctx, "n1", binary, "volume", "detach", plainVolume, "--here"); err != nil {
		return err
	}
	if _, err := b.lab.Output(ctx, "n3", binary, "volume", "attach", plainVolume, "--here"); err != nil {
		return err
	}
	device, err := b.lab.Output(ctx, "n3", "readlink", "-fn", clusterfs.DeviceDir+plainVolume)
	if err != nil {
		return err
	}
	paths := []string{b.through("n3", string(device)), b.through("n3", filepath.Join(b.point(), "pauses"))}
	fmt.Fprintln(out, "\n| event | pause of a volume, s | of the file system, s |\n|---|---|---|")
	for _, event := range []struct {
		name   string
		happen func() error
	}{
		{"the master moves", func() error { return b.holdfast(ctx, "n3", "dg", "master", "data", "--to", "n2") }},
		{"the master dies", func() error { _, err := b.lab.Kill("n2"); return err }},
	} {
		pauses, err := longestWrites(ctx, paths, event.happen)
		if err != nil {
			return fmt.Errorf("%s: %w", event.name, err)
		}
		fmt.Fprintf(out, "| %s | %.2f | %.2f |\n", event.name, pauses[0].Seconds(), pauses[1].Seconds())
	}
	return nil
}

// longestWrites makes synced writes to some files around an event, and returns the longest for each.
func longestWrites(ctx context.Context, paths []string, happen func() error) ([]time.Duration, error) {
	const settle = 5 * time.Second // the server follows the master within two seconds
	writing, stop := context.WithCancel(ctx)
	defer stop()
	longest, errs := make([]time.Duration, len(paths)), make([]error, len(paths))
	var writers sync.WaitGroup
	for i, path := range paths {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_SYNC, 0o644)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		writers.Go(func() {
			for errs[i] == nil && retry.Sleep(writing, 5*time.Millisecond) == nil {
				began := time.Now()
				_, errs[i] = f.WriteAt(make([]byte, smallIO), 0)
				longest[i] = max(longest[i], time.Since(began))
			}
		})
	}
	err := errors.Join(retry.Sleep(ctx, time.Second), happen(), retry.Sleep(ctx, settle))
	stop()
	writers.Wait()
	return longest, errors.Join(append(errs, err)...)
}
