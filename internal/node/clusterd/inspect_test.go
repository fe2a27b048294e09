//go:build linux

package clusterd

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
)

func reports(code, node, words string) func(*v1.StatusResponse) bool {
	return func(s *v1.StatusResponse) bool {
		return slices.ContainsFunc(s.GetConditions(), func(c *v1.Condition) bool {
			return c.GetCode() == code && c.GetNode() == node && strings.Contains(c.GetMessage(), words)
		})
	}
}

func TestPeersReportLittleSpaceAndReadableSecrets(t *testing.T) {
	ms := cluster(t, nil, "n1", "n2")
	small, other := ms["n1"], ms["n2"]
	small.disk = "8m"
	small.start()
	other.start()
	other.until("a healthy cluster", healthy(2, ""))
	file := filepath.Join(t.TempDir(), "headers")
	if err := errors.Join(os.WriteFile(file, nil, 0o644), os.Chmod(file, 0o644)); err != nil {
		t.Fatal(err)
	}
	receiver := httptest.NewServer(http.NotFoundHandler())
	defer receiver.Close()
	hook := &v1.Notifier_Webhook{Webhook: &v1.WebhookNotifier{Url: receiver.URL, HeadersFile: file}}
	cl := &v1.Cluster{Timers: &v1.Timers{Peerinact: durationpb.New(2 * time.Second)},
		Notifiers: []*v1.Notifier{{Name: "chat", Way: hook}}}
	apply := v1.NewConfigServiceClient(other.client(), "http://node").Apply
	if _, err := try(t, apply, &v1.ApplyRequest{Documents: &v1.Configuration{Cluster: cl}}); err != nil {
		t.Fatal(err)
	}
	other.until("a warning of the disk", reports("disk-full", small.name, "free some space"))
	other.until("a warning of the file", reports("secret-readable", small.name, "chmod 600 "+file))
}

func TestSlowDiskIsReportedWhileItLasts(t *testing.T) {
	n := newNode(Options{}, &identity.Identity{Node: "n1"})
	for i, step := range []struct {
		writes int
		took   time.Duration
		slow   bool
	}{{16, time.Millisecond, false}, {8, time.Second, false}, {1, time.Second, true}, {8, time.Millisecond, false}} {
		for range step.writes {
			n.synced(step.took)
		}
		if slow := n.inspection.troubles["n1"]["slow-disk"] != ""; slow != step.slow {
			t.Errorf("step %d: slow is %v", i, slow)
		}
	}
}

func TestFullRunDirectoryIsReported(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	for options, full := range map[string]bool{"size=8m": false, "size=512k": true, "size=8m,nr_inodes=1": true} {
		run := t.TempDir()
		agenttest.Runs(t, "mount", "-t", "tmpfs", "-o", options, "none", run)
		if got := spaceTrouble(t.TempDir(), run); strings.HasPrefix(got, run) != full {
			t.Errorf("%s: %q", options, got)
		}
		agenttest.Runs(t, "umount", run)
	}
}
