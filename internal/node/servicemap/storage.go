package servicemap

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
)

func (g *graph) addStorage() {
	for _, dg := range g.Storage.Groups {
		for _, d := range dg.Disks {
			g.addDisk(d)
		}
		for _, v := range dg.Volumes {
			g.addVolume(v)
		}
	}
	for _, s := range g.Storage.Snapshots {
		p := g.volume(s.Group + "/" + s.Name)
		p.Detail = s.Kind + " snapshot"
		if len(p.Needs) > 0 && s.State == states.SnapshotReady {
			continue // it has all of its blocks
		}
		for _, name := range []string{s.Source, s.Cache} {
			if name != "" {
				p.needs(1, g.volume(s.Group+"/"+name))
			}
		}
	}
}

func (g *graph) addMounts() {
	for _, m := range g.Mounts {
		p := g.part("filesystem", m.Point)
		p.State, p.Detail, p.mountPoint = healthy, m.Type, m.Point
		volume := g.volume(m.Volume)
		p.needs(1, volume)
		if !volume.works() {
			p.State = failed
		}
	}
}

// volume by its name GROUP/VOLUME, whether or not a volume manager knows it.
func (g *graph) volume(name string) *part {
	p := g.part("volume", name)
	if p.aliases == nil {
		p.aliases = append(strings.Split(name, "/"), "/dev/holdfast/"+name)
		p.Condition = "no imported disk group has it"
	}
	return p
}

var volumeStates = map[v1.VolumeState]v1.MapPart_State{
	v1.VolumeState_VOLUME_STATE_HEALTHY: healthy, v1.VolumeState_VOLUME_STATE_DEGRADED: degraded,
	v1.VolumeState_VOLUME_STATE_SYNCING: degraded, v1.VolumeState_VOLUME_STATE_STOPPED: offline,
	v1.VolumeState_VOLUME_STATE_FAILED: failed,
}

func (g *graph) addVolume(v *v1.VolumeInfo) {
	p := g.volume(v.Group + "/" + v.Name)
	p.State, p.Detail, p.Condition = cmp.Or(volumeStates[v.State], unknown), v.Layout, strings.Join(v.Conditions, "; ")
	p.auxiliary = v.Role != ""
	if source, ok := strings.CutSuffix(p.Name, ".snaplog"); ok && v.Role == states.VolumeLog {
		g.volume(source).needs(1, p)
	}
	var mirror []*part
	for i, plex := range v.Plexes {
		one := g.part("copy", fmt.Sprintf("%s/%s:%d", v.Group, plex.Volume, plex.Number))
		if one.State = healthy; plex.State != states.PlexActive {
			one.State, one.Condition = offline, strings.TrimSuffix(plex.State+": "+plex.Reason, ": ")
		}
		if plex.State == states.PlexIOFail {
			one.State = failed
		}
		for _, name := range plex.Disks {
			one.needs(1, g.part("disk", v.Group+"/"+name))
		}
		// A layered volume needs a copy of each of its mirrors.
		if mirror = append(mirror, one); i+1 == len(v.Plexes) || v.Plexes[i+1].Volume != plex.Volume {
			p.needs(1, mirror...)
			mirror = nil
		}
	}
}

var pathStates = map[string]v1.MapPart_State{
	"active": healthy, "standby": healthy, "unused": healthy, "unstable": degraded, "disabled": offline,
}

func (g *graph) addDisk(d *v1.DiskInfo) {
	p := g.part("disk", d.Group+"/"+d.Name)
	p.State, p.Condition, p.aliases = healthy, d.Fault, []string{d.Name, d.Group, d.Id}
	if d.State != v1.DiskState_DISK_STATE_ONLINE {
		p.State = failed
	} else if d.Failing {
		p.State, p.Condition = degraded, cmp.Or(d.Fault, "it is failing")
	}
	var host []*part // one or none
	prefix := ""
	for _, domain := range d.Domains {
		if name, ok := strings.CutPrefix(domain, "host="); ok && g.byID["node:"+name] != nil {
			host, prefix = []*part{g.part("node", name)}, name+":"
		}
	}
	if d.Path == "" {
		p.needs(1, host...)
		return
	}
	ways := []*v1.PathInfo{{Device: strings.TrimPrefix(d.Path, prefix), State: "active"}}
	if p.State == failed {
		ways[0].State = "failed"
	}
	if i := slices.IndexFunc(g.Storage.Multipath, func(m *v1.MultipathDisk) bool { return m.Id == d.Id }); i >= 0 {
		ways, p.Detail = g.Storage.Multipath[i].Paths, g.Storage.Multipath[i].Policy
	}
	var paths []*part
	for _, way := range ways {
		path := g.part("path", prefix+way.Device)
		path.State, path.Detail = cmp.Or(pathStates[way.State], failed), way.Controller
		if path.State != healthy {
			path.Condition, p.State = way.Reason, max(p.State, degraded)
		}
		path.needs(1, host...)
		paths, p.aliases = append(paths, path), append(p.aliases, way.Device)
	}
	p.needs(1, paths...)
}
