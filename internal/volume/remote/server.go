package remote

import (
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// Shared is a disk that other nodes may use.
type Shared struct {
	// ID as in its header.
	ID [16]byte
	// Path on this node, for people.
	Path   string
	Device block.Device
	Gate   *Gate
	// Returned so many times as another device: whoever had it before must open it anew, as nobody knows what it has
	// forgotten.
	Returned int
}

// Lent is a volume of a shared group that nodes of the cluster may use.
type Lent struct {
	// Epoch of the group's import.
	Epoch uint64
	// Gate before the volume. Its users are named as their nodes.
	Gate *Gate
	// Nodes that may use it; true: they only read.
	Nodes map[string]bool
	// Leased says whether this node's lease lasts. It is asked for each request that reads.
	Leased func() bool
}

// Let a node in that knows of the import.
func (l *Lent) Let(node string, epoch uint64) (u *User, readOnly bool, err error) {
	readOnly, ok := l.Nodes[node]
	switch {
	case epoch != l.Epoch:
		return nil, false, fmt.Errorf("the volume's group is imported under epoch %d, not %d", l.Epoch, epoch)
	case !ok:
		return nil, false, fmt.Errorf("node %s does not have the volume attached", node)
	case !l.Leased():
		return nil, false, errors.New("this node has no lease now, and another one may have the volume's group")
	}
	if u, err = l.Gate.Enter(l.Gate.Last(), node); err != nil {
		return nil, false, err
	}
	u.leased = l.Leased
	return u, readOnly, nil
}

// ServerOptions of a node.
type ServerOptions struct {
	Loop *ring.Loop
	// Disks that are shared. Called within the loop.
	Disks func() []*Shared
	// Volume that is served to other nodes; nil: it is not, at present. Called within the loop.
	Volume func(id [16]byte) *Lent
	// Boot of this machine: F4. Empty: it is asked for.
	Boot string
	// TLS asks clients for their certificates.
	TLS *tls.Config
	// Watch is that of [serve.Config].
	Watch func(client tls.ConnectionState, end func()) (stop func())
	// Client is the name of a client by its certificate; an error refuses it.
	Client func(tls.ConnectionState) (string, error)
	Log    *slog.Logger
}

// BootFile has what [ServerOptions.Boot] wants.
const BootFile = "/proc/sys/kernel/random/boot_id"

// Serve disks to other nodes on host:port.
func Serve(address string, o ServerOptions) (*serve.Server, error) {
	if o.Boot == "" {
		boot, err := os.ReadFile(BootFile)
		if err != nil {
			return nil, err
		}
		o.Boot = strings.TrimSpace(string(boot))
	}
	return serve.TLS(address, o.Config())
}

// Config of a server. Boot must be set.
func (o ServerOptions) Config() serve.Config {
	open := func(state tls.ConnectionState, name string) (*nbd.Export, error) {
		client, err := o.Client(state)
		if err != nil {
			return nil, err
		}
		return o.Open(client, name)
	}
	return serve.Config{
		Loop: o.Loop, TLS: o.TLS, Watch: o.Watch, Log: o.Log, Exports: o.exports, Open: open, Opens: o.has,
	}
}

func (o ServerOptions) exports() (list []*nbd.Export) {
	for _, s := range o.Disks() {
		list = append(list, &nbd.Export{Name: Look(s.ID), Description: o.describe(s), Device: s.Device, ReadOnly: true})
	}
	return list
}

// has says whether the loop has the volume or the disk of a name.
func (o ServerOptions) has(name string) bool {
	if id, _, ok := parseVolume(name); ok {
		return o.Volume(id) != nil
	}
	id, _, _, err := parse(name)
	return err == nil && slices.ContainsFunc(o.Disks(), func(s *Shared) bool { return s.ID == id })
}

func (o ServerOptions) describe(s *Shared) string {
	if s.Returned > 0 {
		return fmt.Sprintf("%s.%d %s", o.Boot, s.Returned, s.Path)
	}
	return o.Boot + " " + s.Path
}

// Open what a client asks for by a name that [Name] or [VolumeName] has made; nil: it is not here, and may be soon. Called within the loop.
func (o ServerOptions) Open(client, name string) (*nbd.Export, error) {
	if id, epoch, ok := parseVolume(name); ok {
		l := o.Volume(id)
		if l == nil {
			return nil, nil
		}
		u, readOnly, err := l.Let(client, epoch)
		if err != nil {
			return nil, err
		}
		return &nbd.Export{Name: name, Description: o.Boot, Device: u, ReadOnly: readOnly, Ended: u.Leave}, nil
	}
	id, by, role, err := parse(name)
	if err != nil {
		return nil, err
	}
	for _, s := range o.Disks() {
		if s.ID != id {
			continue
		}
		u, err := s.Gate.Enter(by, client+" "+role)
		if err != nil {
			return nil, err
		}
		return &nbd.Export{Name: name, Description: o.describe(s), Device: u, Ended: u.Leave}, nil
	}
	return nil, nil
}

// Look is the name by which a disk can be read, whoever uses it.
func Look(disk [16]byte) string { return "disk/" + hex.EncodeToString(disk[:]) }

// Name by which an import opens a disk. A node has one connection for each role at a time.
func Name(disk [16]byte, by Import, role string) string {
	return fmt.Sprintf("%s/%d/%s/%s", Look(disk), by.Epoch, hex.EncodeToString(by.Host[:]), role)
}

// VolumeName by which a node opens a volume of a group that is imported under an epoch.
func VolumeName(volume [16]byte, epoch uint64) string {
	return fmt.Sprintf("volume/%s/%d", hex.EncodeToString(volume[:]), epoch)
}

func parseVolume(name string) (volume [16]byte, epoch uint64, ok bool) {
	part := strings.Split(name, "/")
	if len(part) != 3 || part[0] != "volume" || hex.DecodedLen(len(part[1])) != 16 {
		return volume, 0, false
	}
	_, err1 := hex.Decode(volume[:], []byte(part[1]))
	epoch, err2 := strconv.ParseUint(part[2], 10, 64)
	return volume, epoch, err1 == nil && err2 == nil
}

func parse(name string) (disk [16]byte, by Import, role string, err error) {
	part := strings.Split(name, "/")
	if len(part) != 5 || part[0] != "disk" || hex.DecodedLen(len(part[1])) != 16 || hex.DecodedLen(len(part[3])) != 16 {
		return disk, by, "", errors.New("this does not name a disk and an import")
	}
	_, err1 := hex.Decode(disk[:], []byte(part[1]))
	_, err2 := hex.Decode(by.Host[:], []byte(part[3]))
	by.Epoch, err = strconv.ParseUint(part[2], 10, 64)
	return disk, by, part[4], errors.Join(err, err1, err2)
}
