package volumecmd_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

// A dry run never sends the command itself: this vold would not answer it.
func TestDryRunsAskOnlyForARehearsal(t *testing.T) {
	dir := t.TempDir()
	vold := &clitest.Daemon{Answers: map[string]proto.Message{
		"RehearsalService/Rehearse": &v1.RehearseCommandResponse{Changes: []string{"It would work."}},
	}}
	vold.Listen(t, dir+"/vold.sock")
	for _, line := range []string{
		"dg create g /dev/a", "dg add-disk g /dev/a", "dg replace-disk g g01 /dev/a", "volume resize g/v 1G",
		"volume resize g/v 1G --fs", "volume scrub g/v", "plex add g/v", "snapshot create g/v", "volume snapshot g/v",
		"snapshot delete g/v.s", "task pause x", "task resume x", "task abort x",
	} {
		out := holdfast.Run(t, append(strings.Fields(line), "--dry-run", "--api", dir+"/api.sock")...)
		if !strings.Contains(out, "It would work.\nNothing was changed") || !strings.Contains(out, "exit 0") {
			t.Errorf("%s: %s", line, out)
		}
	}
}
