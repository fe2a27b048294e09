package planner

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A place is copied field by field: none may be forgotten.
func TestCopyPlace(t *testing.T) {
	on := &statepb.GroupOnNode{}
	m := on.ProtoReflect()
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		switch {
		case f.IsMap():
			m.Mutable(f).Map().Set(protoreflect.ValueOfString("a").MapKey(), m.Mutable(f).Map().NewValue())
		case f.IsList():
			m.Mutable(f).List().Append(protoreflect.ValueOfString("a"))
		case f.Kind() == protoreflect.MessageKind:
			m.Mutable(f)
		case f.Kind() == protoreflect.BoolKind:
			m.Set(f, protoreflect.ValueOfBool(true))
		case f.Kind() == protoreflect.StringKind:
			m.Set(f, protoreflect.ValueOfString("a"))
		case f.Kind() == protoreflect.EnumKind:
			m.Set(f, protoreflect.ValueOfEnum(1))
		case f.Kind() == protoreflect.Uint64Kind:
			m.Set(f, protoreflect.ValueOfUint64(1))
		case f.Kind() == protoreflect.Int64Kind:
			m.Set(f, protoreflect.ValueOfInt64(1))
		default:
			t.Fatalf("%s is of a new kind", f.Name())
		}
	}
	if c := copyPlace(on); !proto.Equal(on, c) {
		t.Errorf("%v became %v", on, c)
	}
}

// A node can't sync a cluster file system that has no server.
func TestStopWaitsForAnUnmount(t *testing.T) {
	sessions := []*v1.FSSession{{Id: 1, Node: "n1"}}
	s := &statepb.State{Mounted: map[string]*v1.MountedFS{"data/home": {Server: 1, Sessions: sessions}}}
	for node, waits := range map[string]bool{"n1": true, "n2": false} {
		stop := &v1.SimulateStep{Step: &v1.SimulateStep_StopNode{StopNode: &v1.StopNodeName{Node: node}}}
		resp := &v1.SimulateResponse{}
		remarkOnVolumes(resp, s, stop)
		if said := resp.Verdict; strings.Contains(said, "unmount of data/home") != waits {
			t.Errorf("of the stop of %s it says %q", node, said)
		}
	}
}
