package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// A danger is a way in which a command destroys data, or ends a service for good.
type danger struct {
	command string
	// flag that must be set for it; empty: none.
	flag string
	// what happens. $* stands for the arguments, $1 and $2 for one of them.
	what string
}

// dangers make a command ask on a terminal: C4. The first row that fits counts. Commands that show a plan first, or
// need a flag such as --yes-destroy in any case, are not here.
var dangers = []danger{
	{"backup delete", "", "deletes backup $2 for good"},
	{"dg destroy", "", "destroys disk group $1 with all its volumes"},
	{"dg reclaim", "", "discards the free space of $1, so that no deleted volume can be brought back"},
	{"dg remove-disk", "keep-name", "takes disk $2 out of $1, with the copies that are on it"},
	{"dg replace-disk", "force", "gives up the volumes that have their only copy on disk $2"},
	{"disk clear", "force", "takes $1 from its disk group, which loses the data on it"},
	{"disk init", "force", "overwrites what is on $*"},
	{"fs check", "discard-log", "gives up the last changes of file system $1"},
	{"fs checkpoint delete", "", "deletes the checkpoint $* for good"},
	{"fs delete", "keep-volume", "removes file system $1 from the cluster, and keeps its volume"},
	{"fs delete", "", "deletes file system $1 with all its files"},
	{"guest revert", "", "stops guest $1 for good; what it has written is not copied back"},
	{"guest state reset-variables", "", "deletes the UEFI variables and boot entries in $1"},
	{"lockdisk format", "force", "overwrites what is on $1"},
	{"lockdisk free", "", "takes lock disk $1 from a cluster for good"},
	{"node leave", "remove", "removes node $1 from the cluster, and revokes its certificate"},
	{"node remove", "", "removes node $1 from the cluster, and revokes its certificate"},
	{"plex remove", "", "deletes copy $2 of volume $1"},
	{"pool add", "", "overwrites what is on $*"},
	{"replica add", "existing", "overwrites the volumes of the same names at the other site"},
	{"replica create", "existing", "overwrites the volumes of the same names at the other site"},
	{"replica delete", "", "ends the replication of $1, and deletes its logs"},
	{"replica remove", "", "ends a part of the replication of $1"},
	{"site remove", "", "ends the trust in site $1, and all replication with it"},
	{"snapshot delete", "", "deletes $* for good"},
	{"snapshot reattach", "", "gives up the content of $*"},
	{"snapshot refresh", "", "replaces the content of $* for good"},
	{"snapshot restore", "no-undo", "overwrites the sources of $*, and does not keep what they have now"},
	{"volume delete", "purge", "deletes $1 and all its data for good"},
	{"volume delete", "", "deletes $1 and all its data"},
	{"volume purge", "", "ends the deleted volume $1 for good"},
	{"volume resize", "force", "destroys the data of $1 beyond its new end, if it shrinks"},
}

// askBeforeDangers makes the commands of that table ask.
func askBeforeDangers(a *kit.App, root *cobra.Command) {
	byCommand := map[string][]danger{}
	for _, d := range dangers {
		byCommand[d.command] = append(byCommand[d.command], d)
	}
	for command, rows := range byCommand {
		// The commands of cmd/holdfast are not in every tree.
		if c, rest, err := root.Find(strings.Fields(command)); err == nil && len(rest) == 0 {
			askBefore(a, c, rows)
		}
	}
}

func askBefore(a *kit.App, c *cobra.Command, rows []danger) {
	if c.Flags().Lookup("yes") == nil {
		a.WithYes(c)
	}
	isSet := func(flag string) bool {
		set, _ := c.Flags().GetBool(flag) // not every command has it
		return set
	}
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		i := slices.IndexFunc(rows, func(d danger) bool { return d.flag == "" || isSet(d.flag) })
		if i >= 0 && !isSet("dry-run") && !isSet("yes") && a.Asks() {
			if err := a.Confirm(c.Context(), rows[i].sentence(args)); err != nil {
				return err
			}
		}
		return run(c, args)
	}
}

func (d danger) sentence(args []string) string {
	padded := append(slices.Clone(args), "", "")
	words := strings.NewReplacer("$*", strings.Join(args, " "), "$1", padded[0], "$2", padded[1])
	return "This " + words.Replace(d.what) + "."
}
