package fscompare

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// describeTree has a line for each name below top, with all that the file has.
func describeTree(top string) (string, error) {
	var lines []string
	firstNames := map[uint64]string{}
	err := filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		var st unix.Stat_t
		if err := unix.Lstat(path, &st); err != nil {
			return err
		}
		name := "." + strings.TrimPrefix(path, top)
		firstNames[st.Ino] = cmp.Or(firstNames[st.Ino], name)
		lines = append(lines, fmt.Sprintf("%.40q is %.40q %s %s %s", name, firstNames[st.Ino],
			describe(stat(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW)),
			describe(contentOf(path, entry.Type())), describe(xattrsOf(path))))
		return nil
	})
	return strings.Join(lines, "\n"), err
}

func contentOf(path string, kind fs.FileMode) (string, error) {
	switch {
	case kind.IsRegular():
		content, err := os.ReadFile(path)
		return digest(content), err
	case kind == fs.ModeSymlink:
		return os.Readlink(path)
	}
	return "", nil
}

func xattrsOf(path string) ([]string, error) {
	const longest = 64 << 10
	names, err := xattrNames(path)
	for i, name := range names {
		get := func(b []byte) (int, error) { return unix.Lgetxattr(path, name, b) }
		names[i] += ": " + describe(readWith(longest, get))
	}
	return names, err
}
