package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
)

// modelTime bounds the check of one variant of a model. On a quiet machine the
// longest takes a third of a minute, and beside busy tests twenty times as long.
const modelTime = 15 * time.Minute

// models checks every models/*.pml with Spin: the whole state space must be free
// of errors, and each variant that the file names after "breaks:" must show one,
// or the model would prove nothing.
func models(ctx context.Context) error {
	files, err := filepath.Glob("models/*.pml")
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return errors.New("no models/*.pml: run this in the root of the repository")
	}
	var checks []func() error
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		for _, variant := range append([]string{""}, variants(string(text))...) {
			checks = append(checks, func() error { return reportModel(ctx, file, variant) })
		}
	}
	failed := make([]error, len(checks))
	slots := make(chan struct{}, 2) // each checker may take 2 GiB
	var running sync.WaitGroup
	for i, check := range checks {
		slots <- struct{}{}
		running.Go(func() {
			failed[i] = check()
			<-slots
		})
	}
	running.Wait()
	return errors.Join(failed...)
}

func reportModel(ctx context.Context, file, variant string) error {
	start := time.Now()
	out, err := checkModel(ctx, file, variant)
	if err == nil {
		out, err = judge(out, variant != "")
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", file, variant, err)
	}
	fmt.Printf("%-22s %-16s %s, %.1fs\n", file, variant, out, time.Since(start).Seconds())
	return nil
}

var breaksLine = regexp.MustCompile(`(?m)^ \* breaks: (.*)$`)

// variants of a model that must fail.
func variants(text string) []string {
	m := breaksLine.FindStringSubmatch(text)
	if m == nil {
		return nil
	}
	return strings.Fields(m[1])
}

var statesLine = regexp.MustCompile(`(?m)^ *(\S+) states, stored`)

// judge what the checker printed. A search that was cut short proves nothing.
func judge(out string, wantError bool) (string, error) {
	states := statesLine.FindStringSubmatch(out)
	switch {
	case states == nil:
		return "", fmt.Errorf("the checker did not finish:\n%s", out)
	case wantError && strings.Contains(out, "assertion violated"):
		return "fails as it must", nil
	case wantError:
		return "", errors.New("holds although it is broken on purpose: the model checks nothing")
	case !strings.Contains(out, "errors: 0"):
		return "", fmt.Errorf("an error:\n%s", out)
	case strings.Contains(out, "Search not completed") || strings.Contains(out, "max search depth too small"):
		return "", fmt.Errorf("not all states were reached:\n%s", out)
	}
	return states[1] + " states, no error", nil
}

// checkModel generates, compiles and runs the checker of one variant.
func checkModel(ctx context.Context, file, variant string) (string, error) {
	file, err := filepath.Abs(file)
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "model")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(ctx, modelTime)
	defer cancel()
	spin, optimise := []string{"spin", "-a", file}, "-O2"
	if variant != "" {
		spin = []string{"spin", "-D" + variant, "-a", file}
		optimise = "-O0" // a broken variant fails in less time than optimising takes
	}
	compile := []string{"gcc", "-w", optimise, "-DSAFETY", "-DCOLLAPSE", "-DMEMLIM=2048", "-o", "pan", "pan.c"}
	var out bytes.Buffer
	for _, args := range [][]string{spin, compile, {"./pan", "-m1000000", "-w22"}} {
		out.Reset()
		cmd := program(ctx, args[0], args[1:]...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &out, &out
		if err := cmd.Run(); err != nil {
			return "", fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out.String())
		}
	}
	return out.String(), nil
}
