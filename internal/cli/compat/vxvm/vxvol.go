package vxvm

import (
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func vxvol() vxTool {
	named := func(command string) func(*vxCall) error {
		return vxEach(func(x *vxCall, volume string) error {
			return x.native(command, x.flagIf("f", "--force"), x.qualified(volume))
		})
	}
	all := func(command string, stopped bool) func(*vxCall) error {
		return vxInGroup(func(x *vxCall) error {
			m, err := kit.Call(x.ctx, x.v.Client, x.v.Volumes.List, &v1.ListVolumesRequest{Group: x.group()})
			if err != nil {
				return err
			}
			for _, v := range m.GetVolumes() {
				if !vxInternal(v) && stopped == (v.GetState() == v1.VolumeState_VOLUME_STATE_STOPPED) {
					x.operands = append(x.operands, v.GetName())
				}
			}
			return named(command)(x)
		})
	}
	return vxTool{Name: "vxvol", short: "Start and stop volumes", native: "volume", options: "f",
		Forms: []vxForm{
			{"[-f] start VOLUME...", named("volume start")},
			{"[-f] stop VOLUME...", named("volume stop")},
			{"startall", all("volume start", true)},
			{"stopall", all("volume stop", false)},
			{"rdpol round VOLUME", func(x *vxCall) error { return x.readPolicy("round") }},
			{"rdpol select VOLUME", func(x *vxCall) error { return x.readPolicy("select") }},
			{"rdpol prefer VOLUME PLEX", func(x *vxCall) error {
				_, plex, err := x.plex(x.operands[0], x.operands[1])
				if err != nil {
					return err
				}
				return x.readPolicy(fmt.Sprint("prefer:", plex))
			}},
		},
		instead: map[string]string{
			"set":    "holdfast volume set changes policies, holdfast volume resize the length",
			"resync": "holdfast volume scrub compares and repairs all copies",
			"init":   "new volumes need no initialization; holdfast volume start --force accepts a stale copy",
		}}
}

func (x *vxCall) readPolicy(policy string) error {
	return x.native("volume set", []string{"--read-policy=" + policy}, x.qualified(x.operands[0]))
}

func vxplex() vxTool {
	change := func(command string) func(*vxCall) error {
		return vxEach(func(x *vxCall, name string) error {
			volume, plex, err := x.plex("", name)
			if err != nil {
				return err
			}
			return x.native(command, nil, volume, fmt.Sprint(plex))
		})
	}
	return vxTool{Name: "vxplex", short: "Attach, detach and remove plexes", native: "plex", options: "bo:",
		Forms: []vxForm{
			{"[-b] att VOLUME PLEX", (*vxCall).attachPlex},
			{"det PLEX...", change("plex detach")},
			{"[-o rm] dis PLEX...", func(x *vxCall) error {
				if x.options["o"] != "rm" {
					return kit.Usage("a plex cannot exist without a volume: -o rm removes it, and " +
						"holdfast volume snapshot makes a volume of it")
				}
				return change("plex remove")(x)
			}},
		},
		instead: map[string]string{
			"mv": "holdfast volume move copies a plex to other disks",
			"cp": "holdfast volume snapshot makes a copy of a volume",
		}}
}

func (x *vxCall) attachPlex() error {
	volume, plex, err := x.plex(x.operands[0], x.operands[1])
	if err != nil {
		return err
	}
	m, err := kit.Call(x.ctx, x.v.Client, x.v.Volumes.SetPlex,
		&v1.SetPlexRequest{Volume: volume, Plex: plex, Online: true})
	if err != nil {
		return err
	}
	return x.awaitPlexes(m.GetVolume(), x.operands[1])
}

// plex finds one by the name that vxprint shows, in the volume of that name or in any.
func (x *vxCall) plex(of, name string) (volume string, number uint32, _ error) {
	groups, err := x.showGroups()
	if err != nil {
		return "", 0, err
	}
	for _, g := range groups {
		for _, v := range g.GetVolumes() {
			p := vxFindPlex(v, name)
			if p == nil || of != "" && of != v.GetName() {
				continue
			}
			if volume != "" {
				return "", 0, kit.Usage("several volumes have a plex %s: use -g, or holdfast plex", name)
			}
			volume, number = v.GetGroup()+"/"+v.GetName(), p.GetNumber()
			for _, other := range v.GetPlexes() {
				if other.GetVolume() != p.GetVolume() {
					return "", 0,
						kit.Usage("plex %s cannot change alone: holdfast plex changes plex %d in all columns "+
							"of %s", name, number, volume)
				}
			}
		}
	}
	if volume == "" {
		return "", 0, tool.NotListed("plex", name, "holdfast vxprint -p")
	}
	return volume, number, nil
}

// vxPlexName counts from 1, as the original does.
func vxPlexName(volume string, number uint32) string { return fmt.Sprintf("%s-%02d", volume, number+1) }

func vxFindPlex(v *v1.VolumeInfo, name string) *v1.PlexInfo {
	for _, p := range v.GetPlexes() {
		if vxPlexName(p.GetVolume(), p.GetNumber()) == name {
			return p
		}
	}
	return nil
}

// vxInternal volumes serve snapshots, and hold no file system.
func vxInternal(v *v1.VolumeInfo) bool {
	return v.GetRole() == states.VolumeCache || v.GetRole() == states.VolumeLog
}

func vxCopying(p *v1.PlexInfo) bool {
	return p.GetState() == states.PlexTemp || p.GetState() == states.PlexReturning
}
