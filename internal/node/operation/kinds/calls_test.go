package kinds

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/storageops"
)

func callScenarios() (all []scenario) {
	for _, kind := range storageops.Kinds {
		all = append(all, scenario{kind.Name, empty(kind.Request), func(t *testing.T) model { return &oneCall{t: t} }})
	}
	return all
}

func empty(name protoreflect.FullName) proto.Message {
	kind, _ := protoregistry.GlobalTypes.FindMessageByName(name)
	return kind.New().Interface()
}

// oneCall is a vold whose change must not come twice. So its run may fail if the answer is lost.
type oneCall struct {
	t       *testing.T
	changed bool
}

func (v *oneCall) answer(_ operation.Target, q proto.Message) (proto.Message, error) {
	if isChange(q) && v.changed {
		v.t.Fatalf("%T is repeated", q)
	}
	v.changed = v.changed || isChange(q)
	return empty(apiclient.MethodOf(q).Output().FullName()), nil
}

func (v *oneCall) reached() bool  { return v.changed }
func (v *oneCall) endanger() bool { return false }
