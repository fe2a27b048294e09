package recipe

import (
	"embed"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// Dir has the recipes that users have written.
const Dir = "/etc/holdfast/recipes"

//go:embed bundled/*.yaml
var bundled embed.FS

// A Book has the recipes of a node.
type Book struct {
	Recipes map[string]*v1.Recipe
	// Faults of the files that can't be used, by the name of their recipe.
	Faults map[string]error
}

// Open reads the bundled recipes, and NAME.yaml in a directory. Such a file replaces the bundled recipe of its name,
// also if it is faulty: its author does not expect the other one to run.
func Open(dir string) Book {
	b := Book{Recipes: map[string]*v1.Recipe{}, Faults: map[string]error{}}
	own, _ := fs.Sub(bundled, "bundled") // the name is valid
	b.read(own, "")
	b.read(os.DirFS(dir), dir)
	return b
}

func (b Book) read(files fs.FS, dir string) {
	names, _ := fs.Glob(files, "*.yaml") // the pattern is valid
	for _, file := range names {
		name, path := file[:len(file)-len(".yaml")], filepath.Join(dir, file)
		delete(b.Recipes, name)
		text, err := fs.ReadFile(files, file)
		if err != nil {
			b.Faults[name] = err
			continue
		}
		switch r, err := Parse(path, text); {
		case err != nil:
			b.Faults[name] = err
		case r.GetName() != name:
			b.Faults[name] = errors.New(path + ": call the file " + r.GetName() + ".yaml, as its recipe")
		default:
			b.Recipes[name] = r
		}
	}
}

// Names of the recipes, sorted.
func (b Book) Names() []string { return slices.Sorted(maps.Keys(b.Recipes)) }
