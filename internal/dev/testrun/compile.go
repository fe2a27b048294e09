package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// results is the directory of all that a run leaves. Go does not link a test program again that is current there.
const results = "bin/tests"

// rareCollections is an environment that saves compilers, analysers and simulators much of their time.
var rareCollections = []string{"GOGC=400", "GOMEMLIMIT=3GiB"}

// goCommand runs go for something that prints only complaints. It yields to the tests that are running already.
func goCommand(ctx context.Context, args ...string) error {
	cmd := program(ctx, "nice", append([]string{"go"}, args...)...)
	cmd.Env = append(os.Environ(), rareCollections...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go %s: %w\n%s", args[0], err, out)
	}
	return nil
}

// A build is one way to compile tests.
type build struct {
	tags string
	race bool
}

func (b build) flags() []string {
	return []string{"-tags=" + b.tags, fmt.Sprint("-race=", b.race)}
}

// compilePackages compiles what the tests of some packages share, which would else be compiled by several at once.
func (b build) compilePackages(ctx context.Context, packages []string) error {
	// Unlike go build, this takes packages that have only tests.
	return goCommand(ctx, slices.Concat([]string{"list", "-export", "-f={{/* nothing */}}"}, b.flags(), packages)...)
}

// linked has, for the path of each test program, the function that makes it once.
var linked sync.Map

// testProgram returns the path of the program that has a package's tests.
func (b build) testProgram(ctx context.Context, dir string) (string, error) {
	name := strings.ReplaceAll(dir, "/", "-")
	if b.tags != "" {
		name += "." + b.tags
	}
	if b.race {
		name += ".race"
	}
	path, err := filepath.Abs(filepath.Join(results, name+".test"))
	if err != nil {
		return "", err
	}
	link, _ := linked.LoadOrStore(path, sync.OnceValue(func() error {
		// vet is a suite of its own.
		args := []string{"test", "-c", "-vet=off", "-ldflags=-s -w", "-o", path}
		return goCommand(ctx, slices.Concat(args, b.flags(), []string{"./" + dir})...)
	}))
	return path, link.(func() error)()
}

// scratch is a directory that other users can read, for the time of a run.
var scratch string

// buildHoldfast for all labs.
func buildHoldfast(ctx context.Context) error {
	binary := filepath.Join(scratch, "holdfast")
	if err := goCommand(ctx, "build", "-ldflags=-s -w", "-o", binary, "./cmd/holdfast"); err != nil {
		return err
	}
	return os.Setenv(testkit.BinaryVariable, binary)
}

// buildPlainIod for the tests of vold.
func buildPlainIod(ctx context.Context) error {
	binary, err := build{}.testProgram(ctx, voldDir)
	if err != nil {
		return err
	}
	return os.Setenv(testkit.PlainIodVariable, binary)
}
