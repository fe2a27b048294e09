package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// lintAnsible judges a copy of the collection, since ansible-lint writes beside it and into the home directory.
func lintAnsible(ctx context.Context) error {
	home, err := os.MkdirTemp("", "holdfast-ansible-lint-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(home)
	// Offline, the lint finds a collection's own modules and roles only where collections are installed.
	collections := filepath.Join(home, "collections")
	dir := filepath.Join(collections, "ansible_collections/holdfast/cluster")
	if err := os.CopyFS(dir, os.DirFS("packaging/ansible")); err != nil {
		return err
	}
	cmd := program(ctx, "ansible-lint", "--offline", "--strict", "--nocolor")
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "LC_ALL=C.UTF-8",
		"ANSIBLE_COLLECTIONS_PATH=" + collections}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ansible-lint: %w\n%s", err, out)
	}
	return nil
}
