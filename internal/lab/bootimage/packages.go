package bootimage

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Unpack puts Debian packages into a directory of the cache, with those that they need and this machine lacks.
func Unpack(ctx context.Context, cache string, packages []string) (root string, err error) {
	root = filepath.Join(cache, strings.Join(packages, "+"))
	if _, err := os.Stat(root); err == nil {
		return root, nil
	}
	return withNewLists(ctx, func() (string, error) { return unpackWithNeeds(ctx, root, packages) })
}

func unpackWithNeeds(ctx context.Context, root string, packages []string) (string, error) {
	plan, err := run(ctx, "", "apt-get",
		append([]string{"install", "--simulate", "--no-install-recommends"}, packages...)...)
	if err != nil {
		return "", err
	}
	all := slices.Clone(packages)
	for line := range strings.Lines(plan) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "Inst" && !slices.Contains(all, f[1]) {
			all = append(all, f[1])
		}
	}
	return unpackAll(ctx, root, nil, all...)
}

// Unpacked adds a file of root under its own name. The libraries of a program come from root, or from this machine.
func (a *Archive) Unpacked(ctx context.Context, root, name string) {
	a.File(name, filepath.Join(root, name), 0o755)
	if !strings.Contains(name, "bin/") {
		return
	}
	search := "LD_LIBRARY_PATH=" + root + "/lib/x86_64-linux-gnu:" + root + "/usr/lib/x86_64-linux-gnu"
	libraries, err := run(ctx, "", "env", search, "ldd", filepath.Join(root, name))
	if err != nil && a.err == nil {
		a.err = err
	}
	for word := range strings.FieldsSeq(libraries) {
		if filepath.IsAbs(word) {
			a.File(strings.TrimPrefix(word, root)[1:], word, 0o755)
		}
	}
}
