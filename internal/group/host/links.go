package host

import (
	"os"
	"path/filepath"
	"strings"
)

// maxLinks ends a loop of symbolic links, as in the kernel.
const maxLinks = 40

// FollowLinks returns an absolute path without its symbolic links. Unlike [filepath.EvalSymlinks], it also follows one
// whose target is not there yet, as below a mount point on a standby.
func FollowLinks(path string) string {
	if !filepath.IsAbs(path) {
		return path
	}
	done, rest := "/", path
	for links := 0; rest != ""; {
		var name string
		name, rest, _ = strings.Cut(rest, "/")
		next := filepath.Join(done, name)
		target, err := os.Readlink(next)
		if err != nil || links == maxLinks {
			done = next
			continue
		}
		if filepath.IsAbs(target) {
			done = "/"
		}
		rest = target + "/" + rest
		links++
	}
	return done
}
