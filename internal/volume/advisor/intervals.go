package advisor

import (
	"cmp"
	"errors"
	"slices"
	"time"
)

// isMuchLonger says that two steps between rows differ by more than a busy machine's delay.
func isMuchLonger(a, b time.Duration) bool { return a >= b+b/2 }

// intervals returns for how long the row after each step has counted, in a file that does not say so. A step that is
// like its neighbour is the interval of that part of the file. One that is much longer than the intervals on both sides
// is a gap in the measurement: D2.
func intervals(steps []time.Duration) ([]time.Duration, error) {
	before, after := make([]time.Duration, len(steps)), make([]time.Duration, len(steps))
	for i := 1; i < len(steps); i++ {
		if a, b := steps[i-1], steps[i]; !isMuchLonger(max(a, b), min(a, b)) {
			before[i-1], after[i-1] = a, a
			before[i], after[i] = b, b
		}
	}
	for i := 1; i < len(steps); i++ {
		before[i] = cmp.Or(before[i], before[i-1])
	}
	for i := len(steps) - 2; i >= 0; i-- {
		after[i] = cmp.Or(after[i], after[i+1])
	}
	median := slices.Sorted(slices.Values(steps))[(len(steps)-1)/2]
	lengths, gaps := slices.Clone(steps), 0
	for i, step := range steps {
		if isMuchLonger(step, cmp.Or(max(before[i], after[i]), median)) {
			lengths[i] = cmp.Or(after[i], before[i], median)
			gaps++
		}
	}
	if gaps > 2 && gaps > len(steps)/4 {
		return nil, errors.New("the distances of its rows are too uneven to tell intervals from gaps: " +
			`add a column "seconds" with the length of each sample`)
	}
	return lengths, nil
}
