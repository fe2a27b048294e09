//go:build linux

// Package dlm drives the kernel's lock manager: its nodes and members in configfs, its lockspaces in sysfs, its
// uevents, and its devices dlm-monitor and dlm_plock. It decides nothing; package lockspace does.
package dlm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/ports"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
)

const (
	configFS      = "/sys/kernel/config"
	clusterDir    = configFS + "/dlm/cluster"
	spacesDir     = "/sys/kernel/dlm"
	monitorDevice = "/dev/dlm-monitor"
)

// Loaded says whether the kernel has its lock manager.
func Loaded() bool {
	_, err := os.Stat(spacesDir)
	return err == nil
}

// Has says whether the kernel has a lockspace.
func Has(name string) bool {
	_, err := os.Stat(filepath.Join(spacesDir, name))
	return name != "" && err == nil
}

// Lockspaces returns the names of those that the kernel has.
func Lockspaces() (names []string) {
	entries, _ := os.ReadDir(spacesDir) // without the module there are none
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// HasOurs says whether the kernel has a lockspace that Holdfast has let in.
func HasOurs() bool {
	for _, name := range Lockspaces() {
		if _, err := os.Stat(spaceDir(name)); err == nil && state.IsLockspaceName(name) && isOurs() {
			return true
		}
	}
	return false
}

func isOurs() bool {
	name, _ := os.ReadFile(clusterDir + "/cluster_name") // nobody has configured it then
	return strings.TrimSpace(string(name)) == gfs2.Cluster
}

// Kernel implements lockspace.Kernel.
type Kernel struct {
	// When the last holder closes the monitor, the kernel stops all lockspaces.
	monitor *os.File
	fail    func(error)
}

// Open takes the lock manager over, which must be unused. The methods of the Kernel pass errors to fail, which must
// not return.
func Open(fail func(error)) (*Kernel, error) {
	if err := mountConfigFS(); err != nil {
		return nil, err
	}
	nodes, _ := filepath.Glob(clusterDir + "/comms/*")
	if len(nodes) > 0 && !isOurs() {
		return nil, errors.New("another program controls the kernel's lock manager: stop dlm_controld")
	}
	if names := Lockspaces(); len(names) > 0 {
		return nil, fmt.Errorf("the kernel's lock manager has the lockspace %s from before: reboot this node", names[0])
	}
	monitor, err := os.OpenFile(monitorDevice, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	k := &Kernel{monitor: monitor, fail: fail}
	if unix.Flock(int(monitor.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		err = errors.New("another node on this kernel uses its lock manager: GFS2 needs a machine for each node")
	} else {
		err = configure()
	}
	if err != nil {
		monitor.Close()
		return nil, err
	}
	return k, nil
}

func mountConfigFS() error {
	if _, err := os.Stat(filepath.Dir(clusterDir)); err == nil {
		return nil
	}
	if err := unix.Mount("configfs", configFS, "configfs", 0, ""); err != nil {
		return fmt.Errorf("configfs can't be mounted at %s: %w", configFS, err)
	}
	return nil
}

func configure() error {
	if err := unconfigure(); err != nil {
		return err
	}
	if err := os.Mkdir(clusterDir, 0o755); err != nil {
		return err
	}
	const tcp = 0
	return errors.Join(
		write(clusterDir, "cluster_name", gfs2.Cluster),
		write(clusterDir, "recover_callbacks", 1), // so GFS2 itself chooses journals, and replays them
		write(clusterDir, "protocol", tcp),
		write(clusterDir, "tcp_port", ports.KernelLocks),
	)
}

func unconfigure() error {
	for _, pattern := range []string{"/spaces/*/nodes/*", "/spaces/*", "/comms/*", ""} {
		dirs, _ := filepath.Glob(clusterDir + pattern)
		for _, dir := range dirs {
			if err := os.Remove(dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// Close leaves the lock manager to others. It must have no lockspace.
func (k *Kernel) Close() error { return errors.Join(unconfigure(), k.monitor.Close()) }

func write(dir, name string, value any) error {
	raw, isRaw := value.([]byte)
	if !isRaw {
		raw = fmt.Append(nil, value)
	}
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(raw)
	return errors.Join(err, f.Close())
}

func (k *Kernel) must(err error) {
	if err != nil {
		k.fail(fmt.Errorf("the kernel's lock manager refuses an order: %w", err))
	}
}

// From Linux 6.13 on, these directories must be named by the ids.
func nodeDir(id uint32) string                { return fmt.Sprintf("%s/comms/%d", clusterDir, id) }
func spaceDir(name string) string             { return clusterDir + "/spaces/" + name }
func memberDir(name string, id uint32) string { return fmt.Sprintf("%s/nodes/%d", spaceDir(name), id) }

// AddNode tells the kernel where a node is.
func (k *Kernel) AddNode(id uint32, address string, local bool) {
	ip, err := netip.ParseAddr(address)
	k.must(err)
	k.must(os.Mkdir(nodeDir(id), 0o755))
	k.must(write(nodeDir(id), "nodeid", id))
	k.must(write(nodeDir(id), "addr", socketAddress(ip)))
	if local {
		k.must(write(nodeDir(id), "local", 1))
	}
}

// socketAddress returns a struct sockaddr_storage without a port.
func socketAddress(ip netip.Addr) []byte {
	raw := make([]byte, 128)
	if ip = ip.Unmap(); ip.Is4() {
		binary.NativeEndian.PutUint16(raw, unix.AF_INET)
		copy(raw[4:], ip.AsSlice())
	} else {
		binary.NativeEndian.PutUint16(raw, unix.AF_INET6)
		copy(raw[8:], ip.AsSlice())
	}
	return raw
}

// RemoveNode closes the connection to a node.
func (k *Kernel) RemoveNode(id uint32) { k.must(os.Remove(nodeDir(id))) }

// AddSpace prepares a lockspace that waits to join.
func (k *Kernel) AddSpace(name string, id uint32) {
	k.must(write(spacesDir, name+"/id", id))
	k.must(os.Mkdir(spaceDir(name), 0o755))
}

// RemoveSpace removes the directory of a lockspace without members.
func (k *Kernel) RemoveSpace(name string) { k.must(os.Remove(spaceDir(name))) }

// AddMember counts from the next start.
func (k *Kernel) AddMember(name string, id uint32) {
	k.must(os.Mkdir(memberDir(name, id), 0o755))
	k.must(write(memberDir(name, id), "nodeid", id))
}

// RemoveMember counts from the next start.
func (k *Kernel) RemoveMember(name string, id uint32) { k.must(os.Remove(memberDir(name, id))) }

// Stop returns when a lockspace grants nothing any more.
func (k *Kernel) Stop(name string) { k.must(write(spacesDir, name+"/control", 0)) }

// Start begins a lockspace's recovery.
func (k *Kernel) Start(name string) { k.must(write(spacesDir, name+"/control", 1)) }

// Finish lets the mount or unmount go on that waits for a lockspace.
func (k *Kernel) Finish(name string, errno clusterfs.Errno) {
	k.must(write(spacesDir, name+"/event_done", -int(errno)))
}
