package monitoring

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// An expelled node mounts again at once, so only its restarts still tell of it.
func TestDoctorNamesANodeThatHasLostItsMountLately(t *testing.T) {
	s, e := sample(false, 0), &examination{}
	s.checkFileSystems(e)
	s.fileSystems[0].Mounts = append(s.fileSystems[0].Mounts, &v1.ClusterFSMount{Node: "n2", Mounted: true})
	s.checkFileSystems(e)
	if len(e.findings) != 1 || !strings.HasPrefix(e.findings[0].Message, "n2 has lately lost its mount of dg/home") {
		t.Errorf("%v", e.findings)
	}
}
