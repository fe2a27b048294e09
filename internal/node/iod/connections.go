//go:build linux

package iod

import (
	"crypto/rand"
	"errors"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// A disk that is an NBD address has no lock that would keep the next iod out until the last write of this one has
// ended. So the keeper has the socket of each connection, and the next iod waits until the server has closed it: I2.

// connectionItem begins the keeper's name for such a socket. The item's data is the disk's address.
const connectionItem = "connection to a disk "

// keepConnection implements Keep of [remote.DiskOptions].
func (d *daemon) keepConnection(uri string, socket int) (drop func()) {
	name := connectionItem + rand.Text()
	err := d.keeping.Keep(keeper.Item{Name: name, Data: []byte(uri), Files: []int{socket}})
	if err != nil && !errors.Is(err, keeper.ErrAlone) {
		d.log.Warn("the next iod can't wait for the last write of this one", "disk", uri, "error", err)
	}
	return d.dropping(name)
}

func (d *daemon) dropping(name string) func() {
	return func() { _ = d.keeping.Drop(name) } // else the next iod finds it closed
}

// inheritConnections ends those among the items of a former iod, and returns the other items.
func (d *daemon) inheritConnections(items []keeper.Item) []keeper.Item {
	return slices.DeleteFunc(items, func(i keeper.Item) bool {
		if !strings.HasPrefix(i.Name, connectionItem) || len(i.Files) != 1 {
			return false
		}
		remote.GiveUp(string(i.Data), i.Files[0], d.dropping(i.Name))
		return true
	})
}
