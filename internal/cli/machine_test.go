package cli

import (
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/machine"
)

// What the API may run exists, and has no commands below it that an argument could choose.
func TestCommandsOfTheAPIExist(t *testing.T) {
	root := Command(kit.Streams{})
	for _, c := range machine.Commands {
		found, _, err := root.Find(strings.Fields(c.Words))
		if err != nil || found.CommandPath() != "holdfast "+c.Words || found.HasSubCommands() {
			t.Errorf("%s is no command: %v", c.Words, err)
			continue
		}
		for _, flag := range append([]string{"dry-run"}, c.Flags...) {
			if found.Flag(flag) == nil {
				t.Errorf("%s has no --%s", c.Words, flag)
			}
		}
	}
}
