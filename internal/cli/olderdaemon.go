package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// askFirst are the commands that must find out about an older daemon before they begin. They need its ContentService,
// or read input that its program could not read again. The others find out when they ask for their operation.
var askFirst = []string{"fs check", "fs quota", "fs show", "guest create", "guest import", "site join"}

// handBackToOlder makes those commands run an older daemon's own program.
func handBackToOlder(a *kit.App, root *cobra.Command) {
	for _, command := range askFirst {
		c, _, err := root.Find(strings.Fields(command))
		kit.Must(err)
		run := c.RunE
		c.RunE = func(c *cobra.Command, args []string) error {
			if client, err := a.Dial(); err == nil { // else the command says why
				client.HandBackIfOlder(c.Context())
			}
			return run(c, args)
		}
	}
}
