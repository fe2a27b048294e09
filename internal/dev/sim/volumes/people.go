package volumes

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
)

// deadline of an agent's call.
const deadline = 20 * time.Second

// command of a person at this node.
func (v *vold) command(q proto.Message) (proto.Message, error) {
	return v.manager.Do(context.Background(), manager.Caller{}, q)
}

// asAgent asks as a resource's agent does, whose failure is a fault of its group: V7. rules are the words of refusals
// that no waiting ends.
func (v *vold) asAgent(q proto.Message, rules ...string) bool {
	began := v.Now()
	_, err := v.manager.Do(context.Background(), manager.Caller{Local: true, Within: deadline}, q)
	says := func(words string) bool { return strings.Contains(err.Error(), words) }
	if took := v.Now() - began; err != nil && took < deadline-2*time.Second && !slices.ContainsFunc(rules, says) {
		v.w.m.Fail("V7", "%s on %s fails after %v of %v: %v", proto.MessageName(q), v.name, took, deadline, err)
	}
	return err == nil
}

// agent keeps the volume attached on this node, if nodes share it or no other member has it.
func (v *vold) agent() {
	for v.Sleep(context.Background(), 300*time.Millisecond) {
		switch g := v.w.newest(); {
		case !v.view.GetLease(), v.iod == nil, v.iod.follow != nil:
		case g == nil && v.i == 0:
			_, _ = v.command(&v1.ImportDiskGroupRequest{Group: groupName, Shared: true}) // until there is a record
		case g == nil, v.view.Records < v.w.founded:
		case v.w.shared || !slices.ContainsFunc(v.view.Members, v.otherUser):
			v.asAgent(&v1.AttachVolumeRequest{Volume: volumeName, Here: true, Shared: v.w.shared}, "leaves no room")
		}
	}
}

func (v *vold) otherUser(m *v1.ClusterMember) bool { return m.Node != v.name && v.w.uses(m.Node) }

// online brings a DiskGroup resource online here, wherever the group is.
func (v *vold) online() {
	v.asAgent(&v1.ListDiskGroupsRequest{Imported: true})
	if v.asAgent(&v1.ImportDiskGroupRequest{Group: groupName, Shared: true}, "imported here already") {
		v.w.m.Count("online")
	}
}

// handOver is a person's command, at this node, to make a node the master.
func (v *vold) handOver(to *host) {
	from := v.w.server
	_, err := v.command(&v1.SetMasterRequest{Group: groupName, Node: to.name})
	switch {
	case from == to:
	case err == nil:
		v.w.m.Count("handed")
	case manager.KindOf(err) == manager.Unavailable:
		v.w.m.Count("perhaps handed")
	case v.w.newest() != nil && v.w.newest().Lock.GetHostName() == to.name:
		v.w.m.Count("refused, and handed")
	}
}

// administrator looks at the volume where it is served. The only thing that a person may have to do is to attach the
// copy on a disk that has really failed: V6.
func (v *vold) administrator() {
	for v.Sleep(context.Background(), time.Second) {
		r, _ := v.manager.Do(context.Background(), manager.Caller{Local: true},
			&v1.ShowVolumeRequest{Volume: volumeName})
		shown, _ := r.(*v1.ShowVolumeResponse)
		v.shown, v.shownAt = shown.GetVolume(), v.w.m.Now()
		if v.shown.GetState() == v1.VolumeState_VOLUME_STATE_HEALTHY {
			v.checkHealthy()
		}
		if v.shown != nil && v.w.healed > 0 && v.w.volume().CopyRate != 0 {
			_, _ = v.command(&v1.SetVolumeRequest{Volume: volumeName, CopyRate: new(int64)}) // a relayout has left it
		}
		for _, p := range v.shown.GetPlexes() {
			blamed, failing, erred := p.State == "iofail", false, false
			for _, name := range p.Disks {
				h := v.w.host(name)
				failing, erred = failing || v.w.newest().Config.Disks[h.i].Failing, erred || h.disk.erred
			}
			if (blamed || failing) && !erred {
				v.w.m.Fail("V6", "the disk of %s is blamed, and has never answered with an error", p.Disks)
			}
			if blamed && v.w.healed > 0 {
				v.w.m.Count("blamed")
				_, _ = v.command(&v1.SetPlexRequest{Volume: volumeName, Plex: p.Number, Online: true}) // or next time
			}
		}
	}
}

// checkHealthy is V5. A master learns of a loss by its next write, so one must have ended since the last.
func (v *vold) checkHealthy() {
	w := v.w
	if v.iod == nil || w.server != v.host || !w.m.Lease(v.i) || w.wrote < w.lostPower {
		return
	}
	if w.volume().Tracking != nil { // its log writes to the copies while no user does
		return
	}
	if served, err := v.iod.path.Find(volumeID[:]); err == nil && served.State().Counters.InFlight == 0 {
		w.m.Count("healthy")
		if why := w.differ(); why != "" {
			w.m.Fail("V5", "%s shows the volume as healthy, and %s", v.name, why)
		}
	}
}
