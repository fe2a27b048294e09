package audit

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func checkFields(t *testing.T, phrase string, request protoreflect.MessageDescriptor) {
	t.Helper()
	for _, part := range fieldPart.FindAllStringSubmatch(phrase, -1) {
		m := request
		for name := range strings.SplitSeq(part[1], ".") {
			f := m.Fields().ByName(protoreflect.Name(name))
			if f == nil || isWithheld(f) {
				t.Errorf("%q: %s has no field %s that may be shown", phrase, m.Name(), name)
				break
			}
			m = f.Message()
		}
	}
}

func TestEachProcedureHasAPhrase(t *testing.T) {
	left := maps.Clone(phrases)
	delete(left, SignIn)
	delete(left, SignOut)
	protoregistry.GlobalFiles.RangeFilesByPackage("holdfast.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				m := methods.Get(j)
				name := fmt.Sprintf("%s/%s", m.Parent().Name(), m.Name())
				if phrases[name] == "" {
					t.Errorf("%s has no row in phrases.go", name)
				}
				checkFields(t, phrases[name], m.Input())
				delete(left, name)
			}
		}
		return true
	})
	for name := range left {
		t.Errorf("there is no procedure %s", name)
	}
	for name, phrase := range operations {
		request, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName("holdfast.v1." + name))
		if err != nil {
			t.Fatal(name, err)
		}
		checkFields(t, phrase, request.Descriptor())
	}
}

func TestSentences(t *testing.T) {
	of := func(procedure string, q proto.Message) *Call { return Describe("gail", "n1", procedure, q) }
	mount, _ := anypb.New(&v1.MountFSRequest{Fs: "data/home"})
	for want, e := range map[string]*v1.Event{
		"gail may not create the service zz (dry run): no": of("RecipeService/Create",
			&v1.CreateServiceRequest{Name: "zz", DryRun: true}).Refused("no"),
		"gail began to switch the group web to n2": of("GroupService/Switch",
			&v1.SwitchGroupRequest{Group: "web", Node: "n2"}).Done(),
		"gail could not switch the group {node}?<x>: no": of("GroupService/Switch",
			&v1.SwitchGroupRequest{Group: "{node}\n<x>"}).Failed("no"),
		"gail deleted the volume data/db (force)": of("VolumeService/Delete",
			&v1.DeleteVolumeRequest{Volume: "data/db", Force: true}).Done(),
		"gail set the password of the user bob": of("SignInService/SetPassword",
			&v1.SetPasswordRequest{Name: "bob", Password: "secret"}).Done(),
		"gail began to mount the file system data/home": of("RunService/Start",
			&v1.StartRunRequest{Request: mount, Id: "run-12345678"}).Done(),
	} {
		if e.Message != "from n1: "+want {
			t.Errorf("got %q, want %q", e.Message, want)
		}
	}
	long := of("NodeService/Stop", &v1.StopNodeRequest{Node: strings.Repeat("x", 5000)})
	if n := len(long.Done().Message); n > 2*maxName {
		t.Errorf("the event has %d bytes", n)
	}
}

func TestBothFormsHaveTheSameParts(t *testing.T) {
	c := Describe("user gail", "fe80::1", "GroupService/Offline", &v1.OfflineGroupRequest{Group: "web", Node: "n2"})
	if c.Listed() != "group web, node n2" {
		t.Error(c.Listed())
	}
	older := &v1.Event{Code: "audit.done", Message: "user gail from fe80::1: GroupService/Offline " + c.Listed()}
	for _, e := range []*v1.Event{c.Done(), older} {
		if who, procedure, object := Parts(e); who != c.Who || procedure != c.Procedure || object != "group web" {
			t.Errorf("%s: %q, %q, %q", e.Message, who, procedure, object)
		}
	}
}
