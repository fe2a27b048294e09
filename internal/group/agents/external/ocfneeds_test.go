package external

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

func TestImportNamesUnsupportedAgents(t *testing.T) {
	for name, why := range map[string]string{
		"galera": "", "rabbitmq-cluster": "CIB",
		"rabbitmq-server-ha": "", "redis": "", "pgsql": "", "SAPDatabase": "",
	} {
		_, notes, err := ImportOCF(t.Context(), name, false)
		i := slices.IndexFunc(notes, func(n string) bool { return strings.Contains(n, "is not supported") })
		if err != nil || (i >= 0) != (why != "") || i >= 0 && !strings.Contains(notes[i], why) {
			t.Errorf("%s: %q, %v", name, notes, err)
		}
	}
}

func TestUnknownAgentsAreSearchedForLackingTools(t *testing.T) {
	r := newRig(t, "sessions")
	for line, want := range map[string]string{
		`n=$(${HA_SBIN_DIR}/crm_failcount -G)`: "crm_failcount", `run("cibadmin", "-Q")`: "cibadmin",
		"  # cibadmin -Q": "", "echo use pcs or cibadmin.": "", "crm_node -l -p": "",
	} {
		p := fakeOCF(t, r, line)
		got := unsupportedOCF(r.Host.OCFRoot, p.typ.GetOcf())
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: %q", line, got)
		}
	}
}

// Agents that are not promotable keep the host's name for the node's: they may have written it to disks.
func TestPlainAgentsFindTheTools(t *testing.T) {
	r := newRig(t, "sessions")
	p := fakeOCF(t, r, `test "$(command -v crm_node)" = "$HA_SBIN_DIR/crm_node" || exit 1`,
		`test -x "$HA_SBIN_DIR/attrd_updater" -a ! -e "$HA_SBIN_DIR/pacemakerd"`)
	if res := p.ask(agent.Call{Entry: agent.Monitor}); res.State != agenttest.Online {
		t.Fatalf("%+v", res)
	}
}
