//go:build linux

package iod

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// NBD clients of unix sockets go on with the next iod: the keeper has the socket of each meanwhile, and a file with the state of
// its session. They notice a pause, as those of block devices do. The sockets that clients connect to are always with the keeper, so
// that those who come, or come back, while there is no iod wait for the next one.

// movedPatience with a volume that clients were left for: then it does not come back here, and they must know.
const movedPatience = time.Minute

// listenerOf is the name of the socket of an address.
func listenerOf(address string) string { return "nbd listener " + address }

// listen on an address, where a former iod has perhaps listened.
func (d *daemon) listen(address string, config serve.Config, how listenFunc) (*serve.Server, error) {
	for _, i := range d.left.take(func(i keeper.Item) bool { return i.Name == listenerOf(address) }) {
		config.Inherited = os.NewFile(uintptr(i.Files[0]), address)
	}
	defer config.Inherited.Close()
	s, err := how(config)
	if err != nil {
		return nil, errors.Join(err, d.keeping.Drop(listenerOf(address)))
	}
	socket, err := s.Socket()
	if err == nil {
		err = d.keeping.Keep(keeper.Item{Name: listenerOf(address), Files: []int{socket}})
		_ = unix.Close(socket)
	}
	if err != nil && !errors.Is(err, keeper.ErrAlone) {
		d.log.Warn("clients can't connect while iod is replaced", "address", address, "error", err)
	}
	return s, nil
}

// close a listener for good.
func (d *daemon) close(ctx context.Context, address string, s *serve.Server) {
	if err := d.keeping.Drop(listenerOf(address)); err != nil {
		d.log.Warn("clients can connect, and nobody answers", "address", address, "error", err)
	}
	s.Close(ctx)
}

// movedTo begins the names of the clients of an address.
func movedTo(address string) string { return "nbd client of " + address + " #" }

// leave the clients of all listeners to the next iod.
func (d *daemon) leave(ctx context.Context) {
	type place struct {
		volume  *volume
		address string
	}
	places := map[*nbd.Export]place{}
	_ = d.inAll(func(s *shard) {
		for _, v := range s.all() {
			v.Unlimit() // who waits for a limit would wait for us
			for _, e := range v.exports {
				if e.nbd != nil {
					places[e.nbd] = place{v, e.address}
				}
			}
		}
	})
	var left sync.WaitGroup
	for _, l := range d.listeners.all() {
		left.Go(func() {
			for n, p := range l.server.Part(ctx) {
				at := places[p.Export]
				if err := d.keep(fmt.Sprint(movedTo(at.address), n), at.volume.ID[:], p); err != nil {
					d.log.Warn("an NBD client has to connect again", "address", at.address, "error", err)
				}
				_ = unix.Close(p.Socket)
			}
		})
	}
	left.Wait()
}

func (d *daemon) keep(name string, volume []byte, p serve.Parted) error {
	fd, err := unix.MemfdCreate("nbd", unix.MFD_CLOEXEC)
	if err != nil {
		return err
	}
	state := os.NewFile(uintptr(fd), "nbd")
	defer state.Close()
	if _, err := state.WriteAt(p.State, 0); err != nil {
		return err
	}
	return d.keeping.Keep(keeper.Item{Name: name, Data: volume, Files: []int{p.Socket, fd}})
}

// adopt the clients that a former iod has left for an export.
func (d *daemon) adopt(v *volume, e *export) {
	for _, item := range d.moved(func(i keeper.Item) bool { return strings.HasPrefix(i.Name, movedTo(e.address)) }) {
		state, err := stateOf(item)
		if err != nil || string(item.Data) != string(v.ID[:]) { // another volume has the name now
			d.log.Warn("an NBD client has to connect again", "address", e.address, "error", err)
			_ = unix.Close(item.Files[0])
			continue
		}
		e.offer.server.Adopt(serve.Parted{Export: e.nbd, Socket: item.Files[0], State: state})
	}
}

// moved takes some of the clients that a former iod has left. The keeper forgets them: a client sees the end of his connection when
// nobody has it any more.
func (d *daemon) moved(which func(keeper.Item) bool) []keeper.Item {
	some := d.left.take(func(i keeper.Item) bool { return strings.HasPrefix(i.Name, "nbd ") && which(i) })
	for _, i := range some {
		if err := d.keeping.Drop(i.Name); err != nil {
			d.log.Warn("the keeper keeps an NBD client for too long", "error", err)
		}
	}
	return some
}

// forgo clients whose volume is not served here any more, and addresses.
func (d *daemon) forgo() {
	for _, i := range d.moved(func(i keeper.Item) bool { return true }) {
		d.log.Warn("nobody serves a volume that had clients", "was", i.Name)
		if address, ok := strings.CutPrefix(i.Name, listenerOf("")); ok && filepath.IsAbs(address) {
			_ = os.Remove(address)
		}
		_ = i.Close()
	}
}

func stateOf(i keeper.Item) ([]byte, error) {
	if len(i.Files) != 2 {
		return nil, fmt.Errorf("%s has %d descriptors", i.Name, len(i.Files))
	}
	f := os.NewFile(uintptr(i.Files[1]), "nbd")
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	state := make([]byte, info.Size())
	_, err = f.ReadAt(state, 0)
	return state, err
}
