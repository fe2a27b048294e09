package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// refuseLinks fails for a mount point that is a symbolic link, or lies below one. The kernel would list the mount under
// another path, so the agent could neither find it nor end it. Monitors do not follow links instead, since that could
// hang on a file system along the way.
func refuseLinks(point string) error {
	for link := point; link != "/" && link != "."; link = filepath.Dir(link) {
		target, err := os.Readlink(link)
		if err != nil {
			continue // it is no link, or is not there
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(link), target)
		}
		if resolved, err := filepath.EvalSymlinks(link); err == nil {
			target = resolved
		}
		return fmt.Errorf("%s is a symbolic link: set MountPoint to %s on this node, or make it a directory", link,
			filepath.Join(target, strings.TrimPrefix(point, link)))
	}
	return nil
}
