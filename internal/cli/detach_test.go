package cli

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
)

func TestDetachReportsWhatGuardDid(t *testing.T) {
	for offset, stopped := range map[int]bool{guardclient.LeaseOffset: false, guardclient.OverOffset: true} {
		s, errs := moving(t, v1.OperationState_OPERATION_STATE_DONE, "n1 has left")
		errs.next = errs.next[1:]
		page := make([]byte, guardclient.LeaseSize)
		copy(page, guardclient.LeaseMagic)
		page[offset] = 1
		if err := os.WriteFile(filepath.Join(filepath.Dir(s.Socket), guardclient.LeaseName), page, 0o600); err != nil {
			t.Fatal(err)
		}
		args := []string{"--api", s.Socket, "node", "stop", "n1", "--detach"}
		status := Main(t.Context(), kit.Streams{Out: io.Discard, Err: errs}, args)
		if got := errs.shown.String(); (status != 0) != stopped || strings.Contains(got, "has stopped web") != stopped {
			t.Errorf("stopped %v: exit %d\n%s", stopped, status, got)
		}
	}
}
