//go:build linux

package clusterd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
)

func TestAnotherMachineDoesNotAskThePoints(t *testing.T) {
	defer func(path string) { machineUUID = path }(machineUUID)
	machineUUID = filepath.Join(t.TempDir(), "product_uuid")
	id := &identity.Identity{Dir: t.TempDir()}
	for _, boot := range []struct {
		what, uuid       string
		waits, getsLease bool
	}{
		{"the first boot", "aa-01", false, true},
		{"a kernel that prints capitals", "AA-01", false, true},
		{"a clone", "bb-02", true, false},
		{"its next boot, which joins another node", "bb-02", true, true},
		{"the boot after that", "bb-02", false, true},
		{"firmware without a UUID", "", false, false},
	} {
		if err := os.WriteFile(machineUUID, []byte(boot.uuid), 0o600); err != nil {
			t.Fatal(err)
		}
		// With so many open requests, one that is allowed fails at once, too.
		n := &node{id: id, now: func() time.Duration { return 0 }, asking: maxAsking}
		var request engine.ToPoint
		n.points.open = map[engine.PointID]*openPoint{request.PointID: {watch: copyWatch{begun: true}}}
		waits := func() bool {
			n.askPoint(request)
			return strings.Contains(n.local[len(n.local)-1].(engine.FromPoint).Err, "another machine")
		}
		n.copies.otherMachine.Store(n.isOtherMachine())
		n.bootIs(&guardpb.Welcome{Rebooted: true}, time.Second)
		if got := waits(); got != boot.waits {
			t.Errorf("%s waits: %v", boot.what, got)
		}
		if boot.getsLease {
			n.acceptedAsNode()
			n.wg.Wait()
			if waits() {
				t.Errorf("%s waits with a lease", boot.what)
			}
		}
	}
}
