package history

import (
	"bufio"
	"context"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/wire"
	pb "github.com/holdfast-ha/holdfast/internal/node/history/historypb"
)

const (
	maxSteps  = 360
	maxCurves = 64
	maxSample = 64 << 20
)

// A curve adds up the samples of each step.
type curve struct {
	labels map[string]string
	sums   []float64
	counts []int
}

type query struct {
	*v1.QueryHistoryRequest
	resp   *v1.QueryHistoryResponse
	steps  int
	curves map[string]*curve
}

// Query the files of a directory, also while they are written.
func Query(ctx context.Context, dir string, now time.Time, req *v1.QueryHistoryRequest) (
	*v1.QueryHistoryResponse, error,
) {
	span := time.Duration(req.GetSeconds()) * time.Second
	step := Every * max(1, (span+maxSteps*Every-1)/(maxSteps*Every))
	start := now.Add(-span).Truncate(step)
	q := &query{QueryHistoryRequest: req, steps: int(now.Sub(start)/step) + 1, curves: map[string]*curve{},
		resp: &v1.QueryHistoryResponse{StartMs: start.UnixMilli(), StepMs: step.Milliseconds()}}
	all, err := files(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range slices.Backward(all) { // if there are too many series, those of today count
		if f.began.Add(fileAge).After(start) {
			q.read(ctx, f.path)
		}
	}
	for _, k := range slices.Sorted(maps.Keys(q.curves)) {
		c := q.curves[k]
		out := &v1.Curve{Labels: c.labels}
		for i, sum := range c.sums {
			out.Values = append(out.Values, float32(sum/float64(c.counts[i]))) // NaN without a sample
		}
		q.resp.Curves = append(q.resp.Curves, out)
	}
	return q.resp, ctx.Err()
}

// read a file as far as it is whole.
func (q *query) read(ctx context.Context, path string) {
	f, err := os.Open(path)
	if err != nil {
		return // removed a moment ago
	}
	defer f.Close()
	wanted, values, count := map[uint32]*curve{}, map[uint32]float32{}, uint32(0)
	for r := bufio.NewReader(f); ctx.Err() == nil; {
		s := &pb.Sample{}
		if wire.ReadFrame(r, s, maxSample) != nil || len(s.Changed) != len(s.Values) {
			return
		}
		for _, series := range s.Series {
			if c := q.curveOf(series); c != nil {
				wanted[count] = c
			}
			count++
		}
		for i, number := range s.Changed {
			if wanted[number] != nil {
				values[number] = s.Values[i]
			}
		}
		step := (s.TimeMs - q.resp.StartMs) / q.resp.StepMs
		if s.TimeMs < q.resp.StartMs || step >= int64(q.steps) {
			continue
		}
		for number, v := range values {
			if !math.IsNaN(float64(v)) {
				wanted[number].sums[step] += float64(v)
				wanted[number].counts[step]++
			}
		}
	}
}

// curveOf a series; nil: it is not asked for, or one too many.
func (q *query) curveOf(s *pb.Series) *curve {
	if s.Metric != q.Metric {
		return nil
	}
	labels := map[string]string{}
	for i := 0; i+1 < len(s.Labels); i += 2 {
		labels[s.Labels[i]] = s.Labels[i+1]
	}
	for name, value := range q.Labels {
		if labels[name] != value {
			return nil
		}
	}
	k := key(s.Metric, s.Labels)
	if q.curves[k] == nil {
		if len(q.curves) == maxCurves {
			q.resp.More = true
			return nil
		}
		q.curves[k] = &curve{labels, make([]float64, q.steps), make([]int, q.steps)}
	}
	return q.curves[k]
}
