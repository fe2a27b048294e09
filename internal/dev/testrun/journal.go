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

// A journal has the suites that have passed, so that a release's tests can go on after an interruption. A nil journal
// remembers nothing.
type journal struct {
	mu   sync.Mutex
	file string
	// inputs are those of this run.
	inputs string
	passes map[string]pass
}

// A pass of a suite counts only in a run with the same inputs.
type pass struct {
	Inputs string        `json:"inputs"`
	Took   time.Duration `json:"nanoseconds"`
}

// openJournal forgets the passes of the suites that are to run afresh.
func openJournal(ctx context.Context, file string, afresh []suite) (*journal, error) {
	inputs, err := sumOfInputs(ctx)
	if err != nil {
		return nil, err
	}
	j := &journal{file: file, inputs: inputs}
	text, err := os.ReadFile(file)
	if err != nil || json.Unmarshal(text, &j.passes) != nil || j.passes == nil {
		j.passes = map[string]pass{} // then all suites run
	}
	for _, s := range afresh {
		delete(j.passes, s.name)
	}
	// At once, or an old pass would count again after an interruption.
	return j, j.save()
}

// sumOfInputs covers the compiler, the settings of the suites, the files of SUITE, and all that git does not ignore.
func sumOfInputs(ctx context.Context) (string, error) {
	files, err := gitFiles(ctx, "ls-files", "--cached", "--others", "--exclude-standard")
	if err != nil {
		return "", err
	}
	if os.Getenv("SUITE") != "" {
		entries, _ := os.ReadDir(cibs()) // its suite fails without them
		for _, e := range entries {
			files = append(files, filepath.Join(cibs(), e.Name()))
		}
	}
	sum := sha256.New()
	fmt.Fprintln(sum, runtime.Version(), os.Getenv("GOFLAGS"))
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
	p := j.passes[suite]
	return p.Took, p.Inputs == j.inputs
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
	if inputs != j.inputs {
		return errors.New("files were changed while it ran, so its result does not count")
	}
	j.passes[suite] = pass{Inputs: inputs, Took: took}
	return j.save()
}

func (j *journal) save() error {
	text, err := json.MarshalIndent(j.passes, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(j.file), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(j.file, text, 0o644)
}
