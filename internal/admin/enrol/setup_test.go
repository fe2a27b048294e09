package enrol

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/node/setup"
	"github.com/holdfast-ha/holdfast/internal/node/setup/setuppb"
)

// A daemon is started by systemd where there is the unit, and only there.
func TestSetupStartsTheUnit(t *testing.T) {
	for _, c := range []struct {
		name, systemctl string
		stateDir        string
		start           *bool
		want, asked     string
		err             string
	}{
		{"a unit", "exit 0", admin.DefaultStateDir, nil, "started: systemctl enable --now holdfast.service",
			"cat holdfast.service\nenable --now holdfast.service\n", ""},
		{"no unit", "exit 1", admin.DefaultStateDir, nil,
			"start it with: holdfast guard --state-dir /var/lib/holdfast " +
				"--run-dir /run/holdfast", "cat holdfast.service\n", ""},
		{"other directories", "exit 0", "/elsewhere", nil, "start it with: holdfast guard --state-dir /elsewhere", "", ""},
		{"not wanted", "exit 0", admin.DefaultStateDir, new(bool),
			"start it with: systemctl enable --now holdfast.service",
			"cat holdfast.service\n", "later"},
		{"failure", "[ $1 = cat ] || { echo Job failed; exit 3; }", admin.DefaultStateDir, nil, "",
			"cat holdfast.service\nenable --now holdfast.service\n", "exit status 3: Job failed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			script := "#!/bin/sh\necho \"$@\" >> " + dir + "/asked\n" + c.systemctl + "\n"
			if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(script), 0o700); err != nil {
				t.Fatal(err)
			}
			t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
			var out strings.Builder
			a := &Terminal{Session: admin.Session{Out: &out, Err: &out}}
			cl := &Node{Ask: func(context.Context, proto.Message, proto.Message) error {
				return &failure.Error{Code: errcode.Unreachable}
			}}
			s := &setupRun{Terminal: a, c: cl, Plan: &setup.Plan{Response: &setuppb.Response{Node: "n1",
				StateDir: c.stateDir, RunDir: "/run/holdfast", Start: c.start}}}
			err := s.startDaemon(t.Context())
			if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("error %v", err)
			}
			asked, _ := os.ReadFile(filepath.Join(dir, "asked"))
			if !strings.Contains(out.String(), c.want) || string(asked) != c.asked {
				t.Errorf("printed %q, systemctl was asked %q", out.String(), asked)
			}
		})
	}
}

// A busy node must not look like one without a cluster: set-up would ask for tokens that are used up.
func TestKnownOfASlowNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := &Node{Ask: func(ctx context.Context, _, answer proto.Message) error {
			select {
			case <-time.After(3 * time.Second):
			case <-ctx.Done():
				return &failure.Error{Code: errcode.Unknown}
			}
			if quorum, ok := answer.(*v1.ShowQuorumResponse); ok {
				quorum.Points = []*v1.PointInfo{{Point: &v1.CoordinationPoint{Name: "arb1"}}}
			}
			return nil
		}}
		known, err := knownOf(t.Context(), slow)
		if err != nil || !slices.Equal(known.Points, []string{"arb1"}) {
			t.Errorf("points %v, error %v", known.Points, err)
		}
	})
}

func TestKnownOfANodeThatFails(t *testing.T) {
	for code, isError := range map[string]bool{
		errcode.Unreachable: false, errcode.Conflict: false, errcode.Unknown: true, errcode.Internal: true,
	} {
		failing := &Node{Ask: func(context.Context, proto.Message, proto.Message) error {
			return &failure.Error{Code: code}
		}}
		if _, err := knownOf(t.Context(), failing); (err != nil) != isError {
			t.Errorf("%s: error %v", code, err)
		}
	}
}
