package setupcmd

import (
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/setup"
)

func TestSetupExampleAndUsage(t *testing.T) {
	if admin.IsNode() {
		t.Skip("this machine is a node, or only root can tell")
	}
	run := func(args ...string) (string, int) {
		var out strings.Builder
		status := holdfast(t.Context(), kit.Streams{In: strings.NewReader("nodes: 7\n"), Out: &out, Err: &out},
			append([]string{"setup"}, args...))
		return out.String(), status
	}
	if out, status := run("--example"); status != 0 || out != setup.Example {
		t.Error(status, out)
	}
	for want, args := range map[string][]string{
		"name the response file with -r":             nil,
		"give either":                                {"-r", "x", "--join", "-"},
		"write stop, warn or skip":                   {"--preflight", "no"},
		"this is not a join token":                   {"--join", "-"},
		"--join takes a file":                        {"--join", "holdfast-join-1.abc"},
		"no such file":                               {"-r", "nowhere"},
		"needs a response file":                      {"-o", "json"},
		"stands alone":                               {"--example", "-r", "x"},
		"standard input:1:8: nodes: is the number 7": {"-r", "-"},
	} {
		if out, status := run(args...); status != 2 || !strings.Contains(out, want) {
			t.Errorf("%v: %d: %s", args, status, out)
		}
	}
}
