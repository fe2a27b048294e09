package disks

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// A Route is a disk with its paths: devices that have the same WWID and have shown the same header.
type Route struct {
	Disk ondisk.ID
	// Name stands for the disk. It is a path that the disk has or had, and stays while any path is left.
	Name     string
	Hardware string
	Ports    []Port
	// Header as it was last read; nil: not yet.
	Header *ondisk.Header
	// Faults by device, as of the last survey.
	Faults map[string]error
}

func (x Route) has(device string) bool {
	return slices.ContainsFunc(x.Ports, func(p Port) bool { return p.Device == device })
}

// Routes finds the disks that have several paths. Any goroutine may call its methods, and most of them block.
type Routes struct {
	scouts
	// surveying is held during a survey, and guards settled.
	surveying sync.Mutex
	// settled are the instances of all ports at the last survey that left no question open.
	settled []string

	mu    sync.Mutex
	all   []Route
	ports []Port
	// called is the device by which a disk was first used.
	called   map[ondisk.ID]string
	disabled []string
}

func newRoutes() *Routes {
	return &Routes{scouts: scouts{overdue: map[string]int{}}, called: map[ondisk.ID]string{}}
}

// Restore the routes that an earlier process has found, before the first survey. They have no ports.
func (r *Routes) Restore(all []Route) { r.all = all }

// Disable these devices, and no others.
func (r *Routes) Disable(devices []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.disabled = devices
}

// Call a disk by this device, should it turn out to have several.
func (r *Routes) Call(disk ondisk.ID, device string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.called[disk] = device
}

// All routes as of the last survey. They must not be changed.
func (r *Routes) All() []Route {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all
}

func (r *Routes) find(so func(Route) bool) (Route, bool) {
	for _, x := range r.All() {
		if len(x.Ports) > 0 && so(x) {
			return x, true
		}
	}
	return Route{}, false
}

// Of a disk; false: it has one path.
func (r *Routes) Of(disk ondisk.ID) (Route, bool) {
	return r.find(func(x Route) bool { return x.Disk == disk })
}

// named finds the route that a name of a scan, or else a device, stands for.
func (r *Routes) named(name string) (Route, bool) {
	if x, ok := r.find(func(x Route) bool { return x.Name == name }); ok {
		return x, true
	}
	return r.find(func(x Route) bool { return x.has(name) })
}

// NameOf a device in scans. The kernel may give the name of a lost path to another disk, which then goes by its number.
func (r *Routes) NameOf(device string) string {
	if x, ok := r.find(func(x Route) bool { return x.has(device) }); ok {
		return x.Name
	}
	if _, taken := r.named(device); taken {
		if p, ok := describe(device); ok {
			return p.byNumber()
		}
	}
	return device
}

func (p Port) byNumber() string { return "/dev/block/" + p.number }

// Enabled are the devices among ports that may be used.
func (r *Routes) Enabled(ports []Port) (devices []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range ports {
		if !slices.Contains(r.disabled, p.Device) {
			devices = append(devices, p.Device)
		}
	}
	return devices
}

// Proven are the paths that lead to the disk now, and to no copy of it, followed by those that its array keeps on
// standby.
func (r *Routes) Proven(x Route) (devices []string) {
	enabled, stamp := r.Enabled(x.Ports), uint64(0)
	for _, s := range r.look(enabled) {
		if s.shows(x.Disk) {
			stamp = max(stamp, s.age.Stamp)
		}
	}
	for _, s := range r.look(enabled) { // again, as iod may have raised the stamp between two reads
		if s.fault(x.Disk, stamp) == nil {
			devices = append(devices, s.device)
		}
	}
	for _, p := range x.Ports {
		if len(devices) > 0 && p.Access == "standby" && !p.Offline && !slices.Contains(devices, p.Device) {
			devices = append(devices, r.Enabled([]Port{p})...)
		}
	}
	return devices
}

// Mapped are the disks on multipath devices of device-mapper.
func (r *Routes) Mapped() (list []Route) {
	r.mu.Lock()
	ports := r.ports
	r.mu.Unlock()
	below := map[string][]Port{}
	for _, p := range ports {
		for _, device := range p.mapped {
			if path, ok := describe(device); ok {
				below[p.Device] = append(below[p.Device], path)
			}
		}
	}
	for _, s := range r.look(slices.Sorted(maps.Keys(below))) {
		if s.err == nil {
			list = append(list, Route{Disk: s.header.Disk, Name: s.device, Ports: below[s.device], Header: s.header})
		}
	}
	return list
}

// survey the candidates, and return them with one name for each route and without the paths of device-mapper. Unless
// it is thorough it reads disks only when devices have come or gone.
func (r *Routes) survey(candidates []string, thorough bool) (names []string) {
	r.surveying.Lock()
	defer r.surveying.Unlock()
	var ports []Port
	var instances []string
	alike := map[string][]Port{}
	for _, device := range slices.Sorted(slices.Values(candidates)) {
		p, ok := describe(device)
		if p.claimed || ok && slices.ContainsFunc(ports, func(o Port) bool { return o.number == p.number }) {
			continue
		}
		if names = append(names, device); ok {
			ports, instances = append(ports, p), append(instances, p.instance)
			alike[p.hardware] = append(alike[p.hardware], p)
		}
	}
	before := r.All()
	maps.DeleteFunc(alike, func(hardware string, ports []Port) bool {
		known := slices.ContainsFunc(before, func(x Route) bool { return x.Hardware == hardware })
		return hardware == "" || len(ports) == 1 && !known
	})
	sights := map[string]sight{}
	if thorough || !slices.Equal(instances, r.settled) {
		r.settled = instances
		for _, s := range r.look(r.Enabled(slices.Concat(slices.Collect(maps.Values(alike))...))) {
			if sights[s.device] = s; s.unreadable() && !slices.ContainsFunc(before, func(x Route) bool {
				return x.has(s.device)
			}) {
				r.settled = nil
			}
		}
	}
	var all []Route
	for _, hardware := range slices.Sorted(maps.Keys(alike)) {
		all = append(all, byDisk(hardware, alike[hardware], before, sights)...)
	}
	r.publish(all, ports)
	for i, device := range names {
		names[i] = r.NameOf(device)
	}
	return names
}

// byDisk groups ports that have one WWID. There may be several: cheap enclosures all claim the same WWID.
func byDisk(hardware string, ports []Port, before []Route, sights map[string]sight) (all []Route) {
	for _, x := range before {
		if x.Hardware == hardware && !overwritten(x, sights) {
			all = append(all, x)
		}
	}
	known, members := len(all), map[ondisk.ID][]Port{}
	var silent []Port
	for _, p := range ports {
		// A path stays with its disk whatever it shows. iod reports it as the wrong disk.
		was := slices.IndexFunc(all, func(x Route) bool {
			return slices.ContainsFunc(x.Ports, func(o Port) bool { return o.instance == p.instance })
		})
		switch s, asked := sights[p.Device]; {
		case was >= 0:
			members[all[was].Disk] = append(members[all[was].Disk], p)
		case !asked && len(sights) > 0 || s.unreadable():
			silent = append(silent, p)
		case asked && s.err == nil:
			if !slices.ContainsFunc(all, func(x Route) bool { return s.shows(x.Disk) }) {
				all = append(all, Route{Disk: s.header.Disk, Hardware: hardware})
			}
			members[s.header.Disk] = append(members[s.header.Disk], p)
		}
	}
	if len(all) == 1 { // they may hold writes to it, so iod needs their locks
		members[all[0].Disk] = append(members[all[0].Disk], silent...)
	}
	var routes []Route
	for i, x := range all {
		if found := members[x.Disk]; len(found) > 1 || len(found) == 1 && i < known {
			routes = append(routes, x.with(found, sights))
		}
	}
	return routes
}

// overwritten: paths of a route answer, and none shows its disk any more.
func overwritten(x Route, sights map[string]sight) (answers bool) {
	for _, p := range x.Ports {
		if s, asked := sights[p.Device]; asked && s.shows(x.Disk) {
			return false
		} else if asked && !s.unreadable() {
			answers = true
		}
	}
	return answers
}

func (x Route) with(ports []Port, sights map[string]sight) Route {
	x.Ports = slices.SortedFunc(slices.Values(ports), func(a, b Port) int { return cmp.Compare(a.Device, b.Device) })
	if len(sights) > 0 {
		x.Faults = map[string]error{}
	}
	for _, p := range ports {
		if s, asked := sights[p.Device]; asked {
			if x.Faults[p.Device] = s.fault(x.Disk, 0); s.shows(x.Disk) {
				x.Header = s.header
			}
		}
	}
	return x
}

// publish the result of a survey, and name the routes that are new.
func (r *Routes) publish(all []Route, ports []Port) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, x := range all {
		inUse := slices.ContainsFunc(r.all, func(o Route) bool { return o.Disk == x.Disk && len(o.Ports) > 0 })
		others := !x.has(x.Name) && slices.ContainsFunc(ports, func(p Port) bool { return p.Device == x.Name })
		if !inUse && others { // a restored name
			all[i].Name = ""
		}
	}
	for i, x := range all {
		if x.Name != "" {
			continue
		}
		p := x.Ports[max(0, slices.IndexFunc(x.Ports, func(p Port) bool { return p.Device == r.called[x.Disk] }))]
		if slices.ContainsFunc(all, func(o Route) bool { return o.Name == p.Device }) {
			all[i].Name = p.byNumber()
		} else {
			all[i].Name = p.Device
		}
	}
	r.all, r.ports = all, ports
}
