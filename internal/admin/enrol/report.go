package enrol

// What a set-up tells programs: the changes that it has made, or that it would make.

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/node/setup/setuppb"
)

// Report runs a response file as [Run] does. With OnlyCheck it asks the node what the run would change.
func Report(ctx context.Context, a *Terminal, o Options) (*setuppb.Report, error) {
	f, err := readSetup(a, o.ResponseFile)
	if err != nil {
		return nil, err
	}
	s, err := planSetup(ctx, a, f, o)
	if err != nil {
		return nil, err
	}
	if o.OnlyCheck {
		err = s.foresee(ctx)
	} else {
		err = s.run(ctx)
	}
	if err != nil {
		return nil, err
	}
	s.report.Node = s.GetNode()
	return &s.report, nil
}

// record a change before it is made, in words that also fit a run that only checks.
func (s *setupRun) record(format string, args ...any) {
	s.report.Changed = true
	s.report.Changes = append(s.report.Changes, fmt.Sprintf(format, args...))
}

func (s *setupRun) recordWarning(format string, args ...any) {
	s.report.Warnings = append(s.report.Warnings, fmt.Sprintf(format, args...))
}

func (s *setupRun) recordState() {
	if s.GetJoin() != nil {
		s.record("join the cluster as %s", s.GetNode())
		return
	}
	s.record("make cluster %s with this machine as %s", s.GetCluster(), s.GetNode())
}

// foresee has the steps of a run decide what they would do. With OnlyCheck, each stops before its change.
func (s *setupRun) foresee(ctx context.Context) error {
	if s.Own == nil {
		s.foreseeNewNode()
		return nil
	}
	m, err := s.status(ctx)
	switch {
	case codeOf(err) == errcode.Unreachable && (s.Start == nil || s.GetStart()):
		s.record("start the node")
		s.leaveFrom(stepsOfOwnNode)
		return nil
	case err != nil:
		return err
	case !m.GetSource().GetQuorum(): // what it knows may be old
		return &failure.Error{Code: errcode.NoQuorum, Next: "see holdfast status",
			Message: "this node has no quorum, so it can't tell what there is to do"}
	}
	for _, step := range s.steps()[stepsOfOwnNode:] {
		if err := step.do(ctx); err != nil {
			return err
		}
	}
	return nil
}

// foreseeNewNode needs no daemon: all that the response file names is missing.
func (s *setupRun) foreseeNewNode() {
	s.recordState()
	if s.Start != nil && !s.GetStart() {
		s.leaveFrom(stepsOfOwnNode)
		return
	}
	s.record("start the node")
	if s.GetJoin() != nil {
		return
	}
	for _, n := range s.Others() {
		s.record("add the node %s", n.GetName())
	}
	if s.Documents != nil {
		s.record("apply the configuration file")
	}
	for _, u := range s.Users {
		s.record("add the user %s", u.GetName())
	}
	for _, p := range s.NewPoints {
		s.record("add the coordination point %s", p.GetName())
	}
}

// leaveFrom a step on, all are left to the next run.
func (s *setupRun) leaveFrom(first int) {
	for _, step := range s.steps()[first:] {
		s.report.Left = append(s.report.Left, step.name)
	}
}

// recordDifferences warns of the keys of a response's node that the cluster has otherwise. Setup only adds nodes.
func (s *setupRun) recordDifferences(wanted, have *v1.Node) {
	var keys []string
	fields := wanted.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.Name() == "site" { // setZones changes that
			continue
		}
		if wanted.ProtoReflect().Has(f) && !proto.Equal(only(f, wanted), only(f, have)) {
			keys = append(keys, f.JSONName())
		}
	}
	if len(keys) > 0 {
		s.recordWarning("%s differs from the response file in %s; holdfast apply changes that",
			have.GetName(), strings.Join(keys, ", "))
	}
}

// only returns a node with nothing but one field of another.
func only(f protoreflect.FieldDescriptor, from *v1.Node) *v1.Node {
	n := &v1.Node{}
	if from.ProtoReflect().Has(f) {
		n.ProtoReflect().Set(f, from.ProtoReflect().Get(f))
	}
	return n
}
