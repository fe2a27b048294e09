package bootimage

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Recent is one of Debian's backports, for what the kernel of the running release can't do. It is looked for in package
// lists of its own, so that the machine's stay as they are, and kept in the cache for good.
func Recent(ctx context.Context, cache, busybox string) (*Kernel, error) {
	root := filepath.Join(cache, "recent")
	if _, err := os.Stat(root); err != nil {
		if err := fetchRecent(ctx, cache, root); err != nil {
			return nil, err
		}
	}
	k, err := kernelIn(root)
	if err == nil {
		k.Busybox = busybox
	}
	return k, err
}

func fetchRecent(ctx context.Context, cache, root string) error {
	dir, err := os.MkdirTemp(cache, "apt-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	mirror, err := exec.CommandContext(ctx, "apt-get", "indextargets", "--format", "$(REPO_URI)",
		"Created-By: Packages", "Label: Debian").Output()
	if err != nil || len(strings.Fields(string(mirror))) == 0 {
		return fmt.Errorf("apt knows no mirror of Debian (%w)", err)
	}
	for _, sub := range []string{"lists/partial", "cache/archives/partial"} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o755); err != nil {
			return err
		}
	}
	source := fmt.Sprintf("deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] %s stable-backports main\n",
		strings.Fields(string(mirror))[0])
	if err := os.WriteFile(filepath.Join(dir, "sources.list"), []byte(source), 0o600); err != nil {
		return err
	}
	apt := []string{
		"-o", "Dir::Etc::sourcelist=" + dir + "/sources.list", "-o", "Dir::Etc::sourceparts=/dev/null", "-o",
		"Dir::State::lists=" + dir + "/lists",
		"-o", "Dir::Cache=" + dir + "/cache", "-o", "APT::Sandbox::User=root",
	}
	if _, err := run(ctx, "", "apt-get", append(slices.Clone(apt), "update", "-q", retries)...); err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, "apt-cache",
		append(slices.Clone(apt), "depends", "--important", FullKernel)...).Output()
	if err != nil {
		return fmt.Errorf("apt-cache depends %s: %w", FullKernel, err)
	}
	for line := range strings.Lines(string(out)) {
		if release, ok := strings.CutPrefix(strings.TrimSpace(line), "Depends: linux-image-"); ok {
			_, err := unpackAll(ctx, root, apt, "linux-binary-"+release, "linux-modules-"+release)
			return err
		}
	}
	return fmt.Errorf("the backports of Debian have no package %s", FullKernel)
}
