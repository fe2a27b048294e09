package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

var journalFile = filepath.Join(results, "release.json")

// A journal has the suites that have passed, so that a release's tests can go on after an interruption. It holds only
// for the same files and settings. A nil journal remembers nothing.
type journal struct {
	mu   sync.Mutex
	file string

	Inputs string                   `json:"inputs"`
	Passed map[string]time.Duration `json:"passed"`
}

func openJournal(ctx context.Context, file string, fresh bool) (*journal, error) {
	inputs, err := sumOfInputs(ctx)
	if err != nil {
		return nil, err
	}
	j := &journal{file: file}
	text, err := os.ReadFile(file)
	if fresh || err != nil || json.Unmarshal(text, j) != nil || j.Inputs != inputs || len(j.Passed) == 0 {
		// At once, or what has passed before a fresh start would count again after its interruption.
		j = &journal{file: file, Inputs: inputs, Passed: map[string]time.Duration{}}
		return j, j.save()
	}
	fmt.Printf("Suites that have passed on these files before: %d. FRESH=1 runs them again.\n", len(j.Passed))
	return j, nil
}

// sumOfInputs covers the compiler, the settings of the suites, and all files that git does not ignore.
func sumOfInputs(ctx context.Context) (string, error) {
	files, err := gitFiles(ctx, "ls-files", "--cached", "--others", "--exclude-standard")
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	fmt.Fprintln(sum, runtime.Version())
	for _, name := range settings {
		fmt.Fprintf(sum, "%s=%q\n", name, os.Getenv(name))
	}
	for _, file := range files {
		content, err := os.ReadFile(file) // fails for a deleted one
		fmt.Fprintf(sum, "%q %x %v\n", file, sha256.Sum256(content), err == nil)
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}

// has says whether a suite has passed, and how long it took.
func (j *journal) has(suite string) (took time.Duration, passed bool) {
	if j == nil {
		return 0, false
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	took, passed = j.Passed[suite]
	return took, passed
}

// add a suite that has passed.
func (j *journal) add(ctx context.Context, suite string, took time.Duration) error {
	if j == nil {
		return nil
	}
	inputs, err := sumOfInputs(context.WithoutCancel(ctx))
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if inputs != j.Inputs {
		return errors.New("files were changed while it ran, so its result does not count")
	}
	j.Passed[suite] = took
	return j.save()
}

func (j *journal) save() error {
	text, err := json.MarshalIndent(j, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(j.file), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(j.file, text, 0o644)
}
