package volumes

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// snapshotRoom is what each disk has for logs, caches and full-sized snapshots.
const snapshotRoom = 40 * layout.Unit

// A picture is what a snapshot must show.
type picture struct {
	// Its moment lies between these two times of the history. end is 0 until it is known to exist.
	call, end int64
	// data as it was read first.
	data []byte
	// scheduled is the identity of a snapshot that a schedule has taken. Another one of the same second has its name.
	scheduled []byte
}

// operator does what people do with snapshots, while this node is the master. After the faults it deletes them all.
func (v *vold) operator() {
	w := v.w
	for v.Sleep(context.Background(), time.Duration(1+w.luck.IntN(1000))*time.Millisecond) {
		if w.server != v.host || !w.m.Lease(v.i) {
			continue
		}
		all := layout.Snapshots(w.newest().Config)
		for _, s := range all {
			v.inspect(s)
		}
		switch {
		case w.healed > 0:
			v.try("", &v1.DeleteScheduleRequest{Group: groupName, Name: "often"})
			for _, s := range slices.Backward(all) {
				v.discard(s)
			}
		case w.luck.IntN(4) >= len(all):
			v.take("v", []string{"space-optimised", "space-optimised", "full", "mirror"}[w.luck.IntN(4)],
				&picture{call: w.history.tick()})
		default:
			v.handle(all[w.luck.IntN(len(all))])
		}
	}
}

// try a command, and count it if it succeeds.
func (v *vold) try(what string, q proto.Message) bool {
	_, err := v.manager.Do(context.Background(), manager.Caller{Local: true}, q)
	if v.tell("%s%v: %v", proto.MessageName(q).Name(), snapshotsOf(q), err); err == nil && what != "" {
		v.w.m.Count("snapshot." + what)
	}
	return err == nil
}

// snapshotsOf a command, for the story. The text of a whole message differs from build to build.
func snapshotsOf(q proto.Message) any {
	switch q := q.(type) {
	case *v1.CreateSnapshotsRequest:
		return []any{q.Kind, q.Names}
	case interface{ GetSnapshots() []string }:
		return q.GetSnapshots()
	}
	return ""
}

func (v *vold) take(source, kind string, p *picture) (name string, ok bool) {
	name = fmt.Sprint("s", v.w.history.tick())
	v.w.pictures[name] = p
	ok = v.try(kind, &v1.CreateSnapshotsRequest{
		Group: groupName, Sources: &v1.SnapshotSources{Volumes: []string{source}}, Kind: kind,
		Names: map[string]string{source: name},
	})
	if ok {
		p.end = cmp.Or(p.end, v.w.history.tick())
	}
	return name, ok
}

func (v *vold) discard(s *recordpb.Volume) {
	if s.Snapshot.Kind == layout.BrokenOff {
		v.try("reattached", &v1.ReattachSnapshotsRequest{Group: groupName, Snapshots: []string{s.Name}})
		return
	}
	// While the only disk fails, errors are saved in place of blocks. A restore that needs those can't end.
	q := &v1.DeleteSnapshotsRequest{Group: groupName, Snapshots: []string{s.Name}}
	if !v.try("deleted", q) && v.w.healed > 0 && v.w.hosts[0].disk.erred {
		q.Force = true
		v.try("given up", q)
	}
}

// handle a snapshot in some way. One whose content is in doubt after a failure has no picture any more.
func (v *vold) handle(s *recordpb.Volume) {
	w := v.w
	p := w.pictures[s.Name]
	switch n := w.luck.IntN(16); {
	case p == nil || n < 7 || s.ReadOnly || !bytes.Equal(s.Snapshot.Source, volumeID[:]):
		v.discard(s)
	case n == 7:
		v.try("scheduled", &v1.SetScheduleRequest{
			Group: groupName, Name: "often", Sources: &v1.SnapshotSources{All: true}, Keep: 1,
			Every: durationpb.New(3 * time.Second),
		})
	case n < 12:
		call := w.history.tick()
		delete(w.pictures, s.Name)
		if v.try("refreshed", &v1.RefreshSnapshotsRequest{Group: groupName, Snapshots: []string{s.Name}}) {
			w.pictures[s.Name] = &picture{call: call, end: w.history.tick()}
		}
	default: // a snapshot is the one to be restored, since the users of the volume would be cut off
		child, ok := v.take(s.Name, "space-optimised", p)
		if !ok {
			delete(w.pictures, child)
			return
		}
		delete(w.pictures, s.Name)
		q := &v1.RestoreSnapshotsRequest{Group: groupName, Snapshots: []string{child}, NoUndo: true, Force: true}
		if v.transfer(s, block.Write, bytes.Repeat([]byte{0xff}, volumeSize/2)) == nil && v.try("restored", q) {
			w.pictures[s.Name] = p
		}
	}
}

// transfer data to or from the beginning of a snapshot, as a client of its socket does.
func (v *vold) transfer(s *recordpb.Volume, op block.Op, data []byte) error {
	ctx, cancel := v.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, err := askIod(ctx, v, func(d *iod, answer func(any, error)) {
		served, err := d.path.Find(s.Id)
		if err != nil || len(d.exports[served]) == 0 {
			answer(nil, errNoAnswer)
			return
		}
		submit(served, block.Request{Op: op, Length: int64(len(data)), Data: data}, func(e error) { answer(nil, e) })
	})
	return err
}

// inspect a snapshot: V10.
func (v *vold) inspect(s *recordpb.Volume) {
	w := v.w
	if p := w.pictures[s.Name]; s.Snapshot.Schedule != "" && (p == nil || !bytes.Equal(p.scheduled, s.Id)) {
		w.pictures[s.Name] = &picture{scheduled: s.Id}
	}
	p, data := w.pictures[s.Name], make([]byte, volumeSize)
	if p == nil {
		return
	}
	p.end = cmp.Or(p.end, w.history.tick())
	if v.transfer(s, block.Read, data) != nil || w.server != v.host || !w.m.Lease(v.i) || w.pictures[s.Name] != p {
		return
	}
	w.m.Count("snapshot.judged")
	if p.data == nil {
		p.data = data
		if why := w.history.contradicts(p); why != "" {
			w.m.Fail("V10", "snapshot %s shows no moment of the volume: %s", s.Name, why)
		}
		return
	}
	var changes []string
	for at := 0; at < volumeSize; at += blockSize {
		if was, is := p.data[at:][:blockSize], data[at:][:blockSize]; !bytes.Equal(was, is) {
			changes = append(changes, fmt.Sprintf("block %d had %d, and has %d", at/blockSize,
				int64(binary.LittleEndian.Uint64(was)), int64(binary.LittleEndian.Uint64(is))))
		}
	}
	if len(changes) > 0 {
		w.m.Fail("V10", "snapshot %s has changed by itself in %d blocks: %s", s.Name, len(changes), changes[0])
	}
}

// contradicts says why no power cut within a picture's time could have left its data; "": one could.
func (h *history) contradicts(p *picture) string {
	moment, shown := p.call, make([]*written, blocks)
	for b := range blocks {
		value := binary.LittleEndian.Uint64(p.data[b*blockSize:])
		i := slices.IndexFunc(h.blocks[b].writes, func(x *written) bool { return x.value == value && x.call < p.end })
		if i >= 0 {
			shown[b] = h.blocks[b].writes[i]
			moment = max(moment, shown[b].call)
		} else if value != 0 {
			return fmt.Sprintf("block %d has %d, which nobody had written by then", b, value)
		}
	}
	for b, has := range shown {
		for _, x := range h.blocks[b].writes {
			if x.flushed > 0 && x.flushed < moment && (has == nil || has.end > 0 && has.end < x.call) {
				return fmt.Sprintf("block %d lacks write %d, which was durable before", b, x.value)
			}
		}
	}
	return ""
}
