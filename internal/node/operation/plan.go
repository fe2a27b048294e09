package operation

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// A Kind of operation serves one type of request.
type Kind struct {
	Name    string
	Request protoreflect.FullName
	// OfGroup: the administrator of the request's group may run it.
	OfGroup bool
	// OfOperators: any operator may run it. Each of its calls is judged by itself.
	OfOperators bool
	// Pinned: only the node that has begun a run resumes it.
	Pinned bool
	plan   func(context.Context, *Env, proto.Message) (*Plan, error)
}

// Define a kind by the function that plans it. That runs again after an interruption, and must then accept what the
// steps so far have left, also one that has ended half way.
func Define[Q proto.Message](name string, plan func(context.Context, *Env, Q) (*Plan, error)) Kind {
	var none Q
	return Kind{Name: name, Request: proto.MessageName(none),
		plan: func(ctx context.Context, e *Env, q proto.Message) (*Plan, error) { return plan(ctx, e, q.(Q)) }}
}

// ForGroup sets OfGroup.
func (k Kind) ForGroup() Kind {
	k.OfGroup = true
	return k
}

// ForOperators sets OfOperators.
func (k Kind) ForOperators() Kind {
	k.OfOperators = true
	return k
}

// OnItsNode sets Pinned.
func (k Kind) OnItsNode() Kind {
	k.Pinned = true
	return k
}

// Kinds are those that a daemon runs.
type Kinds []Kind

// Of returns the kind of a request, and the request itself.
func (all Kinds) Of(request *anypb.Any) (Kind, proto.Message, error) {
	i := slices.IndexFunc(all, func(k Kind) bool { return k.Request == request.MessageName() })
	if i < 0 {
		return Kind{}, nil, Refuse(errcode.BadRequest, "", "this release has no operation for a request of type %.80q",
			request.MessageName())
	}
	q, err := request.UnmarshalNew()
	if err != nil {
		return Kind{}, nil, Refuse(errcode.BadRequest, "", "the request can't be read: %v", err)
	}
	if len(q.ProtoReflect().GetUnknown()) > 0 { // it might be the one that makes the request harmless
		return Kind{}, nil, Refuse(errcode.BadRequest, "finish the upgrade", "the request has an unknown field")
	}
	if dry, ok := q.(interface{ GetDryRun() bool }); ok && dry.GetDryRun() {
		return Kind{}, nil, Refuse(errcode.BadRequest, "", "leave dryRun out: the plan is the dry run")
	}
	return all[i], q, nil
}

// A Plan is what remains to be done for a request.
type Plan struct {
	// Title begins with a verb: "take shop over".
	Title string
	// Lock names what the run needs for itself. Empty: nothing.
	Lock string
	// ByHand says how a person finishes the run after the loss of its node. Empty: by the same command.
	ByHand string
	// Preview is the result of a dry run, if it has one.
	Preview proto.Message
	// Forecast asks what the steps will find out anyway, so only a dry run calls it. It may add notes, or be nil.
	Forecast func(context.Context) error
	// Conclusion is called when no step is left, also if an earlier attempt has taken the last one. It may be nil.
	Conclusion func()
	// Cleanup follows a failure or a cancellation, and can't be cancelled. It may be repeated, or be nil.
	Cleanup func(context.Context) error

	notes []string
	risks []*v1.Risk
	steps []step
}

type step struct {
	name, title string
	do          func(context.Context) error
	again       bool
}

// Note something that a person should read before the run.
func (p *Plan) Note(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// Risk adds one. Facts are names and values in turn: if one of them changes, it is another risk.
func (p *Plan) Risk(code, object, message string, facts ...string) {
	r := &v1.Risk{Code: code, Object: object, Message: message, Facts: map[string]string{}}
	for pair := range slices.Chunk(facts, 2) {
		r.Facts[pair[0]] = pair[1]
	}
	p.risks = append(p.risks, r)
}

// Step adds one. It is skipped if a step of that name is recorded as done.
func (p *Plan) Step(name, title string, do func(context.Context) error) {
	p.steps = append(p.steps, step{name, title, do, false})
}

// StepAgain adds a step that each attempt takes, because its effect may not outlast an interruption.
func (p *Plan) StepAgain(name, title string, do func(context.Context) error) {
	p.steps = append(p.steps, step{name, title, do, true})
}

// identities of risks, sorted.
func identities(risks []*v1.Risk) (all []string) {
	for _, r := range risks {
		all = append(all, identity(r))
	}
	slices.Sort(all)
	return all
}

func identity(r *v1.Risk) string { return fmt.Sprintf("%q %q %q", r.Code, r.Object, r.Facts) }

func digest(q proto.Message, risks []*v1.Risk) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", proto.MessageName(q), state.Marshal(q), identities(risks)))
	return hex.EncodeToString(sum[:16])
}

// packed is nil for no message.
func packed(m proto.Message) *anypb.Any {
	if m == nil {
		return nil
	}
	a, _ := anypb.New(m) // only a text that is not UTF-8 fails, and no call could return that
	return a
}
