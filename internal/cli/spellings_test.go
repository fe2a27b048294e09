package cli

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func TestWaitHasBothSpellings(t *testing.T) {
	var check func(*cobra.Command)
	check = func(c *cobra.Command) {
		wait, noWait := c.Flags().Lookup("wait"), c.Flags().Lookup("no-wait")
		if (wait == nil) != (noWait == nil) {
			t.Errorf("%s has only one of --wait and --no-wait", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	root := Command(kit.Streams{})
	check(root)
	c, _, _ := root.Find([]string{"group", "switch"})
	if err := c.ParseFlags([]string{"--wait=false"}); err != nil || c.Flag("no-wait").Value.String() != "true" {
		t.Errorf("--wait=false does not mean --no-wait: %v", err)
	}
}
