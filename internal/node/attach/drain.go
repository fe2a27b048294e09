//go:build linux

package attach

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
)

// Earlier releases keep no journal of a FUSE device's requests. On a kernel that does not repeat them, the iod of such
// a release must have answered all of them when it ends. Its successor sees to that: fuse/gate.go says how.

// mayLackResend says whether the kernel is older than 6.9. To try it out would repeat requests that are in service.
var mayLackResend = func() bool {
	var u unix.Utsname
	var major, minor int
	_ = unix.Uname(&u)
	_, _ = fmt.Sscanf(unix.ByteSliceToString(u.Release[:]), "%d.%d", &major, &minor)
	return major < 6 || major == 6 && minor < 9
}

// DrainPredecessor returns when the iod that still runs has read its last request from each device that needs this.
// Further requests wait for [Manager.Resume] or [Manager.Abandon].
func DrainPredecessor(ctx context.Context, runDir string) error {
	if !mayLackResend() {
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	items, err := keeper.List(runDir)
	if err != nil {
		return err
	}
	cmd, errOut := (&Manager{o: Options{Helper: []string{self, HelperCommand}}}).helper("drain")
	var faults []error
	for _, i := range items {
		defer i.Close()
		if Attached(i).GetDriver() != keeperpb.Driver_DRIVER_FUSE || len(i.Files) != rootFile+1 {
			continue
		}
		root, err := holdBack(i.Files[rootFile])
		if err != nil {
			faults = append(faults, err)
			continue
		}
		defer root.Close()
		cmd.Args, cmd.ExtraFiles = append(cmd.Args, i.Name), append(cmd.ExtraFiles, root)
	}
	if len(cmd.ExtraFiles) == 0 {
		return errors.Join(faults...)
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	drained := make(chan error, 1)
	go func() {
		if _, err := out.Read(make([]byte, 1)); err != nil {
			drained <- fmt.Errorf("%v: %s", cmd.Wait(), errOut)
			return
		}
		drained <- nil
		_ = cmd.Wait()
	}()
	select {
	case err = <-drained:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	return errors.Join(append(faults, err)...)
}

// holdBack the requests of the file system with this root, and return the root for a helper.
func holdBack(root int) (*os.File, error) {
	device, err := fuse.DeviceOf(root)
	if err == nil {
		err = fuse.HoldBack(device)
	}
	if err != nil {
		return nil, err
	}
	return duplicate(root)
}

// drainAll is the helper's side of DrainPredecessor. It writes a line when all files are drained.
func drainAll(names []string, out io.Writer) {
	signal.Ignore(unix.SIGPIPE) // iod's death must not let flushes through
	var drained, released sync.WaitGroup
	for i, name := range names {
		drained.Go(func() {
			f, err := fuse.OpenFile(rootFD+i, state(name), unix.O_RDWR|unix.O_DIRECT)
			if err != nil {
				return // its connection has ended
			}
			done, _ := fuse.Drain(f) // likewise
			released.Go(func() { <-done })
		})
	}
	drained.Wait()
	fmt.Fprintln(out)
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
