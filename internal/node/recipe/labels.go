package recipe

import (
	"path/filepath"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// LabelLike returns a service's directories, each with the path whose SELinux labels it gets.
func LabelLike(r *v1.Recipe, values Values) map[string]string {
	like := map[string]string{}
	for dir, path := range r.GetLabelLike() {
		if values.Lacks(dir) || values.Lacks(path) {
			continue
		}
		dir, path = filepath.Clean(values.Expand(dir)), filepath.Clean(values.Expand(path))
		like[dir] = path
		if dir == values["data"] { // the data are made under another name
			like[filepath.Join(filepath.Dir(dir), NewDir)] = path
		}
	}
	return like
}
