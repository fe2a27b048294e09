package vxvm

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

// A vxRecord is an object in the three formats of vxprint.
type vxRecord struct {
	kind *vxKind
	name string
	// common is ASSOC, KSTATE, LENGTH, PLOFFS and STATE; typed has the kind's columns; long has whole lines.
	common      [5]string
	typed, long []string
	below       []*vxRecord
}

func vxRecords(g *v1.ShowDiskGroupResponse) ([]*vxRecord, error) {
	name, id := g.GetGroup().GetName(), g.GetGroup().GetId()
	all := []*vxRecord{{kind: vxGroupKind, name: name, common: [5]string{name},
		typed: []string{"default", "default", "", id}, long: []string{"info: dgid=" + id}}}
	for _, m := range g.GetMaps() {
		all = append(all, vxDiskRecord(vxDisk(g, m.GetDisk()), m))
	}
	for _, v := range g.GetVolumes() {
		tree, err := vxTree(g, v.GetName())
		if err != nil {
			return nil, err
		}
		all = append(all, vxVolume{g, v}.volume(tree))
	}
	return all, nil
}

func vxTree(g *v1.ShowDiskGroupResponse, volume string) (*v1.VolumeTree, error) {
	for _, t := range g.GetTrees() {
		if t.GetName() == volume {
			return t, nil
		}
	}
	return nil, &kit.Failure{Code: errcode.Conflict, Message: "vold does not describe the layout of " + volume,
		Next: "if it runs an older program, holdfast upgrade replaces it; otherwise try again"}
}

func vxDisk(g *v1.ShowDiskGroupResponse, name string) *v1.DiskInfo {
	for _, d := range g.GetDisks() {
		if d.GetName() == name {
			return d
		}
	}
	return nil
}

func vxDiskRecord(d *v1.DiskInfo, m *v1.DiskMap) *vxRecord {
	var private, public int64
	for _, u := range m.GetUses() {
		private, public = m.Uses[0].GetOffset(), public+u.GetLength()
	}
	state := ""
	switch {
	case d.GetState() == v1.DiskState_DISK_STATE_REMOVED:
		state = "REMOVED"
	case d.GetState() != v1.DiskState_DISK_STATE_ONLINE:
		state = "NODEVICE"
	case d.GetFailing():
		state = "FAILING"
	case d.GetSpare():
		state = "SPARE"
	case d.GetReserve():
		state = "RESERVED"
	}
	return &vxRecord{kind: vxDiskKind, name: m.GetDisk(),
		common: [5]string{vxDevice(d), "", sectors(public), "", state},
		typed:  []string{vxDevice(d), "auto", sectors(private), sectors(public), state},
		long: []string{"info: diskid=" + d.GetId(), "assoc: device=" + vxDevice(d) + " type=auto",
			"flags: " + vxDiskStatus(d), "devinfo: publen=" + sectors(public) + " privlen=" + sectors(private)}}
}

// vxVolume makes the records of one volume and of its layers.
type vxVolume struct {
	group *v1.ShowDiskGroupResponse
	info  *v1.VolumeInfo
}

func (v vxVolume) volume(t *v1.VolumeTree) *vxRecord {
	kernel, state, length := "ENABLED", "ACTIVE", sectors(t.GetSize())
	if kit.IsDisabled(v.info) {
		kernel = "DISABLED"
	}
	if v.info.GetState() == v1.VolumeState_VOLUME_STATE_STOPPED {
		state = "CLEAN"
	}
	use := "fsgen"
	if vxInternal(v.info) {
		use = "gen"
	}
	policy, preferred, _ := strings.Cut(strings.ToUpper(v.info.GetReadPolicy()), ":")
	if n, err := strconv.ParseUint(preferred, 10, 32); err == nil {
		preferred = vxPlexName(t.GetName(), uint32(n))
	}
	r := &vxRecord{kind: vxVolumeKind, name: t.GetName(), common: [5]string{use, kernel, length, "", state},
		typed: []string{"", kernel, state, length, policy, preferred, use}}
	var plexes []string
	for _, p := range t.GetPlexes() {
		plex := v.plex(t, p)
		r.below, plexes = append(r.below, plex), append(plexes, plex.name)
	}
	r.long = []string{"info: len=" + length, "type: usetype=" + use, "state: state=" + state + " kernel=" + kernel,
		"assoc: plexes=" + strings.Join(plexes, ","), "policies: read=" + policy}
	if device, _, _ := strings.Cut(volumecmd.BlockDevice(v.info), " "); device != "" &&
		t.GetName() == v.info.GetName() {
		r.long = append(r.long, "device: path="+device)
	}
	return r
}

func (v vxVolume) plexState(name string) (kernel, state, mode string) {
	p := vxFindPlex(v.info, name) // the plex above the layers has no state of its own
	kernel, state, mode = "ENABLED", strings.ToUpper(cmp.Or(p.GetState(), "active")), "RW"
	switch state {
	case "IOFAIL", "STALE", "OFFLINE":
		kernel = "DETACHED"
	case "RETURNING":
		state, mode = "STALE", "WO"
	case "TEMP":
		mode = "WO"
	}
	if kit.IsDisabled(v.info) {
		kernel = "DISABLED"
	}
	for _, disk := range p.GetDisks() {
		if vxDisk(v.group, disk).GetState() != v1.DiskState_DISK_STATE_ONLINE {
			kernel, state = "DISABLED", "NODEVICE"
		}
	}
	return kernel, state, mode
}

func (v vxVolume) plex(t *v1.VolumeTree, p *v1.PlexTree) *vxRecord {
	name, length := vxPlexName(t.GetName(), p.GetNumber()), sectors(t.GetSize())
	kernel, state, mode := v.plexState(name)
	layout, shape, details := "CONCAT", "", ""
	if n, width := p.GetColumns(), p.GetStripeUnit()/vxSector; n > 1 {
		layout, shape, details = "STRIPE", fmt.Sprint(n, "/", width), fmt.Sprint(" columns=", n, " width=", width)
	}
	r := &vxRecord{kind: vxPlexKind, name: name, common: [5]string{t.GetName(), kernel, length, "", state},
		typed: []string{t.GetName(), kernel, state, length, layout, shape, mode},
		long: []string{"info: len=" + length, "type: layout=" + layout + details,
			"state: state=" + state + " kernel=" + kernel, "assoc: vol=" + t.GetName()}}
	for i, piece := range p.GetPieces() {
		place := sectors(piece.GetOffset())
		if p.GetColumns() > 1 {
			place = fmt.Sprint(piece.GetColumn(), "/", place)
		}
		if piece.GetVolume() != nil {
			r.below = append(r.below, v.subvolume(fmt.Sprintf("%s-S%02d", t.GetName(), i+1), name, place, piece))
		} else {
			r.below = append(r.below, v.subdisk(name, place, piece))
		}
	}
	return r
}

func (v vxVolume) subvolume(name, plex, place string, p *v1.PlexPiece) *vxRecord {
	t, length, active := p.GetVolume(), sectors(p.GetLength()), 0
	for _, below := range t.GetPlexes() {
		if _, state, _ := v.plexState(vxPlexName(t.GetName(), below.GetNumber())); state == "ACTIVE" {
			active++
		}
	}
	kernel := "ENABLED"
	if active == 0 {
		kernel = "DISABLED"
	}
	return &vxRecord{kind: vxSubvolumeKind, name: name, below: []*vxRecord{v.volume(t)},
		common: [5]string{plex, kernel, length, sectors(p.GetOffset())},
		typed:  []string{plex, t.GetName(), "1", length, place, fmt.Sprint(active, "/", len(t.Plexes)), kernel[:3]},
		long:   []string{"info: volume=" + t.GetName() + " len=" + length, "assoc: plex=" + plex + " offset=" + place}}
}

// subdisk is named by its place among the data on its disk. Holdfast stores no names for them.
func (v vxVolume) subdisk(plex, place string, p *v1.PlexPiece) *vxRecord {
	number, offset := 0, ""
	for _, m := range v.group.GetMaps() {
		if m.GetDisk() != p.GetDisk() {
			continue
		}
		for _, u := range m.GetUses() {
			if u.GetKind() == "data" && u.GetOffset() <= p.GetDiskOffset() {
				number, offset = number+1, sectors(p.GetDiskOffset()-m.Uses[0].GetOffset())
			}
		}
	}
	disk, length := vxDisk(v.group, p.GetDisk()), sectors(p.GetLength())
	kernel, state, mode := "ENABLED", "", "ENA"
	if disk.GetState() != v1.DiskState_DISK_STATE_ONLINE {
		kernel, state, mode = "DISABLED", "NODEVICE", "NDEV"
	}
	return &vxRecord{kind: vxSubdiskKind, name: fmt.Sprintf("%s-%02d", p.GetDisk(), number),
		common: [5]string{plex, kernel, length, sectors(p.GetOffset()), state},
		typed:  []string{plex, p.GetDisk(), offset, length, place, vxDevice(disk), mode},
		long: []string{"info: disk=" + p.GetDisk() + " offset=" + offset + " len=" + length,
			"assoc: plex=" + plex + " offset=" + place}}
}
