package writeload

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/advisor"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func loadVolumes(c *recordpb.Group, names []string) (all []*recordpb.Volume, _ error) {
	for _, name := range names {
		v := layout.Find(c, name)
		if v == nil {
			return nil, calls.NotFound.Errorf("there is no volume %s/%s; holdfast volume list shows them", c.Name, name)
		}
		if !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	if len(all) == 0 {
		return nil, calls.Invalid.Errorf("name at least one volume")
	}
	return all, nil
}

// Collect begins or ends the records of some volumes.
func (r *Recorder) Collect(ctx context.Context, g Group, q *v1.CollectLoadRequest) (*v1.CollectLoadResponse, error) {
	var volumes []*recordpb.Volume
	action := "replica advise --collect"
	if q.Stop {
		action = "replica advise --forget"
	}
	err := g.Edit(ctx, action, func(next *recordpb.Group) (err error) {
		volumes, err = loadVolumes(next, q.Volumes)
		for _, v := range volumes {
			switch {
			case v.Replica != nil || v.Binding != nil && (!q.Stop || !measured(v)):
				return calls.Refused.Errorf("volume %s is replicated, and its replica always keeps a record: "+
					"holdfast replica advise %s",
					v.Name, next.Name)
			case q.Stop:
				delete(v.Tags, collectTag)
			case v.Tags == nil:
				v.Tags = map[string]string{collectTag: collecting}
			default:
				v.Tags[collectTag] = collecting
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	state, _ := r.machine.State(ctx)
	first := reading{at: r.env.Now(), incarnation: r.machine.Incarnation()}
	defer r.env.Lock(&r.lock)()
	for _, v := range volumes {
		if q.Stop {
			err = cmp.Or(err, r.forgetLoad(v.Id))
		} else if l := r.loadOf(g, v.Id); l.last == nil { // the writes that follow the command count
			l.last = readLoad(state, g.Config(), v, first)
		}
	}
	return &v1.CollectLoadResponse{}, err
}

// Advise returns the record of some volumes, or of a replica.
func (r *Recorder) Advise(_ context.Context, g Group, q *v1.AdviseRequest) (*v1.AdviseResponse, error) {
	defer r.env.Lock(&r.lock)()
	c, answer := g.Config(), &v1.AdviseResponse{}
	var volumes []*recordpb.Volume
	var own advisor.Record
	if len(q.Volumes) > 0 {
		var err error
		if volumes, err = loadVolumes(c, q.Volumes); err != nil {
			return nil, err
		}
	} else {
		logs := slices.DeleteFunc(layout.ReplicaLogs(c), func(log *recordpb.Volume) bool {
			return q.Replica != "" && log.Replica.Config.Name != q.Replica
		})
		if len(logs) != 1 {
			return nil, calls.NotFound.Errorf("name one replica of disk group %s; holdfast replica list shows them",
				c.Name)
		}
		volumes = layout.Bound(c, logs[0])
		own = r.loadOf(g, logs[0].Id).record
		answer.LogSize = logs[0].Length
	}
	var records []advisor.Record
	for _, v := range volumes {
		answer.Size += v.Length
		if measured(v) {
			records = append(records, r.loadOf(g, v.Id).record)
		} else if len(q.Volumes) > 0 {
			return nil, calls.Refused.Errorf(
				"nobody records the writes of %s: holdfast replica advise %s/%[1]s --collect", v.Name,
				c.Name)
		}
	}
	// A replica's record goes on from those of its volumes, if all had one.
	var before advisor.Record
	if len(records) == len(volumes) {
		before = slices.DeleteFunc(slices.Clone(advisor.Sum(records...)), func(x advisor.Sample) bool {
			return len(own) > 0 && x.End().After(own[0].Start)
		})
	}
	for _, x := range append(before, own...) {
		if q.Since == nil || x.End().After(q.Since.AsTime()) {
			answer.Samples = append(answer.Samples, &v1.LoadSample{Time: timestamppb.New(x.Start),
				Length: durationpb.New(x.Length), Bytes: x.Bytes, Writes: x.Writes, Logged: x.Logged, Peak: x.Peak})
		}
	}
	return answer, nil
}
