package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

func recipesCommand(a *kit.App) *cobra.Command {
	var export bool
	c := &cobra.Command{
		Use: "recipes [RECIPE]", Short: "List the recipes, or show what one of them takes", Args: kit.Args(0, 1),
		Example: "  holdfast service recipes\n  holdfast service recipes postgresql\n" +
			"  holdfast service recipes unit --export > mine.yaml",
		ValidArgsFunction: completeRecipe,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if export && len(args) == 0 {
				return kit.Usage("--export needs the name of a recipe")
			}
			m, err := kit.Call(ctx, c, c.Recipes.List, &v1.ListRecipesRequest{})
			if err != nil {
				return err
			}
			for _, fault := range m.GetFaults() {
				fmt.Fprintln(a.Err, "warning:", fault)
			}
			if len(args) == 0 {
				return a.Show("recipes/1", m, func(w io.Writer) { writeRecipes(w, m.GetRecipes()) })
			}
			return showRecipe(a, m.GetRecipes(), args[0], export)
		}),
	}
	c.Flags().BoolVar(&export, "export", false, "print the recipe as a file, to begin one of your own")
	return a.WithOutput(c)
}

func writeRecipes(w io.Writer, all []*v1.Recipe) {
	rows := [][]string{{"RECIPE", "MAKES"}}
	for _, r := range all {
		rows = append(rows, []string{r.GetName(), audit.Line(r.GetDescription())})
	}
	kit.Table(w, rows...)
}

func showRecipe(a *kit.App, all []*v1.Recipe, name string, export bool) error {
	var names []string
	for _, r := range all {
		names = append(names, r.GetName())
	}
	i := slices.Index(names, name)
	switch {
	case i < 0:
		return kit.NotThere("recipe", name, names)
	case export:
		_, err := a.Out.Write(recipe.Export(all[i]))
		return err
	}
	return a.Show("recipe/1", all[i], func(w io.Writer) {
		fmt.Fprintf(w, "%s\n\n", audit.Line(all[i].GetDescription()))
		kit.Table(w, flagsOf(all[i])...)
	})
}

// flagsOf are the rows of a table with what a recipe takes.
func flagsOf(r *v1.Recipe) [][]string {
	const required = "required"
	rows := [][]string{{"FLAG", "DEFAULT", "MEANING"}}
	add := func(flag, unset, meaning string) {
		rows = append(rows, []string{flag, audit.Line(cmp.Or(unset, "none")), audit.Line(meaning)})
	}
	if recipe.OnMirror(r.GetStorage()) {
		add("--disk NODE:PATH", "", "A disk of each of two nodes or more, in place of the pool.")
		add("--size SIZE", "", "Size of the mirror. The pool needs it; of disks it takes three quarters.")
	}
	if r.GetAddress() != v1.RecipeAddress_RECIPE_ADDRESS_UNSPECIFIED {
		needed := r.GetAddress() == v1.RecipeAddress_RECIPE_ADDRESS_REQUIRED
		add("--address ADDRESS/BITS", kit.Either(needed, required, ""), "A free address for clients.")
	}
	if r.GetFrom() != "" {
		add("--from PATH", "", "Copy in "+r.GetFrom()+".")
	}
	for _, p := range r.GetParameters() {
		value := cmp.Or(strings.Join(p.GetWords(), "|"), "VALUE")
		add("--set "+p.GetName()+"="+audit.Line(value), kit.Either(p.GetRequired(), required, p.GetDefault()),
			p.GetDescription())
	}
	return rows
}
