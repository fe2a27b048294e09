// Command benchrun measures all figures of docs/benchmarks.md, one topic after the other. It starts a command only
// while nothing else uses the processors, and keeps each topic's output in a file. Run it with make bench-all.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

const (
	// quietShare is how much of its processors a quiet machine may use.
	quietShare = 0.1
	// patience lets the kernel clean up after the last command.
	patience = time.Minute
)

func main() {
	only := flag.String("topics", "", "topics to measure, with commas between them (default all)")
	dir := flag.String("out", "bin/benchmarks", "directory for the results")
	flag.Parse()
	if err := run(*only, *dir); err != nil {
		fmt.Fprintln(os.Stderr, "benchrun:", err)
		os.Exit(1)
	}
}

func run(only, dir string) error {
	chosen, err := choose(only)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	var failures []error
	for i, t := range chosen {
		fmt.Printf("== %s (topic %d of %d)\n", t.name, i+1, len(chosen))
		err := t.measure(filepath.Join(dir, t.name+".txt"))
		if errors.Is(err, errBusy) {
			return errors.Join(append(failures, err)...)
		}
		failures = append(failures, err)
	}
	fmt.Println("the results are in", dir)
	return errors.Join(failures...)
}

func choose(only string) (chosen []topic, _ error) {
	if only == "" {
		return topics, nil
	}
	var names []string
	for _, t := range topics {
		names = append(names, t.name)
	}
	for name := range strings.SplitSeq(only, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return nil, fmt.Errorf("there is no topic %q; choose from %s", name, strings.Join(names, ", "))
		}
		chosen = append(chosen, topics[i])
	}
	return chosen, nil
}

// measure runs all commands of a topic, also after one has failed.
func (t topic) measure(path string) (failures error) {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { failures = errors.Join(failures, file.Close()) }()
	out := io.MultiWriter(os.Stdout, file)
	for _, command := range t.commands {
		if err := awaitQuiet(); err != nil {
			return errors.Join(failures, err)
		}
		fmt.Fprintln(out, "$", command)
		begun := time.Now()
		cmd := exec.Command("sh", "-c", command)
		cmd.Stdout, cmd.Stderr = out, out
		if err := cmd.Run(); err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", command, err))
		}
		fmt.Fprintf(out, "(%v)\n\n", time.Since(begun).Round(time.Second))
	}
	return failures
}

var errBusy = errors.New("other programs use the processors; end them, and measure again")

func awaitQuiet() error {
	for end := time.Now().Add(patience); time.Now().Before(end); {
		share, err := busyShare(time.Second)
		if err != nil || share <= quietShare {
			return err
		}
	}
	return errBusy
}

// busyShare watches for a while, and returns the share of that time in which the processors were not idle.
func busyShare(period time.Duration) (float64, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, err
	}
	before, err := proc.Stat()
	if err != nil {
		return 0, err
	}
	time.Sleep(period)
	after, err := proc.Stat()
	if err != nil {
		return 0, err
	}
	idle := after.CPUTotal.Idle - before.CPUTotal.Idle
	return 1 - idle/(period.Seconds()*float64(len(after.CPU))), nil
}
