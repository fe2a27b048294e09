// Package serviceops has the operations that look after a service which a recipe has made.
//
//	L1  a service's document is read from its group and its disk group, and stored nowhere else
//	L2  the first plan chooses the steps; each step reads the facts again, and does only what is missing
//	L3  no operation starts a service that a person has stopped, and one that fails starts what it has stopped
//	L4  work that a crash would spoil follows a snapshot, and goes back to it only while no client can have written
//	L5  a copy is removed only while two others are complete
//	L6  the other site is frozen for as long as its copy may be half restored or half converted
//
// docs/design/services.md has the reasons.
package serviceops

import (
	"context"
	"strconv"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// Kinds of operations on services.
var Kinds = operation.Kinds{
	define("service-apply", planApply),
	define("service-change", planChange),
	define("service-restart", planRestart).ForOperators(),
	define("service-snapshot", planSnapshot),
	define("service-restore", planRestore),
	define("service-password", planPassword),
	define("service-upgrade", planUpgrade),
	define("service-protect", planProtect),
	define("service-unprotect", planUnprotect),
}

// patience is how long a step waits for nodes, daemons and disks, as after a power cut.
const patience = time.Minute

// Lock is that of all operations on a service.
func Lock(service string) string { return "service/" + service }

// A run is one operation on one service.
type run struct {
	*operation.Env
	*service
	plan   *operation.Plan
	result *v1.ServiceChanges
	// epoch is that of the cluster's members when the plan was made.
	epoch uint64
	// stamp is the time of the first plan, for the names of snapshots.
	stamp string
	// converts: the guarded step gives the data another version.
	converts bool
	// shielded is the site that the plan keeps from starting the service; empty: none.
	shielded string
}

func newRun(ctx context.Context, e *operation.Env, verb, name string) (*run, error) {
	r := &run{Env: e, service: &service{name: name, cluster: e.Cluster, vold: e.Volumes},
		result: &v1.ServiceChanges{Service: name}}
	r.plan = &operation.Plan{Title: verb + " the service " + name, Lock: Lock(name), Preview: r.result}
	r.stamp = e.Remember("stamp", e.Now().UTC().Format("20060102T150405Z"))
	status, err := r.status(ctx)
	if err == nil && !status.GetSource().GetQuorum() {
		err = operation.Refuse(errcode.NoQuorum, "see holdfast status", "this node has no quorum")
	}
	r.epoch = status.GetEpoch()
	return r, err
}

// open begins the plan for a service that exists, and that no other site has.
func open(ctx context.Context, e *operation.Env, verb, name string) (*run, error) {
	r, err := openAtAnySite(ctx, e, verb, name)
	if err != nil {
		return nil, err
	}
	return r, r.requireTicket()
}

func openAtAnySite(ctx context.Context, e *operation.Env, verb, name string) (*run, error) {
	r, err := newRun(ctx, e, verb, name)
	if err != nil {
		return nil, err
	}
	return r, r.read(ctx)
}

// decide returns what the first plan has said (L2).
func (r *run) decide(question string, answer bool) bool {
	return r.Remember(question, strconv.FormatBool(answer)) == "true"
}

// step adds one that begins with fresh facts.
func (r *run) step(name, title string, do func(context.Context) error) {
	r.result.Changed = true
	r.result.Changes = append(r.result.Changes, title)
	r.plan.Step(name, title, func(ctx context.Context) error {
		r.Show(title)
		err := r.read(ctx)
		if err == nil {
			err = do(ctx)
		}
		return r.unlessMembersChanged(ctx, err)
	})
}

// unlessMembersChanged turns a failure into an interruption if a node has come or gone, which may well be its cause.
func (r *run) unlessMembersChanged(ctx context.Context, cause error) error {
	if cause == nil || ctx.Err() != nil {
		return cause
	}
	if status, err := r.status(ctx); err != nil || status.GetEpoch() != r.epoch || !status.GetSource().GetQuorum() {
		return operation.Refuse(errcode.Unknown, "", "%v", cause)
	}
	return cause
}

// concluded returns the plan, whose run ends with this sentence.
func (r *run) concluded(format string, args ...any) (*operation.Plan, error) {
	r.plan.Conclusion = func() { r.Conclude(r.result, format, args...) }
	return r.plan, nil
}

// persist repeats a try for a while, and returns its last error.
func (r *run) persist(ctx context.Context, try func() error) error {
	end := r.Now().Add(patience)
	for {
		err := try()
		if err == nil || ctx.Err() != nil || r.Now().After(end) {
			return err
		}
		r.Show("waiting: " + err.Error())
		if err := r.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}
