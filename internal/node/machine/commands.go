package machine

import (
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// A Command may run through the API. Several of these judge and combine the calls of two daemons, so the API runs the
// command itself, and can't come to another result than a shell.
type Command struct {
	Words string
	// Flags that it may have. Each command also has --dry-run, which is its preview.
	Flags []string
}

const dryRun = "dry-run"

// Commands are all that may run: M1.
var Commands = []Command{
	{"dg create", []string{"init", "shared"}},
	{"dg add-disk", []string{"init"}},
	{"dg replace-disk", []string{"init"}},
	{"disk evacuate", []string{"remove"}},
	{"volume create", []string{"size", "mirrors"}},
	{"volume resize", []string{"fs"}},
	{"volume scrub", nil},
	{"plex add", nil},
	{"snapshot create", []string{"name", "read-only"}},
	{"snapshot restore", nil},
	{"snapshot delete", nil},
	{"fs create", []string{"size", "mirrors", "mount"}},
	{"fs grow", nil},
	{"fs mount", nil},
	{"fs unmount", nil},
	{"fs checkpoint create", []string{"name"}},
	{"task pause", nil},
	{"task resume", nil},
	{"task abort", nil},
	{"replica create", []string{"to", "synchronous"}},
	{"replica pause", nil},
	{"replica resume", nil},
	{"replica migrate", []string{"to"}},
	{"replica takeover", nil},
	{"site takeover", []string{"force"}},
}

// checkArguments refuses what is not in Commands.
func checkArguments(arguments []string) error {
	for _, c := range Commands {
		words := strings.Fields(c.Words)
		if len(arguments) >= len(words) && slices.Equal(arguments[:len(words)], words) {
			return c.checkFlags(arguments[len(words):])
		}
	}
	return refuse(api.CodeBadRequest, "this command does not run through the API: use a shell on the node")
}

func (c Command) checkFlags(arguments []string) error {
	for _, argument := range arguments {
		if strings.ContainsFunc(argument, func(r rune) bool { return r < ' ' }) {
			return refuse(api.CodeBadRequest, "%q has a control character", argument)
		}
		flag, _, _ := strings.Cut(argument, "=")
		if strings.HasPrefix(flag, "-") && !slices.Contains(c.Flags, strings.TrimPrefix(flag, "--")) {
			return refuse(api.CodeBadRequest, "holdfast %s takes no %q through the API", c.Words, flag)
		}
	}
	return nil
}

// withDryRun puts the flag before all others, since one of them could take it for its value: M2.
func withDryRun(arguments []string) ([]string, error) {
	if err := checkArguments(arguments); err != nil {
		return nil, err
	}
	first := slices.IndexFunc(arguments, func(a string) bool { return strings.HasPrefix(a, "-") })
	if first < 0 {
		first = len(arguments)
	}
	return slices.Insert(slices.Clone(arguments), first, "--"+dryRun), nil
}
