package vxvm

import (
	"cmp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func vxsnap() vxTool {
	// Volumes track changes from their first snapshot to their last.
	exists := func(x *vxCall) error {
		_, err := x.showVolume(x.operands[0])
		return err
	}
	return vxTool{Name: "vxsnap", short: "Make and use snapshots", native: "snapshot", options: "bfq",
		Forms: []vxForm{
			{"[-b] prepare VOLUME", exists},
			{"[-f] unprepare VOLUME", exists},
			{"[-b] addmir VOLUME" + VxStorage, (*vxCall).mirror},
			{"snapwait VOLUME", (*vxCall).snapwait},
			{"[-f] make TUPLE...", vxInGroup((*vxCall).makeSnapshots)},
			{"syncwait SNAPSHOT", vxInGroup((*vxCall).syncwait)},
			{"refresh SNAPSHOT [source=VOLUME]", vxOfSnapshot("snapshot refresh")},
			{"[-b] reattach SNAPSHOT [source=VOLUME]", (*vxCall).reattach},
			{"[-f] restore VOLUME source=SNAPSHOT", vxInGroup((*vxCall).restore)},
			{"dis SNAPSHOT", vxOfSnapshot("snapshot dissociate")},
			{"[-q] list", vxInGroup((*vxCall).listSnapshots)},
		},
		instead: map[string]string{
			"rmmir":      "holdfast plex remove removes a mirror",
			"print":      "holdfast snapshot list shows what each snapshot holds",
			"split":      "holdfast snapshot dissociate makes an ordinary volume of a snapshot",
			"syncpause":  "holdfast task pause pauses the filling of a snapshot",
			"syncresume": "holdfast task resume resumes the filling of a snapshot",
		}}
}

func vxassistSnapshots() []vxForm {
	return []vxForm{
		{"[-b] snapstart VOLUME" + VxStorage, (*vxCall).mirror},
		{"snapwait VOLUME", (*vxCall).snapwait},
		{"[-f] snapshot VOLUME [SNAPSHOT]", vxInGroup(func(x *vxCall) error {
			names := append(x.operands, "SNAP-"+x.operands[0])
			return x.createSnapshots(&v1.CreateSnapshotsRequest{Kind: "mirror",
				Sources: &v1.SnapshotSources{Volumes: names[:1]}, Names: map[string]string{names[0]: names[1]}})
		})},
		{"[-b] snapback SNAPSHOT", (*vxCall).reattach},
		{"snapclear SNAPSHOT", vxOfSnapshot("snapshot dissociate")},
	}
}

func (x *vxCall) snapwait() error {
	v, err := x.showVolume(x.operands[0])
	if err != nil {
		return err
	}
	return x.awaitPlexes(v)
}

// vxTuple describes one snapshot of vxsnap make. At most one of its optional parts decides the kind.
const vxTuple = "source=VOLUME newvol=NAME [cache=CACHE] [plex=PLEX] [nmirror=1]"

func (x *vxCall) makeSnapshots() error {
	q := &v1.CreateSnapshotsRequest{Sources: &v1.SnapshotSources{}, Names: map[string]string{}}
	for i, text := range x.operands {
		var tuple vxCall
		_, fault := tuple.match(vxTuple, strings.Split(text, "/"))
		t, kind := tuple.attributes, "mirror"
		if len(t) == 2 {
			kind = "full"
		} else if t["cache"] != "" {
			kind = "space-optimised"
		}
		switch {
		case fault != "":
		case len(t) > 3 || cmp.Or(t["nmirror"], "1") != "1":
			fault = "give at most one of cache=, plex= and nmirror=1"
		case i > 0 && (kind != q.Kind || t["cache"] != q.Cache || q.Names[t["source"]] != ""):
			fault = "snapshots of one moment need different sources, and the same kind and cache"
		case t["plex"] != "" && len(x.operands) > 1:
			fault = "plex= works for one volume at a time; use nmirror=1"
		}
		if fault != "" {
			return &kit.Failure{Code: errcode.Usage, Message: "vxsnap: " + text + ": " + fault,
				Next: "write source=VOLUME/newvol=NAME, or see holdfast volume snapshot --help"}
		}
		if t["plex"] != "" {
			_, plex, err := x.plex(t["source"], t["plex"])
			if err != nil {
				return err
			}
			q.Plex = &plex
		}
		q.Kind, q.Cache, q.Names[t["source"]] = kind, t["cache"], t["newvol"]
		q.Sources.Volumes = append(q.Sources.Volumes, t["source"])
	}
	return x.createSnapshots(q)
}

// createSnapshots also attaches them: scripts go on with mount.
func (x *vxCall) createSnapshots(q *v1.CreateSnapshotsRequest) error {
	q.Group, q.Force = x.group(), x.has("f")
	if _, err := kit.Call(x.ctx, x.v.Client, x.v.Snapshots.Create, q); err != nil {
		return err
	}
	for _, source := range q.Sources.Volumes {
		if err := x.native("volume attach", nil, x.qualified(q.Names[source])); err != nil {
			return err
		}
	}
	return nil
}

// snapshot finds one, and checks that it is of the source that the caller believes, if that is not empty.
func (x *vxCall) snapshot(name, source string) (*v1.SnapshotInfo, error) {
	m, err := kit.Call(x.ctx, x.v.Client, x.v.Snapshots.List, &v1.ListSnapshotsRequest{Group: x.group()})
	if err != nil {
		return nil, err
	}
	i := slices.Index(kit.NamesOf(m.GetSnapshots()), name)
	if i < 0 {
		return nil, tool.NotListed("snapshot", name, "holdfast snapshot list")
	}
	if of := m.Snapshots[i].GetSource(); source != "" && source != of {
		return nil, kit.Usage("%s is a snapshot of %s, not of %s", name, of, source)
	}
	return m.Snapshots[i], nil
}

func vxOfSnapshot(command string) func(*vxCall) error {
	return vxInGroup(func(x *vxCall) error {
		if _, err := x.snapshot(x.operands[0], x.attributes["source"]); err != nil {
			return err
		}
		return x.native(command, nil, x.qualified(x.operands[0]))
	})
}

func (x *vxCall) reattach() error { return vxOfSnapshot("snapshot reattach " + x.waitFlag())(x) }

func (x *vxCall) restore() error {
	s, err := x.snapshot(x.attributes["source"], x.operands[0])
	if err != nil {
		return err
	}
	q := &v1.RestoreSnapshotsRequest{Group: x.group(), Snapshots: []string{s.GetName()}, Force: x.has("f")}
	_, err = kit.Call(x.ctx, x.v.Client, x.v.Snapshots.Restore, q)
	return err
}

func (x *vxCall) syncwait() error {
	for ; ; x.pause(kit.PollEvery) {
		s, err := x.snapshot(x.operands[0], "")
		if err != nil || s.GetState() == states.SnapshotReady {
			return err
		}
		if s.GetState() != states.SnapshotFilling && s.GetState() != states.SnapshotRestoring {
			return &kit.Failure{Code: errcode.Failed, Message: "snapshot " + s.GetName() + " is " + s.GetState(),
				Next: "holdfast snapshot list says why"}
		}
	}
}

func (x *vxCall) listSnapshots() error {
	m, err := kit.Call(x.ctx, x.v.Client, x.v.Snapshots.List, &v1.ListSnapshotsRequest{Group: x.group()})
	if err != nil {
		return err
	}
	kinds := map[string]string{"space-optimised": "spaceopt", "full": "fullinst", "mirror": "mirbrk"}
	rows := [][]string{{"NAME", "DG", "OBJTYPE", "SNAPTYPE", "PARENT", "PARENTDG", "SNAPDATE", "STATE"}}
	for _, s := range m.GetSnapshots() {
		rows = append(rows, []string{s.GetName(), s.GetGroup(), "vol", kinds[s.GetKind()], s.GetSource(), s.GetGroup(),
			s.GetTaken().AsTime().Local().Format("2006/01/02 15:04"), s.GetState()})
	}
	x.list(rows)
	return nil
}
