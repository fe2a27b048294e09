package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
)

// fromCondaForge installs a package into a directory of its own.
func fromCondaForge(ctx context.Context, dir, pkg string) error {
	cmd := exec.CommandContext(ctx, "micromamba", "create", "-q", "-y", "-p", dir, "-c", "conda-forge", pkg)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("micromamba can't install %s: %w\n%s", pkg, err, out)
	}
	return nil
}

// newestPostgres lies outside of the source tree, where the user postgres can reach it.
const newestPostgres = "/var/cache/holdfast-test-postgresql"

// provideNewestPostgres gives the test of failover slots a version that has them. Without micromamba, that test uses
// Debian's version.
func provideNewestPostgres(ctx context.Context) error {
	if os.Geteuid() != 0 || !found("micromamba") {
		return nil
	}
	if !found(newestPostgres + "/bin/postgres") {
		if err := fromCondaForge(ctx, newestPostgres, "postgresql>=17"); err != nil {
			return err
		}
	}
	return os.Setenv("HOLDFAST_TEST_NEWEST_POSTGRES", newestPostgres+"/bin")
}
