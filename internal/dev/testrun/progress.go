package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// timesFile has a line for each process of the last run, to find out where the time goes.
var timesFile = filepath.Join(results, "times.tsv")

const timesHead = "tests\tseconds\tprocessor seconds\n"

// progress prints a line when the last job of a package has ended, and one for each long job before that.
type progress struct {
	mu   sync.Mutex
	left map[string]int // jobs, by package
	sums map[string]*tally
}

func newProgress(jobs []job) *progress {
	p := &progress{left: map[string]int{}, sums: map[string]*tally{}}
	for _, j := range jobs {
		p.left[j.dir]++
		p.sums[j.dir] = newTally()
	}
	return p
}

// packages of the jobs, as arguments of go.
func (p *progress) packages() (all []string) {
	for _, dir := range slices.Sorted(maps.Keys(p.sums)) {
		all = append(all, "./"+dir)
	}
	return all
}

func (p *progress) ended(j job, t *tally, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	sum := p.sums[j.dir]
	sum.add(t)
	p.left[j.dir]--
	switch left := p.left[j.dir]; {
	case left == 0:
		fmt.Printf("%-5s %s, %s\n", sum.word(), j.dir, sum.counts())
	case took >= slowTest || len(t.failed) > 0:
		fmt.Printf("%-5s %s %.0fs, %d to go\n", t.word(), j.title(), took.Seconds(), left)
	}
	if times, err := os.OpenFile(timesFile, os.O_WRONLY|os.O_APPEND, 0); err == nil { // only an aid
		fmt.Fprintf(times, "%s\t%.1f\t%.1f\n", j.title(), took.Seconds(), t.processor.Seconds())
		for _, one := range t.took {
			if len(j.names) > 1 && one.seconds >= 1 {
				fmt.Fprintf(times, "%s\t%.1f\t\n", one.test, one.seconds)
			}
		}
		times.Close()
	}
}
