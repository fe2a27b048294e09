package vold

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/ublk"
)

// Files below volumes/ in the state directory: which files and NBD servers are disks, as no scan finds these,
// which disks other nodes may use, and which groups this host expects at a boot.
const (
	filesName    = "files.json"
	sharedName   = "shared.json"
	expectedName = "expected.json"
)

// machine implements [manager.Machine] and [manager.Tools].
type machine struct {
	*disks.Devices
	*reservations
	vold *vold
	// remembering is held by who writes the list of files.
	remembering fiber.Lock
}

func (v *vold) openMachine(host diskgroup.Host) (*machine, error) {
	files, err := readList[[]string](v.statePath(filesName), "name the files again: holdfast dg import GROUP PATH")
	if err != nil {
		return nil, err
	}
	lab, err := disks.LabOf(v.RunDir)
	if err != nil {
		return nil, err
	}
	devices, err := disks.Open(v.loop, disks.Options{
		HostName: host.Name, Directory: v.statePath("groups"),
		Named: files, OnlyNamed: v.OnlyFiles, OnlyBelow: lab, Skip: v.presents,
		Notes: remote.NewNotes(v.StateDir, "vold"),
	})
	return &machine{Devices: devices, reservations: newReservations(v.loop, v.Log, host, devices.Routes), vold: v}, err
}

func (v *vold) statePath(name string) string { return filepath.Join(v.StateDir, "volumes", name) }

// readList from a file that need not exist. remedy says how it is had back without the file.
func readList[T []string | map[string]string](file, remedy string) (list T, err error) {
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w: repair it, or remove it and %s", file, err, remedy)
	}
	return list, nil
}

func (m *machine) writeList(name string, list any) error {
	text, err := json.Marshal(list)
	if err == nil {
		m.loop.Outside(func() { err = atomicfile.Write(m.vold.statePath(name), text, 0o600) })
	}
	return err
}

func (m *machine) KeepShared(paths []string) error { return m.writeList(sharedName, paths) }

func (m *machine) KeepExpected(groups map[string]string) error {
	return m.writeList(expectedName, groups)
}

func (m *machine) Remembers(path string) bool { return slices.Contains(m.Named, path) }

func (m *machine) Remember(paths []string, known bool) error {
	defer m.loop.Lock(&m.remembering)()
	files := slices.Clone(m.Named)
	var hidden error
	m.loop.Outside(func() {
		for _, path := range paths {
			if known {
				hidden = errors.Join(hidden, m.Reveal(path))
			}
			if known && slices.Contains(files, path) {
				continue
			}
			files = slices.DeleteFunc(files, func(f string) bool { return f == path })
			if info, err := os.Stat(path); known && (err == nil && info.Mode().IsRegular() || remote.IsURI(path)) {
				files = append(files, path)
			}
		}
	})
	if hidden != nil || slices.Equal(files, m.Named) {
		return hidden
	}
	err := m.writeList(filesName, files)
	if err == nil {
		m.Named = files
	}
	return err
}

func (m *machine) Resolve(path string) string {
	m.loop.Outside(func() {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			path = resolved
		}
		path = m.Routes.NameOf(path)
	})
	return path
}

func (m *machine) Init(path string, force bool, create, private int64) (d *session.Device, err error) {
	m.loop.Outside(func() {
		if create != 0 {
			if err = createFile(path, create); err != nil {
				return
			}
		}
		o := disks.InitOptions{Force: force, Private: private, Time: timestamppb.Now(), Notes: m.Notes}
		d, err = disks.Init(path, o)
		if err == nil {
			m.Routes.Call(d.Disk, path)
		} else if create != 0 {
			_ = os.Remove(path)
		}
	})
	return d, err
}

func (m *machine) RehearseInit(path string, private int64) (d *session.Device, err error) {
	m.loop.Outside(func() { d, err = disks.Init(path, disks.InitOptions{Private: private, DryRun: true}) })
	return d, err
}

func createFile(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return manager.Refused.Errorf("%s is there already; leave --create out to use it", path)
	}
	if err != nil {
		return manager.Invalid.Errorf("%v", err)
	}
	if err := errors.Join(f.Truncate(size), f.Close()); err != nil {
		_ = os.Remove(path)
		return manager.Invalid.Errorf("%s: %v", path, err)
	}
	return nil
}

func (m *machine) Clear(path string, force bool) (err error) {
	m.loop.Outside(func() { err = disks.Clear(path, force, m.Notes) })
	return err
}

func (m *machine) Identify(path string) (d *session.Device, err error) {
	candidates := m.Survey(true)
	m.loop.Outside(func() { d, err = disks.Identify(path, candidates, m.Notes) })
	return d, err
}

func (m *machine) Saved(group ondisk.ID) (list []*recordpb.Group) {
	m.loop.Outside(func() {
		for _, path := range m.Devices.Saved(group) {
			if c, err := disks.Load(path); err == nil {
				list = append(list, c)
			} else {
				m.log.Warn("a saved configuration can't be read", "path", path, "error", err)
			}
		}
	})
	return list
}

func (m *machine) CountUsers(volumes []*v1.VolumeInfo) {
	m.loop.Outside(func() { countUsers(volumes) })
}

// countUsers of block devices: iod never looks at those that it serves. All processes are looked at once, and only for
// devices that nothing else uses.
func countUsers(volumes []*v1.VolumeInfo) {
	openers := sync.OnceValue(blockdev.Openers)
	for _, v := range volumes {
		for _, e := range v.GetExports() {
			if device, err := filepath.EvalSymlinks(e.Address); err == nil && strings.HasPrefix(device, "/dev/") {
				users := blockdev.Holders(device)
				if len(users) == 0 {
					users = openers()[blockdev.Number(device)]
				}
				e.Clients = int32(len(users))
				if e.Clients == 0 && blockdev.IsMounted(device) {
					e.Clients = 1
				}
			}
		}
	}
}

// presents says whether a block device is a volume of this machine or of another host on its kernel, or a partition of
// one.
func (v *vold) presents(device string) bool {
	device = blockdev.Whole(device)
	if blockdev.IsVolume(device) || ublk.Name(device) != "" {
		return true
	}
	// An nbd device is there before its link is.
	if strings.HasPrefix(device, "/dev/nbd") && strings.Contains(blockdev.Backing(device), "/"+attach.Directory) {
		return true
	}
	links, _ := filepath.Glob(v.Devices + "/*/*") // the pattern is a good one
	return slices.ContainsFunc(links, func(link string) bool {
		to, err := filepath.EvalSymlinks(link)
		return err == nil && to == device
	})
}

// hostIdentity is random, made once, and goes with the state directory: two hosts never share one, whatever they are
// called.
func hostIdentity(dir string) (h diskgroup.Host, err error) {
	h.Name, _ = os.Hostname()
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return h, err
	}
	if h.Boot, err = ondisk.ParseID(strings.TrimSpace(string(boot))); err != nil {
		return h, err
	}
	path := filepath.Join(dir, "host-id")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		h.ID = disks.NewID()
		return h, atomicfile.Write(path, []byte(h.ID.String()+"\n"), 0o600)
	}
	if err != nil {
		return h, err
	}
	if h.ID, err = ondisk.ParseID(strings.TrimSpace(string(text))); err != nil {
		return h, fmt.Errorf("%s: %w: restore it from a backup; with another identity this machine's disk groups "+
			"are those of another one (holdfast dg import --clear-lock)", path, err)
	}
	return h, nil
}
