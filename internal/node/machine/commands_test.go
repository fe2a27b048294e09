package machine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/kinds"
	"github.com/holdfast-ha/holdfast/internal/node/operation/runhost"
)

func TestLinesBecomeRequests(t *testing.T) {
	db := &v1.SnapshotSources{Volumes: []string{"db"}}
	for text, want := range map[string]proto.Message{
		"dg create d /a --init":            &v1.CreateDiskGroupRequest{Name: "d", Disks: []string{"/a"}, Init: true},
		"dg add-disk d /a /b --init=false": &v1.AddDiskRequest{Group: "d", Disks: []string{"/a", "/b"}},
		"dg replace-disk d x /a":           &v1.ReplaceDiskRequest{Group: "d", Disk: "x", Path: "/a"},
		"disk evacuate d/x --remove":       &v1.EvacuateRequest{Group: "d", From: []string{"x"}, Remove: true},
		"volume resize d/db +1K --fs":      &v1.ResizeFileSystemRequest{Volume: "d/db", Size: 1031},
		"volume resize d/db 1K":            &v1.ResizeVolumeRequest{Volume: "d/db", Size: 1024},
		"snapshot create d/db --name x":    &v1.CreateSnapshotsRequest{Group: "d", Sources: db, Label: "x"},
		"fs checkpoint create /db/":        &v1.CreateSnapshotsRequest{Group: "d", Sources: db, ReadOnly: true},
		"fs grow d/db +1K":                 &v1.GrowFSRequest{Fs: "d/db", Size: 1024, Relative: true},
		"task resume x":                    &v1.SetTaskRequest{Id: "x", Paused: new(false)},
		"replica migrate d --to=west":      &v1.MigrateReplicaRequest{Group: "d", Site: "west"},
		"volume create d/x":                nil,
		"volume create d/x --size=0":       nil,
		"volume scrub d/x d/y":             nil,
		"snapshot delete d/x e/y":          nil,
		"replica migrate d --to=":          nil,
	} {
		c, l, err := parse(strings.Fields(text))
		must(t, err)
		l.ask = func(_ operation.Target, _, answer proto.Message) error {
			switch m := answer.(type) {
			case *v1.ShowVolumeResponse:
				m.Volume = &v1.VolumeInfo{Size: 7}
			case *v1.ListClusterFSResponse:
				m.FileSystems = []*v1.ClusterFS{{Volume: "d/db", Mounts: []*v1.ClusterFSMount{{MountPoint: "/db"}}}}
			}
			return nil
		}
		request, err := c.translate(l)
		if got, _ := request.UnmarshalNew(); !proto.Equal(got, want) {
			t.Errorf("%s gives %v, %v", text, got, err)
		}
	}
}

func TestEachCommandHasAKind(t *testing.T) {
	for _, c := range commands {
		l := &line{ask: func(operation.Target, proto.Message, proto.Message) error { return nil }}
		q := c.request(l)
		serves := func(k operation.Kind) bool { return k.Request == proto.MessageName(q) }
		if q != nil && !slices.ContainsFunc(kinds.All, serves) {
			t.Errorf("no operation serves %s", c.words)
		}
	}
}

func TestOnlyListedCommandsRun(t *testing.T) {
	for text, want := range map[string]string{
		"volume create data/x --dry-run=false": `takes no "--dry-run"`,
		"volume create -- data/x":              `takes no "--"`,
		"volume create data/\x1b[2J":           "control character",
		"volume delete data/x":                 "use a shell",
		"":                                     "use a shell",
	} {
		if _, _, err := parse(strings.Fields(text)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q gives %v", text, err)
		}
	}
}

func TestTakeoverNeedsForceAndIsInterrupted(t *testing.T) {
	endless := func(context.Context, *operation.Env, *v1.SiteTakeover) (*operation.Plan, error) {
		p := &operation.Plan{}
		p.Risk("some", "web", "it may run twice")
		p.Step("wait", "", func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		return p, nil
	}
	runs := runhost.New(t.Context(), runhost.Options{Kinds: operation.Kinds{operation.Define("test", endless)}})
	m := New(Options{Runs: func() *runhost.Host { return runs }})
	for text, want := range map[string]string{"web": "nothing was changed", "web --force": "cancelled"} {
		words := strings.Fields("site takeover " + text)
		begun, err := call(t, m.StartCommand, &v1.StartCommandRequest{Arguments: words})
		must(t, err)
		_, err = call(t, m.InterruptCommand, &v1.InterruptCommandRequest{Id: begun.Id})
		must(t, err)
		result := &v1.CommandResult{Running: true}
		for result.Running {
			got, err := call(t, m.GetCommand, &v1.GetCommandRequest{Id: begun.Id})
			must(t, err)
			result = got.Result
		}
		if result.ExitStatus == 0 || !strings.Contains(result.Output, want) {
			t.Errorf("%s: %v", text, result)
		}
	}
}
