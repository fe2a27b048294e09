// Package history keeps a week of a node's metrics in files (docs/formats/history.md), and makes curves of them.
//
// The caller takes the samples and says what time it is. Nothing depends on these files, so they are never flushed.
//
//	H1  a series that does not change takes no space
//	H2  the directory holds at most a week, and at most maxBytes beside the file that is being written
//	H3  a damaged file loses what follows the damage, and nothing else
package history

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/wire"
	pb "github.com/holdfast-ha/holdfast/internal/node/history/historypb"
)

const (
	// Every is the usual time between two samples.
	Every = time.Minute

	keepFor = 7 * 24 * time.Hour
	// A file ends at this age or size.
	fileAge   = 24 * time.Hour
	fileBytes = 16 << 20
	maxBytes  = 64 << 20
	// maxSeries of one file. Further ones are left out.
	maxSeries = 100_000
	// suffix names the format: other files are neither read nor removed.
	suffix = ".history1"
)

// A Point is the value of a series now.
type Point struct {
	Metric string
	// Labels are name, value, name, value; sorted by name.
	Labels []string
	Value  float64
	// Counter: the history keeps how much the value grows in a second.
	Counter bool
}

func key(metric string, labels []string) string {
	return metric + "\x00" + strings.Join(labels, "\x00")
}

// A Writer adds samples to a directory. One goroutine uses it.
type Writer struct {
	Dir string

	path    string // empty: the next sample begins a file
	began   time.Time
	size    int
	numbers map[string]uint32
	values  []float32

	last     time.Time
	counters map[string]float64
}

var absent = float32(math.NaN())

// Add a sample.
func (w *Writer) Add(now time.Time, points []Point) error {
	now = now.Round(0) // the files go by the time of day, which may step back
	if w.path == "" || now.Sub(w.began) >= fileAge || now.Before(w.last) || w.size >= fileBytes {
		if err := w.begin(now); err != nil {
			return err
		}
	}
	raw, err := wire.AppendFrame(nil, w.sample(now, points))
	if err == nil {
		err = appendTo(w.path, raw)
	}
	if w.size += len(raw); err != nil {
		w.path = "" // what follows would build on what is missing
	}
	return err
}

func appendTo(path string, raw []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(raw)
	return errors.Join(err, f.Close())
}

func (w *Writer) sample(now time.Time, points []Point) *pb.Sample {
	s := &pb.Sample{TimeMs: now.UnixMilli()}
	values, counters := slices.Repeat([]float32{absent}, len(w.values)), map[string]float64{}
	for _, p := range points {
		k, v := key(p.Metric, p.Labels), p.Value
		if p.Counter {
			counters[k] = v
			before, known := w.counters[k]
			if !known || v < before || !now.After(w.last) {
				continue
			}
			v = (v - before) / now.Sub(w.last).Seconds()
		}
		number, known := w.numbers[k]
		if !known {
			if len(values) == maxSeries {
				continue
			}
			number = uint32(len(values))
			w.numbers[k], w.values, values = number, append(w.values, absent), append(values, absent)
			s.Series = append(s.Series, &pb.Series{Metric: p.Metric, Labels: p.Labels})
		}
		values[number] = float32(v)
	}
	for i, v := range values {
		if math.Float32bits(v) != math.Float32bits(w.values[i]) {
			s.Changed, s.Values = append(s.Changed, uint32(i)), append(s.Values, v)
		}
	}
	w.values, w.counters, w.last = values, counters, now
	return s
}

// begin a file, and remove those that are too old or too many.
func (w *Writer) begin(now time.Time) error {
	if err := os.MkdirAll(w.Dir, 0o700); err != nil {
		return err
	}
	all, err := files(w.Dir)
	if err != nil {
		return err
	}
	var size int64
	for _, f := range slices.Backward(all) {
		if size += f.size; size > maxBytes || now.Sub(f.began) > keepFor+fileAge {
			if err := os.Remove(f.path); err != nil {
				return err
			}
		}
	}
	path := filepath.Join(w.Dir, fmt.Sprintf("%015d%s", now.UnixMilli(), suffix))
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return err
	}
	w.path, w.began, w.size, w.numbers, w.values = path, now, 0, map[string]uint32{}, nil
	return nil
}

type file struct {
	path  string
	began time.Time
	size  int64
}

// files of a directory, oldest first.
func files(dir string) (all []file, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		number, ours := strings.CutSuffix(e.Name(), suffix)
		ms, bad := strconv.ParseInt(number, 10, 64)
		if info, err := e.Info(); ours && bad == nil && err == nil {
			all = append(all, file{filepath.Join(dir, e.Name()), time.UnixMilli(ms), info.Size()})
		}
	}
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return all, err
}
