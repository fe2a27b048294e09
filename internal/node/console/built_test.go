package console

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

const sources = "../../../console"

// The console's client is generated from a copy of the API's descriptors. The API may grow beside it, so that nobody
// needs Node.js to add a field, but all that the client knows must still be so.
func TestClientFitsTheAPI(t *testing.T) {
	const path = sources + "/api.binpb"
	if testkit.Rewriting() {
		raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(descriptors(v1.File_api_holdfast_v1_console_proto,
			v1.File_api_holdfast_v1_map_proto, v1.File_api_holdfast_v1_fencing_proto,
			v1.File_api_holdfast_v1_replicas_proto, v1.File_api_holdfast_v1_machine_proto,
			v1.File_api_holdfast_v1_clusterfs_proto, v1.File_api_holdfast_v1_recipes_proto,
			v1.File_api_holdfast_v1_siteruns_proto, v1.File_api_holdfast_v1_fsruns_proto,
			v1.File_api_holdfast_v1_moves_proto, v1.File_api_holdfast_v1_filesystems_proto,
			v1.File_api_holdfast_v1_servicebackups_proto))
		must(t, err)
		must(t, os.WriteFile(path, raw, 0o644))
	}
	raw, err := os.ReadFile(path)
	must(t, err)
	set := &descriptorpb.FileDescriptorSet{}
	must(t, proto.Unmarshal(raw, set))
	known, err := protodesc.NewFiles(set)
	must(t, err)
	same := func(d protoreflect.Descriptor) {
		now, err := protoregistry.GlobalFiles.FindDescriptorByName(d.FullName())
		if err != nil || !proto.Equal(onTheWire(d), onTheWire(now)) {
			t.Errorf("%s is not what the console's client takes it for: run make console", d.FullName())
		}
	}
	known.RangeFilesByPackage("holdfast.v1", func(f protoreflect.FileDescriptor) bool {
		each(f.Services(), func(s protoreflect.ServiceDescriptor) {
			each(s.Methods(), func(m protoreflect.MethodDescriptor) { same(m) })
		})
		each(f.Messages(), func(m protoreflect.MessageDescriptor) {
			each(m.Fields(), func(f protoreflect.FieldDescriptor) { same(f) })
		})
		each(f.Enums(), func(e protoreflect.EnumDescriptor) {
			each(e.Values(), func(v protoreflect.EnumValueDescriptor) { same(v) })
		})
		return true
	})
}

type list[T any] interface {
	Len() int
	Get(int) T
}

func each[T any](all list[T], f func(T)) {
	for i := range all.Len() {
		f(all.Get(i))
	}
}

func onTheWire(d protoreflect.Descriptor) proto.Message {
	switch d := d.(type) {
	case protoreflect.FieldDescriptor:
		f := protodesc.ToFieldDescriptorProto(d)
		f.Options, f.OneofIndex = nil, nil
		return f
	case protoreflect.MethodDescriptor:
		return protodesc.ToMethodDescriptorProto(d)
	}
	return protodesc.ToEnumValueDescriptorProto(d.(protoreflect.EnumValueDescriptor))
}

// descriptors of files, each after those that it imports.
func descriptors(files ...protoreflect.FileDescriptor) *descriptorpb.FileDescriptorSet {
	set, seen := &descriptorpb.FileDescriptorSet{}, map[string]bool{}
	var add func(protoreflect.FileDescriptor)
	add = func(f protoreflect.FileDescriptor) {
		if !seen[f.Path()] {
			seen[f.Path()] = true
			each(f.Imports(), func(i protoreflect.FileImport) { add(i.FileDescriptor) })
			set.File = append(set.File, protodesc.ToFileDescriptorProto(f))
		}
	}
	for _, f := range files {
		add(f)
	}
	return set
}

func needPackages(t *testing.T) {
	t.Helper()
	if _, err := os.Stat(sources + "/node_modules"); err != nil {
		t.Skip("the console's packages are not installed: run npm ci in console")
	}
}

func npm(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "npm", args...)
	cmd.Dir = sources
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("npm %v: %v\n%s", args, err, out)
	}
}

func contents(t *testing.T, dir fs.FS) map[string][]byte {
	all := map[string][]byte{}
	must(t, fs.WalkDir(dir, ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			all[name], err = fs.ReadFile(dir, name)
		}
		return err
	}))
	return all
}

// The sources pass the compiler, the linter and the formatter, and give the files that the binary has.
func TestBuiltFilesAreCurrent(t *testing.T) {
	needPackages(t)
	dir := t.TempDir()
	npm(t, "run", "check")
	npm(t, "exec", "--no", "--", "vite", "build", "--outDir", dir)
	want, have := contents(t, os.DirFS(dir)), contents(t, os.DirFS("dist"))
	for name, content := range want {
		if !bytes.Equal(have[name], content) {
			t.Errorf("dist/%s is not current: run make console", name)
		}
	}
	if len(have) != len(want) {
		t.Errorf("dist has %d files, a build has %d: run make console", len(have), len(want))
	}
}

// A build gives its files new names, so a commit can lack one. This test needs no Node.js.
func TestBuiltFilesAreComplete(t *testing.T) {
	have := contents(t, os.DirFS("dist"))
	named := regexp.MustCompile(`"/(assets/[^"]+)"`).FindAllSubmatch(have["index.html"], -1)
	if len(named) == 0 {
		t.Fatal("index.html names no file")
	}
	for _, m := range named {
		if have[string(m[1])] == nil {
			t.Errorf("index.html needs dist/%s: run make console", m[1])
		}
	}
}

func TestBuiltFilesAreSmall(t *testing.T) {
	size := 0
	for _, content := range contents(t, built) {
		size += len(compress(content))
	}
	if t.Logf("%d kB compressed", size/1000); size > 400_000 {
		t.Error("the console is larger than 400 kB")
	}
}

func TestLockFileNamesNoRegistry(t *testing.T) {
	raw, err := os.ReadFile(sources + "/package-lock.json")
	must(t, err)
	if bytes.Contains(raw, []byte(`"resolved"`)) || !bytes.Contains(raw, []byte(`"integrity"`)) {
		t.Error("package-lock.json must have checksums and no download addresses; console/.npmrc sees to that")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
