package host

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
)

// A Kind is an agent: a type of resource, and the code that carries out its calls.
type Kind struct {
	Type *v1.ResourceType
	// Notes are rules for the reference page, beyond the descriptions of the type and its attributes.
	Notes string
	// Check finds faults of attribute values beyond their kinds; may be nil.
	Check func(attributes map[string]string) []error
	// Run carries out an entry point. It returns soon after ctx has ended.
	Run func(ctx context.Context, h *Host, c agent.Call) agent.Result
	// Drill tests whether a resource could come online on this node, and changes nothing. Types that are only
	// monitored need none: their monitor runs on every node.
	Drill func(ctx context.Context, a map[string]string, d *Findings)
	// DrillInside is the drill of another resource that would run inside of one of this kind; may be nil.
	DrillInside func(outer agent.Pending, a map[string]string, d *Findings)
	// Weigh, if not nil, runs a check of the resource, and marks a failure as busy if the service has no room.
	Weigh weigher
}

// Describe returns the type as the cluster knows it. The caller may change what it gets.
func (k *Kind) Describe() *v1.ResourceType {
	t := proto.CloneOf(k.Type)
	if k.Drill != nil {
		t.SupportedActions = append(t.SupportedActions, agent.DrillAction)
	}
	return t
}

// A Family is what one package of agents gives to a host. Each of its functions may be nil.
type Family struct {
	// Kinds are its bundled types.
	Kinds []Kind
	// Adapt returns the agent of a type that a user has defined; nil: that is not this family's.
	Adapt func(*v1.ResourceType) *Kind
	// Protect adds what guard must stop of a resource outside of its group's control group. It is called for resources
	// of all types. whole says that the resource has no further processes.
	Protect func(p Place, typ string, a map[string]string, out *guardpb.Protect) (whole bool, err error)
	// Review may correct the result of any call.
	Review func(ctx context.Context, h *Host, c agent.Call, r agent.Result) agent.Result
}

// FindKind returns the bundled type of this name, or nil.
func FindKind(families []Family, name string) *Kind {
	for _, f := range families {
		for i := range f.Kinds {
			if f.Kinds[i].Type.GetName() == name {
				return &f.Kinds[i]
			}
		}
	}
	return nil
}

// Faults of a complete set of attributes.
func (k *Kind) Faults(attributes map[string]string) []error {
	var errs []error
	for _, a := range k.Type.GetAttributes() {
		v := attributes[a.GetName()]
		if v == "" {
			if a.GetRequired() {
				errs = append(errs, fmt.Errorf("%s is missing: %s", a.GetName(), a.GetDescription()))
			}
			continue
		}
		if err := attr.CheckValue(a.GetKind(), v); err != nil {
			errs = append(errs, attr.FaultOf(a.GetName(), "%w", err))
		} else if len(a.GetWords()) > 0 && !slices.Contains(a.GetWords(), v) {
			errs = append(errs, attr.FaultOf(a.GetName(), "%q is none of %s", v, strings.Join(a.GetWords(), ", ")))
		}
	}
	if len(errs) == 0 && k.Check != nil {
		errs = k.Check(attributes)
	}
	return errs
}
