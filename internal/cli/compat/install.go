package compat

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/vxvm"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

var compatProducts = []string{"vcs", "vxvm", "cfs", "serviceguard", "pacemaker"}

// compatNames are the commands of a product.
func compatNames(product string) (names []string) {
	if product == "vxvm" {
		names = []string{"vxclustadm", "vxdctl", "vxdmpadm"}
		for _, t := range vxvm.Tools() {
			names = append(names, t.Name)
		}
	}
	for _, f := range Products() {
		for _, t := range f.Tools {
			if f.name == product {
				names = append(names, t.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

func compatCommand(a *kit.App) *cobra.Command {
	list := &cobra.Command{
		Use: "list", Short: "List the commands of other products that Holdfast understands", Args: kit.Args(0, 0),
		Run: func(*cobra.Command, []string) {
			for _, p := range compatProducts {
				fmt.Fprintln(a.Out, kit.Wrap(p+": "+strings.Join(compatNames(p), " "), a.Width))
			}
		},
	}
	install := linksCommand(a, "install DIR", "Make links such as hagrp, cmviewcl and pcs in a directory",
		installLinks)
	install.Long = `Make links to this program under the names of other products' commands. The command
replaces nothing: if another file has one of the names, it makes no link at all.

While the old cluster runs on this machine, keep DIR out of PATH. Its agents and scripts
must not reach Holdfast by mistake.`
	install.Example = "  holdfast compat install /opt/holdfast/bin --product vcs,vxvm"
	remove := linksCommand(a, "remove DIR", "Remove these links from a directory, and nothing else", removeLinks)
	return kit.Grouped(&cobra.Command{Use: "compat", Short: "Use the commands of VCS, Serviceguard and Pacemaker"},
		list, install, remove)
}

func linksCommand(
	a *kit.App, use, short string, run func(a *kit.App, program, dir string, names []string) error,
) *cobra.Command {
	var products []string
	c := &cobra.Command{
		Use: use, Short: short, Args: kit.Args(1, 1),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs),
		RunE: func(_ *cobra.Command, args []string) error {
			var names []string
			for _, p := range products {
				if !slices.Contains(compatProducts, p) {
					return kit.Usage("--product %s: use %s", p, strings.Join(compatProducts, ", "))
				}
				names = append(names, compatNames(p)...)
			}
			program, err := os.Executable()
			if err != nil {
				return err
			}
			slices.Sort(names)
			return run(a, program, args[0], slices.Compact(names))
		},
	}
	c.Flags().StringSliceVar(&products, "product", compatProducts, "only the commands of these products")
	kit.Must(c.RegisterFlagCompletionFunc("product",
		cobra.FixedCompletions(compatProducts, cobra.ShellCompDirectiveNoFileComp)))
	return c
}

// linksTo: path is a symbolic link that leads to the program.
func linksTo(path, program string) bool {
	_, notLink := os.Readlink(path)
	target, err := filepath.EvalSymlinks(path)
	return notLink == nil && err == nil && target == program
}

func installLinks(a *kit.App, program, dir string, names []string) error {
	var missing, taken []string
	for _, name := range names {
		path := filepath.Join(dir, name)
		switch _, err := os.Lstat(path); {
		case errors.Is(err, fs.ErrNotExist):
			missing = append(missing, path)
		case err != nil:
			return kit.Usage("%v", err)
		case !linksTo(path, program):
			taken = append(taken, name)
		}
	}
	if len(taken) > 0 {
		return &kit.Failure{Code: errcode.Conflict,
			Message: fmt.Sprintf("%s has other files named %s; no link was made", dir, kit.Few(taken, 5)),
			Next:    "choose another directory, or leave their product out with --product"}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, path := range missing {
		if err := os.Symlink(program, path); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(a.Out, "%s has %s, %d of them new\n", dir, human.Count(len(names), "command"), len(missing))
	return err
}

func removeLinks(a *kit.App, program, dir string, names []string) error {
	if _, err := os.Stat(dir); err != nil {
		return kit.Usage("%v", err)
	}
	removed := 0
	for _, name := range names {
		if path := filepath.Join(dir, name); linksTo(path, program) {
			if err := os.Remove(path); err != nil {
				return err
			}
			removed++
		}
	}
	_, err := fmt.Fprintf(a.Out, "removed %s from %s\n", human.Count(removed, "link"), dir)
	return err
}

// Arguments of a process for [Main]. Started through a link such as vxprint, the program is that command.
func Arguments(argv []string) []string {
	name := filepath.Base(argv[0])
	hasIt := func(product string) bool { return slices.Contains(compatNames(product), name) }
	if name != "holdfast" && (strings.HasPrefix(name, "vx") || slices.ContainsFunc(compatProducts, hasIt)) {
		return append([]string{name}, argv[1:]...)
	}
	return argv[1:]
}
