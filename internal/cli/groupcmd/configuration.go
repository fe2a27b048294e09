package groupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/servicecmd"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/agents/storage"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// read parses the files.
func read(a *kit.App, names []string) (*config.Documents, error) {
	files, err := readFiles(a, names)
	if err != nil {
		return nil, err
	}
	return config.Parse(files...), nil
}

func readFiles(a *kit.App, names []string) ([]config.File, error) {
	if len(names) == 0 {
		return nil, kit.Usage("name the files with -f")
	}
	var files []config.File
	for _, name := range names {
		f := config.File{Name: name}
		var err error
		if name == "-" {
			f.Name = "standard input"
			f.Text, err = io.ReadAll(io.LimitReader(a.In, admin.MaxFile))
		} else {
			f.Text, err = admin.ReadFile(name)
		}
		if err != nil {
			return nil, &kit.Failure{Code: errcode.Usage, Message: err.Error()}
		}
		files = append(files, f)
	}
	return files, nil
}

// servicesIn returns the services of files that have any.
func servicesIn(files []config.File, hasOtherFlags bool) ([]*v1.ApplyServiceRequest, error) {
	services, faults := recipe.ParseServices(files...)
	switch {
	case len(faults) > 0:
		return nil, admin.BadConfig(faults)
	case services != nil && hasOtherFlags:
		return nil, kit.Usage("--prune and --base-revision are not for services")
	}
	return services, nil
}

// Located puts the faults that a call was refused for in their places.
func Located(c *kit.Client, err error, docs *config.Documents) error {
	var e *connect.Error
	if !errors.As(err, &e) {
		return c.Failed(err)
	}
	d := kit.DetailOf(e)
	if d == nil || len(d.GetFaults()) == 0 {
		return c.Failed(err)
	}
	var faults []config.Fault
	for _, f := range d.GetFaults() {
		faults = append(faults, kit.LocalFault(f))
	}
	return admin.BadConfig(docs.Locate(faults))
}

// checkReading reports everything that is wrong, if anything is wrong with the
// text itself: the cluster would never see it.
func checkReading(ctx context.Context, c *kit.Client, docs *config.Documents, prune bool) error {
	if len(docs.Faults()) == 0 {
		return nil
	}
	if m, err := kit.Call(ctx, c, c.Config.Export, &v1.ExportRequest{HideSecrets: true}); err == nil {
		var types []*v1.ResourceType
		for _, t := range m.GetConfiguration().GetTypes() {
			if t.GetBundled() {
				types = append(types, t)
			}
		}
		return admin.BadConfig(docs.Check(m.GetConfiguration(), types, prune, catalog.Check))
	}
	f := admin.BadConfig(docs.Faults())
	f.Next = "the cluster does not answer, so checks that need its configuration were skipped"
	return f
}

// Notes prints what can be applied but should be looked at.
func Notes(a *kit.App, docs *config.Documents, list []*v1.Fault) {
	var notes []config.Fault
	for _, f := range list {
		notes = append(notes, kit.LocalFault(f))
	}
	for _, f := range docs.Locate(notes) {
		fmt.Fprintln(a.Err, f)
	}
}

func applyCommand(a *kit.App) *cobra.Command {
	var files []string
	var dryRun, prune, acceptRecipe, noRemoval bool
	var base uint64
	c := a.WithOutput(&cobra.Command{
		Use: "apply -f FILE", Short: "Apply configuration documents: all of them or none", Args: kit.Args(0, 0),
		Long: `Apply configuration documents. Each replaces the object of its kind and name. Other
objects stay, unless you pass --prune. If there are errors, the command lists them all
and changes nothing.

Frozen groups and nodes stay frozen until you unfreeze them.

Documents of the kind Service stand by themselves. Each is an operation with a plan.`,
		Example: "  holdfast apply -f cluster.yaml\n  holdfast export > all.yaml; editor all.yaml; holdfast apply -f " +
			"all.yaml --prune",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			texts, err := readFiles(a, files)
			if err != nil {
				return err
			}
			switch services, err := servicesIn(texts, prune || base != 0); {
			case err != nil:
				return err
			case services != nil:
				return servicecmd.Apply(ctx, a, c, services,
					servicecmd.Options{DryRun: dryRun, AcceptRecipe: acceptRecipe, NoRemoval: noRemoval})
			case noRemoval:
				return kit.Usage("--no-removal is only for services")
			}
			docs := config.Parse(texts...)
			if err := checkReading(ctx, c, docs, prune); err != nil {
				return err
			}
			if prune && !dryRun && a.Asks() {
				if base, err = confirmPrune(ctx, a, c, docs, base); err != nil {
					return err
				}
			}
			ctx, cancel := context.WithTimeout(ctx, kit.CallLimit)
			defer cancel()
			r, err := c.Config.Apply(ctx, &v1.ApplyRequest{Documents: docs.Configuration(),
				BaseRevision: base, DryRun: dryRun, Prune: prune})
			if err != nil {
				return Located(c, err, docs)
			}
			Notes(a, docs, r.GetNotes())
			return showApplied(a, r, dryRun)
		}),
	})
	kit.FileFlag(c, &files)
	c.Flags().BoolVar(&dryRun, "dry-run", false, "check and show what would change, but change nothing")
	c.Flags().BoolVar(&prune, "prune", false, "remove the objects that the files do not have")
	c.Flags().Uint64Var(&base, "base-revision", 0, "refuse if the configuration is not at this revision any more")
	servicecmd.AcceptRecipeFlag(c, &acceptRecipe)
	c.Flags().BoolVar(&noRemoval, "no-removal", false, "refuse to take a service, or a copy of its data, off a node")
	return a.WithYes(c)
}

// confirmPrune asks about the objects that would go, and returns the revision that the answer is about.
func confirmPrune(ctx context.Context, a *kit.App, c *kit.Client, docs *config.Documents, base uint64) (uint64, error) {
	limited, cancel := context.WithTimeout(ctx, kit.CallLimit)
	defer cancel()
	q := &v1.ApplyRequest{Documents: docs.Configuration(), BaseRevision: base, DryRun: true, Prune: true}
	r, err := c.Config.Apply(limited, q)
	if err != nil {
		return 0, Located(c, err, docs)
	}
	var gone []string
	for _, change := range r.GetChanges() {
		whole := !strings.Contains(change.GetPath(), ",")
		if whole && change.GetKind() == v1.ChangeKind_CHANGE_KIND_REMOVED {
			gone = append(gone, change.GetPath())
		}
	}
	if len(gone) > 0 {
		err = a.Confirm(ctx, "This removes "+strings.Join(gone, ", ")+".")
	}
	return r.GetConfigRevision(), err
}

func showApplied(a *kit.App, r *v1.ApplyResponse, dryRun bool) error {
	return a.Show("applied/1", r, func(w io.Writer) {
		fmt.Fprint(w, config.Render(r.GetChanges()))
		switch {
		case len(r.GetChanges()) == 0:
			fmt.Fprintf(w, "nothing to change: revision %d\n", r.GetConfigRevision())
		case dryRun:
			fmt.Fprintf(w, "this can be applied to revision %d; nothing was changed\n",
				r.GetConfigRevision())
		default:
			fmt.Fprintf(w, "applied: revision %d\n", r.GetConfigRevision())
		}
	})
}

func diffCommand(a *kit.App) *cobra.Command {
	var files []string
	var prune bool
	c := a.WithOutput(&cobra.Command{
		Use: "diff -f FILE", Short: "Show what apply would change", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			texts, err := readFiles(a, files)
			if err != nil {
				return err
			}
			switch services, err := servicesIn(texts, prune); {
			case err != nil:
				return err
			case services != nil:
				return servicecmd.Apply(ctx, a, c, services, servicecmd.Options{DryRun: true})
			}
			docs := config.Parse(texts...)
			if err := checkReading(ctx, c, docs, prune); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(ctx, kit.CallLimit)
			defer cancel()
			r, err := c.Config.Diff(ctx,
				&v1.DiffRequest{Documents: docs.Configuration(), Prune: prune})
			if err != nil {
				return Located(c, err, docs)
			}
			Notes(a, docs, r.GetNotes())
			return a.Show("changes/1", r, func(w io.Writer) {
				kit.Heading(w, r.GetSource())
				if len(r.GetChanges()) == 0 {
					fmt.Fprintln(w, "no difference")
				}
				fmt.Fprint(w, config.Render(r.GetChanges()))
			})
		}),
	})
	kit.FileFlag(c, &files)
	c.Flags().BoolVar(&prune, "prune", false, "count the objects that the files do not have as removed")
	return c
}

func exportCommand(a *kit.App) *cobra.Command {
	var output, format string
	var hide bool
	var revision uint64
	var report reportFlags
	c := &cobra.Command{
		Use: "export", Short: "Print the configuration as documents that apply takes", Args: kit.Args(0, 0),
		PreRunE: func(c *cobra.Command, _ []string) error {
			if output != "yaml" && output != "json" {
				return kit.Usage("-o %s: use yaml or json", output).Hint(c)
			}
			if format != "holdfast" && (format != "vcs" || c.Flags().Changed("output")) {
				return kit.Usage("--format %s: use holdfast, or vcs without -o", format).Hint(c)
			}
			return report.check(c)
		},
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Config.Export, &v1.ExportRequest{HideSecrets: hide, Revision: revision})
			if err != nil {
				return err
			}
			if revision != 0 && m.GetConfiguration().GetRevision() != revision {
				return &kit.Failure{Code: errcode.Conflict, Next: "finish the upgrade",
					Message: "clusterd is of an older release, which keeps no earlier revisions"}
			}
			if n := m.GetSource().GetNote(); n != "" {
				fmt.Fprintln(a.Err, n)
			}
			if format == "vcs" {
				return exportVCS(a, m.GetConfiguration(), report)
			}
			if output == "json" {
				a.Output = "json"
				return a.Show("configuration/1", m.GetConfiguration(), nil)
			}
			_, err = a.Out.Write(config.Export(m.GetConfiguration()))
			return err
		}),
	}
	c.Flags().BoolVar(&hide, "hide-secrets", false, "hide passwords and addresses of webhooks, as for a guest")
	c.Flags().StringVarP(&output, "output", "o", "yaml", "yaml (documents) or json")
	c.Flags().StringVar(&format, "format", "holdfast", "holdfast, or vcs for a main.cf with a report of what it lacks")
	c.Flags().Uint64Var(&revision, "revision", 0, "an earlier one; holdfast config history lists them")
	report.add(c)
	return c
}

// complete configuration of a new cluster from files.
func NewCluster(a *kit.App, files []string) (*v1.Configuration, error) {
	docs, err := read(a, files)
	if err != nil {
		return nil, err
	}
	types := catalog.Types()
	if faults := docs.Check(nil, types, false, catalog.Check); len(faults) > 0 {
		return nil, admin.BadConfig(faults)
	}
	cfg := docs.Configuration()
	for _, f := range docs.Locate(append(config.LintQuorum(cfg, 0), config.Lint(cfg, types, storage.Together)...)) {
		fmt.Fprintln(a.Err, f)
	}
	return config.Complete(proto.CloneOf(cfg), types), nil
}
