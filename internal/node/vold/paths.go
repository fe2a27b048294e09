package vold

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
	"github.com/holdfast-ha/holdfast/internal/volume/multipath"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

const (
	pathsName    = "paths.json"
	pathsVersion = 1
)

// pathSettings is the content of that file. Its maps are by the identity of the disk.
type pathSettings struct {
	Version  int                 `json:"version"`
	Policies map[string]string   `json:"policies,omitempty"`
	Names    map[string]diskName `json:"names,omitempty"`
	// Disabled devices count only during that Boot: the next one names them anew.
	Disabled []string `json:"disabled,omitempty"`
	Boot     string   `json:"boot"`
}

type diskName struct {
	Name     string `json:"name"`
	Hardware string `json:"hardware"`
}

// multipathing implements [manager.Paths].
type multipathing struct {
	vold     *vold
	devices  *disks.Devices
	settings pathSettings
	saving   fiber.Lock
}

func (v *vold) openPaths(devices *disks.Devices, boot ondisk.ID) (*multipathing, error) {
	file, s := v.statePath(pathsName), pathSettings{Version: pathsVersion}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err == nil && s.Version != pathsVersion {
		err = fmt.Errorf("it has version %d, and this release knows %d", s.Version, pathsVersion)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w: remove it, and set policies again with holdfast path policy", file, err)
	}
	if s.Boot != boot.String() {
		s.Boot, s.Disabled = boot.String(), nil
	}
	var known []disks.Route
	for text, n := range s.Names {
		if id, err := ondisk.ParseID(text); err == nil {
			known = append(known, disks.Route{Disk: id, Name: n.Name, Hardware: n.Hardware})
		}
	}
	devices.Routes.Restore(known)
	devices.Routes.Disable(s.Disabled)
	return &multipathing{vold: v, devices: devices, settings: s}, nil
}

// change the settings, in the file first.
func (m *multipathing) change(edit func(*pathSettings)) (err error) {
	defer m.vold.loop.Lock(&m.saving)()
	next := m.settings
	next.Policies, next.Names, next.Disabled = map[string]string{}, map[string]diskName{}, slices.Clone(next.Disabled)
	maps.Copy(next.Policies, m.settings.Policies)
	for _, r := range m.devices.Routes.All() {
		next.Names[r.Disk.String()] = diskName{r.Name, r.Hardware}
	}
	edit(&next)
	old, _ := json.Marshal(m.settings) // strings always can be
	if text, _ := json.Marshal(next); !bytes.Equal(old, text) {
		m.vold.loop.Outside(func() { err = atomicfile.Write(m.vold.statePath(pathsName), text, 0o600) })
	}
	if err == nil {
		m.settings = next
		m.devices.Routes.Disable(next.Disabled)
	}
	return err
}

func (m *multipathing) SetPolicy(disk, policy string) error {
	return m.change(func(s *pathSettings) { s.Policies[disk] = policy })
}

func (m *multipathing) Disable(device string, disabled bool) error {
	return m.change(func(s *pathSettings) {
		if s.Disabled = slices.DeleteFunc(s.Disabled, func(d string) bool { return d == device }); disabled {
			s.Disabled = append(s.Disabled, device)
		}
	})
}

func (m *multipathing) Device(name string) string {
	if !filepath.IsAbs(name) {
		name = filepath.Join("/dev", name)
	}
	var resolved string
	m.vold.loop.Outside(func() { resolved, _ = filepath.EvalSymlinks(name) })
	return cmp.Or(resolved, name)
}

func (m *multipathing) Of(disk []byte) *iodpb.Paths {
	r, several := m.devices.Routes.Of(ondisk.IDOf(disk))
	if !several {
		return nil
	}
	all := &iodpb.Paths{Policy: m.settings.Policies[r.Disk.String()]}
	for _, p := range r.Ports {
		all.Volatile = all.Volatile || p.Volatile
		all.Paths = append(all.Paths, &iodpb.Path{Device: p.Device, Rank: p.Rank(), Disabled: m.disabled(p)})
	}
	return all
}

func (m *multipathing) disabled(p disks.Port) bool {
	return slices.Contains(m.settings.Disabled, p.Device)
}

func (m *multipathing) Survey(thorough bool) (list []*v1.MultipathDisk, _ error) {
	m.devices.Survey(thorough)
	var present []string
	for _, r := range m.devices.Routes.All() {
		policy := cmp.Or(m.settings.Policies[r.Disk.String()], string(multipath.LeastQueue))
		list = append(list, m.describe(r, policy))
		for _, p := range r.Ports {
			present = append(present, p.Device)
		}
	}
	var mapped []disks.Route
	if thorough {
		m.vold.loop.Outside(func() { mapped = m.devices.Routes.Mapped() })
	}
	for _, r := range mapped {
		list = append(list, m.describe(r, manager.DeviceMapper))
	}
	return list, m.change(func(s *pathSettings) { // the name of a device that has left may go to any disk
		s.Disabled = slices.DeleteFunc(s.Disabled, func(d string) bool { return !slices.Contains(present, d) })
	})
}

func (m *multipathing) describe(r disks.Route, policy string) *v1.MultipathDisk {
	d := &v1.MultipathDisk{Id: r.Disk.String(), Device: r.Name, Policy: policy}
	if r.Header != nil {
		d.Group, d.Name = r.Header.GetGroupName(), r.Header.GetDiskName()
	}
	for _, p := range r.Ports {
		state, reason := multipath.Unused, ""
		switch {
		case m.disabled(p):
			state = multipath.Disabled
		case p.Offline:
			state, reason = multipath.Failed, "the kernel has taken it offline"
		case r.Faults[p.Device] != nil:
			state, reason = multipath.Failed, r.Faults[p.Device].Error()
		case policy == manager.DeviceMapper:
			state = multipath.Active
		}
		d.Paths = append(d.Paths, &v1.PathInfo{
			Device: p.Device, State: string(state), Reason: reason, Access: p.Access, Controller: p.Controller,
		})
	}
	return d
}
