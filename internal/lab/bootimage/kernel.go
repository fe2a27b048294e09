// Package bootimage makes small Linux machines for tests and demos: a kernel and busybox from Debian's packages, and
// an initramfs. It needs apt-get and dpkg-deb, and installs nothing: packages are unpacked into a cache.
package bootimage

import (
	"bytes"
	"cmp"
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Debian packages that machines are made of.
const (
	FullKernel     = "linux-image-amd64"       // depends on the newest one
	CloudKernel    = "linux-image-cloud-amd64" // a third of the size, for virtual hardware only
	busyboxPackage = "busybox-static"
)

// retries is the option of apt-get for a mirror that drops connections.
const retries = "-oAcquire::Retries=5"

// Kernel is what was unpacked.
type Kernel struct {
	Release, Image, Busybox string
	modules                 map[string]string // path by name
	builtin                 map[string]bool
}

// Fetch unpacks a kernel and busybox into the cache, unless they are there.
func Fetch(ctx context.Context, cache, general string) (*Kernel, error) {
	root, err := unpackKernel(ctx, cache, general)
	if err != nil {
		// Without package lists, or without a network, one that was unpacked before will do.
		kept, _ := filepath.Glob(filepath.Join(cache, "linux-image-*[0-9]"+strings.TrimPrefix(general, "linux-image")))
		if len(kept) == 0 {
			return nil, err
		}
		slices.Sort(kept)
		root = kept[len(kept)-1]
	}
	k, err := kernelIn(root)
	if err != nil {
		return nil, err
	}
	box, err := unpack(ctx, cache, busyboxPackage)
	if err != nil {
		return nil, err
	}
	for _, path := range []string{"bin/busybox", "usr/bin/busybox"} {
		if _, err := os.Stat(filepath.Join(box, path)); err == nil {
			k.Busybox = filepath.Join(box, path)
		}
	}
	if k.Busybox == "" {
		return nil, fmt.Errorf("%s lacks what it should hold: remove it", box)
	}
	return k, nil
}

// unpackKernel unpacks the newest kernel.
func unpackKernel(ctx context.Context, cache, general string) (string, error) {
	return withNewLists(ctx, func() (string, error) {
		name, err := newestKernel(ctx, general)
		if err != nil {
			return "", err
		}
		return unpackAll(ctx, filepath.Join(cache, name), nil, name)
	})
}

// withNewLists repeats a failed download with new package lists, which only root can get: mirrors drop old versions.
func withNewLists(ctx context.Context, try func() (string, error)) (string, error) {
	root, err := try()
	if err == nil || os.Geteuid() != 0 {
		return root, err
	}
	_, failed := run(ctx, "", "apt-get", "update", "-q", retries) // another process may just have done it
	if root, err = try(); err != nil {
		return "", errors.Join(err, failed)
	}
	return root, nil
}

// kernelIn a directory into which its packages were unpacked.
func kernelIn(root string) (*Kernel, error) {
	k := &Kernel{modules: map[string]string{}, builtin: map[string]bool{}}
	images, _ := filepath.Glob(filepath.Join(root, "boot", "vmlinuz-*"))
	beside, _ := filepath.Glob(filepath.Join(root, "usr/lib/modules/*/vmlinuz"))
	switch {
	case len(images)+len(beside) != 1:
		return nil, fmt.Errorf("%s holds %d kernels: remove it", root, len(images)+len(beside))
	case len(images) == 1:
		k.Image, k.Release = images[0], strings.TrimPrefix(filepath.Base(images[0]), "vmlinuz-")
	default:
		k.Image, k.Release = beside[0], filepath.Base(filepath.Dir(beside[0]))
	}
	dirs, _ := filepath.Glob(filepath.Join(root, "*", "modules", k.Release)) // lib
	usr, _ := filepath.Glob(filepath.Join(root, "usr", "lib", "modules", k.Release))
	for _, dir := range append(dirs, usr...) {
		if err := k.index(dir); err != nil {
			return nil, err
		}
	}
	if len(k.modules) == 0 {
		return nil, fmt.Errorf("%s lacks what it should hold: remove it", root)
	}
	return k, nil
}

// newestKernel is the package that the general one depends on.
func newestKernel(ctx context.Context, general string) (string, error) {
	out, err := exec.CommandContext(ctx, "apt-cache", "depends", "--important", general).Output()
	if err != nil {
		return "", fmt.Errorf("apt-cache depends %s: %w (apt-get update may be needed)", general, err)
	}
	for line := range strings.Lines(string(out)) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "Depends: linux-image-"); ok {
			return "linux-image-" + name, nil
		}
	}
	return "", fmt.Errorf("apt knows no package %s: apt-get update may be needed", general)
}

// unpack a package into the cache, once.
func unpack(ctx context.Context, cache, name string) (string, error) {
	return withNewLists(ctx, func() (string, error) { return unpackAll(ctx, filepath.Join(cache, name), nil, name) })
}

// unpackAll packages into one directory, once. apt are further options of apt-get.
func unpackAll(ctx context.Context, root string, apt []string, names ...string) (string, error) {
	if _, err := os.Stat(root); err == nil {
		return root, nil
	}
	tmp, err := os.MkdirTemp(filepath.Dir(root), "get-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(tmp)
	if _, err := run(ctx, tmp, "apt-get", append(append(apt, "download", "-q", retries), names...)...); err != nil {
		return "", err
	}
	debs, _ := filepath.Glob(filepath.Join(tmp, "*.deb"))
	if len(debs) != len(names) {
		return "", fmt.Errorf("apt-get download %s made %d packages", strings.Join(names, " "), len(debs))
	}
	files := filepath.Join(tmp, "files")
	for _, deb := range debs {
		if _, err := run(ctx, "", "dpkg-deb", "-x", deb, files); err != nil {
			return "", err
		}
	}
	if err := os.Rename(files, root); err != nil && !errors.Is(err, fs.ErrExist) { // another process was faster
		return "", err
	}
	return root, nil
}

// index the modules below a directory.
func (k *Kernel) index(dir string) error {
	builtin, err := os.ReadFile(filepath.Join(dir, "modules.builtin"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for line := range strings.Lines(string(builtin)) {
		k.builtin[ModuleName(strings.TrimSpace(line))] = true
	}
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && strings.Contains(d.Name(), ".ko") {
			k.modules[ModuleName(path)] = path
		}
		return err
	})
}

// ModuleName is how the kernel calls a module.
func ModuleName(path string) string {
	name, _, _ := strings.Cut(filepath.Base(path), ".ko")
	return strings.ReplaceAll(name, "-", "_")
}

// Order returns the modules and what they depend on, in the order of loading.
func (k *Kernel) Order(names []string) (paths []string, err error) {
	seen := map[string]bool{}
	var add func(name string) error
	add = func(name string) error {
		if seen[name] || k.builtin[name] {
			return nil
		}
		seen[name] = true
		path, ok := k.modules[name]
		if !ok {
			return fmt.Errorf("kernel %s has no module %s", k.Release, name)
		}
		needs, err := dependencies(path)
		if err != nil {
			return fmt.Errorf("module %s: %w", name, err)
		}
		for _, n := range needs {
			if err := add(n); err != nil {
				return fmt.Errorf("%w, which %s needs", err, name)
			}
		}
		paths = append(paths, path)
		return nil
	}
	for _, name := range names {
		if err := add(name); err != nil {
			return nil, err
		}
	}
	return paths, nil
}

// dependencies that a module names in its section .modinfo.
func dependencies(path string) (names []string, err error) {
	content, err := ReadModule(context.Background(), path)
	if err != nil {
		return nil, err
	}
	f, err := elf.NewFile(bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	section := f.Section(".modinfo")
	if section == nil {
		return nil, errors.New("no section .modinfo")
	}
	info, err := section.Data()
	if err != nil {
		return nil, err
	}
	for entry := range bytes.SplitSeq(info, []byte{0}) {
		rest, ok := strings.CutPrefix(string(entry), "depends=")
		if !ok {
			continue
		}
		for n := range strings.SplitSeq(rest, ",") {
			if n != "" {
				names = append(names, strings.ReplaceAll(n, "-", "_"))
			}
		}
	}
	return names, nil
}

// ReadModule returns the unpacked content of a module.
func ReadModule(ctx context.Context, path string) ([]byte, error) {
	switch filepath.Ext(path) {
	case ".xz":
		return exec.CommandContext(ctx, "xz", "-dc", path).Output()
	case ".zst":
		return exec.CommandContext(ctx, "zstd", "-dc", path).Output()
	}
	return os.ReadFile(path)
}

// Cache outside of the tree.
func Cache() (string, error) {
	base, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(base, "holdfast", "vm")
	return dir, os.MkdirAll(dir, 0o700)
}

// run a program in a directory, and return what it has printed.
func run(ctx context.Context, dir, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "LC_ALL=C")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), cmp.Or(context.Cause(ctx), err), out)
	}
	return string(out), nil
}
