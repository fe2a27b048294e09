//go:build linux

package attach

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/kernel"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
)

// Earlier releases keep no journal of a FUSE device's requests. On a kernel that does not repeat them, the iod of such
// a release must have answered all of them when it ends. Who replaces it sees to that: fuse/gate.go says how.

// mayLackResend says whether the kernel is older than 6.9. To try it out would repeat requests that are in service.
var mayLackResend = func() bool { return kernel.IsBefore(6, 9) }

// TooNewForRollback returns the links of the devices that an iod of an earlier release could not take over: those
// with a journal, and those of ublk.
func TooNewForRollback(ctx context.Context, runDir string) (links []string, _ error) {
	items, err := handedOver(ctx, runDir)
	for _, i := range items {
		if d := Attached(i); d != nil && (len(i.Files) > journalFile || d.Driver == keeperpb.Driver_DRIVER_UBLK) {
			links = append(links, d.Link)
		}
		_ = i.Close()
	}
	return links, err
}

// Drained are the devices whose requests are held back.
type Drained struct {
	// Volumes are their identities.
	Volumes [][]byte
	// fileSystems are their numbers.
	fileSystems []uint64
}

// Release the requests to the iod that still runs.
func (d Drained) Release() (err error) {
	for _, number := range d.fileSystems {
		err = errors.Join(err, fuse.Release(number))
	}
	return err
}

// DrainPredecessor returns when the iod that still runs has read its last request from each device that needs this.
// Further requests wait for [Manager.Resume], [Manager.Abandon] or [Drained.Release], also after an error.
func DrainPredecessor(ctx context.Context, runDir string) (held Drained, _ error) {
	if !mayLackResend() {
		return held, nil
	}
	self, err := os.Executable()
	if err != nil {
		return held, err
	}
	items, err := handedOver(ctx, runDir)
	if err != nil {
		return held, err
	}
	cmd, errOut := (&Manager{o: Options{Helper: []string{self, HelperCommand}}}).helper("drain")
	var faults []error
	for _, i := range items {
		defer i.Close()
		if Attached(i).GetDriver() != keeperpb.Driver_DRIVER_FUSE || len(i.Files) != rootFile+1 {
			continue
		}
		root, err := held.add(i)
		if err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", Attached(i).Link, err))
		}
		if root != nil {
			defer root.Close()
			cmd.Args, cmd.ExtraFiles = append(cmd.Args, i.Name), append(cmd.ExtraFiles, root)
		}
	}
	if len(cmd.ExtraFiles) > 0 {
		faults = append(faults, awaitDrained(ctx, cmd, errOut))
	}
	return held, errors.Join(faults...)
}

// handOverPatience with an iod that gives its devices to a new keeper.
const handOverPatience = 2 * time.Second

// handedOver returns the keeper's items when it has those of all loop devices. A keeper that has just begun gets them
// one by one, and iod does not say which is the last.
func handedOver(ctx context.Context, runDir string) ([]keeper.Item, error) {
	loops, err := blockdev.Loops()
	if err != nil {
		return nil, err
	}
	loops = slices.DeleteFunc(loops, func(l blockdev.Loop) bool { return runDirOf(l) != runDir })
	for end := time.Now().Add(handOverPatience); ; time.Sleep(10 * time.Millisecond) {
		items, err := keeper.List(runDir)
		lacks := slices.ContainsFunc(loops, func(l blockdev.Loop) bool {
			return !slices.ContainsFunc(items, func(i keeper.Item) bool { return i.Name == l.Backing })
		})
		late := ctx.Err() != nil || time.Now().After(end)
		switch {
		case err != nil && len(loops) == 0:
			return nil, nil
		case err != nil, !lacks, late && len(items) > 0: // a device that was detached by force has no item
			return items, err
		case late:
			return nil, errors.New("iod has not given its block devices to volumed")
		}
		for _, i := range items {
			_ = i.Close()
		}
	}
}

// awaitDrained starts the helper, and waits for its report.
func awaitDrained(ctx context.Context, cmd *exec.Cmd, errOut *bytes.Buffer) error {
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	drained := make(chan error, 1)
	go func() {
		report, err := bufio.NewReader(out).ReadString('\n')
		switch {
		case err != nil:
			drained <- fmt.Errorf("%v: %s", cmd.Wait(), errOut)
			return
		case report != "\n":
			drained <- errors.New(strings.TrimSpace(report))
		default:
			drained <- nil
		}
		_ = cmd.Wait()
	}()
	select {
	case err := <-drained:
		return err
	case <-ctx.Done():
		return errors.New("iod does not answer the requests of its block devices")
	}
}

// add holds back the requests of a device, and returns its root for a helper; nil: it has failed for good anyway.
func (d *Drained) add(i keeper.Item) (*os.File, error) {
	number, err := fuse.DeviceOf(i.Files[rootFile])
	if err != nil || !fuse.Connected(number) {
		return nil, err
	}
	if err := fuse.HoldBack(number); err != nil {
		return nil, err
	}
	d.Volumes, d.fileSystems = append(d.Volumes, Attached(i).Volume), append(d.fileSystems, number)
	return duplicate(i.Files[rootFile])
}

// drainAll is the helper's side of DrainPredecessor. It writes one line when it has tried all files: what has failed.
func drainAll(names []string, out io.Writer) {
	signal.Ignore(unix.SIGPIPE) // iod's death must not let flushes through
	var drained, released sync.WaitGroup
	faults := make([]string, len(names))
	for i, name := range names {
		drained.Go(func() {
			f, err := fuse.OpenFile(rootFD+i, state(name), unix.O_RDWR|unix.O_DIRECT)
			if err == nil {
				var done <-chan struct{}
				done, err = fuse.Drain(f)
				released.Go(func() { <-done })
			}
			ended := errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ECONNABORTED)
			if err != nil && !ended && !errors.Is(err, unix.EROFS) {
				faults[i] = fmt.Sprintf("%s: %v", name, err)
			}
		})
	}
	drained.Wait()
	fmt.Fprintln(out, strings.Join(slices.DeleteFunc(faults, func(f string) bool { return f == "" }), "; "))
	released.Wait()
}

// release the requests that this iod, or one that has died since, may have held back.
func (d *Device) release() error {
	if !mayLackResend() {
		return nil
	}
	device, err := fuse.DeviceOf(d.mounted.Root)
	if err != nil {
		return err
	}
	return fuse.Release(device)
}

// touch makes the kernel send a request, even if all users of the device wait for earlier ones.
func (d *Device) touch() {
	root, err := duplicate(d.mounted.Root)
	if err != nil {
		return
	}
	go func() {
		defer root.Close()
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		_, _ = d.manager.help(ctx, int(root.Fd()), "touch", d.kept.File)
	}()
}
