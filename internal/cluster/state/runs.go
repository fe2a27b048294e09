package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

const (
	// RunsProtocol is the first whose log records operations of several steps.
	RunsProtocol = 4
	// RunFormat is that of a record (docs/formats/operations.md).
	RunFormat = 1
	// MostRunBytes bounds a record.
	MostRunBytes = 128 << 10

	mostOpenRuns = 32
	keepRuns     = 64
)

// IsOpen says whether a run has yet to end.
func IsOpen(r *v1.RunRecord) bool { return r.GetRun().GetState() == v1.Run_STATE_RUNNING }

// RunOf an id; nil: there is none.
func RunOf(all []*v1.RunRecord, id string) *v1.RunRecord {
	for _, r := range all {
		if r.GetRun().GetId() == id {
			return r
		}
	}
	return nil
}

// WithRun returns a list that has a new record, or the next revision of an open one. It does not change all.
func WithRun(all []*v1.RunRecord, r *v1.RunRecord) ([]*v1.RunRecord, *Refused) {
	id := r.GetRun().GetId()
	old := RunOf(all, id)
	switch {
	case id == "":
		return nil, refuse(CodeInvalid, "an operation needs an id")
	case proto.Size(r) > MostRunBytes:
		return nil, refuse(CodeInvalid, "the operation is too large to be recorded")
	case r.GetRevision() != old.GetRevision()+1, old != nil && !IsOpen(old):
		return nil, refuse(CodeStale, "operation %s has changed meanwhile", id)
	}
	all = slices.Clone(all)
	if old != nil {
		all[slices.Index(all, old)] = proto.CloneOf(r)
		return all, nil
	}
	if refused := MayBeginRun(all, r); refused != nil {
		return nil, refused
	}
	if len(all) >= keepRuns {
		oldest := slices.IndexFunc(all, func(r *v1.RunRecord) bool { return !IsOpen(r) })
		all = slices.Delete(all, oldest, oldest+1)
	}
	return append(all, proto.CloneOf(r)), nil
}

// MayBeginRun says why a run can't begin beside the others; nil: it can.
func MayBeginRun(all []*v1.RunRecord, r *v1.RunRecord) *Refused {
	open := 0
	for _, other := range all {
		if !IsOpen(other) {
			continue
		}
		open++
		if r.GetLock() != "" && r.GetLock() == other.GetLock() {
			return refuse(CodeConflict, "%s has begun to %s: wait for that, or run holdfast operation cancel %s",
				other.Run.GetUser(), other.Run.GetTitle(), other.Run.GetId())
		}
	}
	if open >= mostOpenRuns {
		return refuse(CodeConflict, "%d operations run already: wait for one", open)
	}
	return nil
}

func (a *applier) recordRun(r *v1.RunRecord) *Refused {
	if a.s.GetProtocol() < RunsProtocol {
		return refuse(CodeConflict, "a member runs an older release that records no such operations")
	}
	all, refused := WithRun(a.s.Runs, r)
	if refused == nil {
		a.s.Runs = all
	}
	return refused
}
