package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// sections are the headings of the top-level help. Cobra lists every other command under "Additional Commands:".
// Scripts find commands by the end of the heading, so each ends alike.
var sections = []struct{ title, commands string }{
	{"Status", "status condition console top explain map events simulate operation doctor metrics support-bundle"},
	{"Configuration", "setup upgrade apply diff export config import user notifier compat"},
	{"Service", "service group resource type package signal guest"},
	{"Cluster", "cluster site node link quorum lockdisk fence"},
	{"Storage", "pool disk dg volume plex volset fs snapshot backup replica path task inspect"},
	{"Daemon", "guard clusterd volumed vold iod arbiter"},
}

func sortIntoSections(root *cobra.Command) {
	for _, s := range sections {
		for _, c := range root.Commands() {
			if !slices.Contains(strings.Fields(s.commands), c.Name()) {
				continue
			}
			if !root.ContainsGroup(s.title) {
				root.AddGroup(&cobra.Group{ID: s.title, Title: s.title + " Commands:"})
			}
			c.GroupID = s.title
		}
	}
}
