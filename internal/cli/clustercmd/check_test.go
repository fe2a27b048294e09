package clustercmd

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// status --check ends as monitoring plugins do, whatever the other commands' exit statuses mean.
func TestStatusCheck(t *testing.T) {
	for health, want := range map[v1.Health]int{v1.Health_HEALTH_HEALTHY: 0, v1.Health_HEALTH_DEGRADED: 1,
		v1.Health_HEALTH_FAILED: 2} {
		var out strings.Builder
		a := &kit.App{Streams: kit.Streams{Out: &out}}
		err := Checked(a, &v1.StatusResponse{Health: health, Verdict: "as it is"}, nil)
		got := 0
		if exit := new(kit.Exit); errors.As(err, &exit) {
			got = exit.Status
		}
		if got != want || out.String() != "as it is\n" {
			t.Errorf("%v: %d, %q", health, got, out.String())
		}
	}
	var out, errs strings.Builder
	status := holdfast(t.Context(), kit.Streams{In: strings.NewReader(""), Out: &out, Err: &errs},
		[]string{"status", "--check", "--api", filepath.Join(t.TempDir(), "nobody.sock")})
	if status != 3 || !strings.HasPrefix(out.String(), "unknown: ") || errs.String() != "" {
		t.Errorf("without a daemon: %d, %q, %q", status, out.String(), errs.String())
	}
}
