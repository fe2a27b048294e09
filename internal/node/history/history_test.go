package history

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func minute(i int) time.Time { return noon.Add(time.Duration(i) * time.Minute) }

func add(t testing.TB, w *Writer, i int, points ...Point) {
	t.Helper()
	if err := w.Add(minute(i), points); err != nil {
		t.Fatal(err)
	}
}

func want(t *testing.T, dir string, now int, q *v1.QueryHistoryRequest, want string) {
	t.Helper()
	resp, err := Query(t.Context(), dir, minute(now), q)
	have := ""
	for _, c := range resp.GetCurves() {
		have += fmt.Sprint(c.Labels, c.Values)
	}
	if err != nil || have != want {
		t.Errorf("have %s, %v\nwant %s", have, err, want)
	}
}

func gauge(label string, v float64) Point { return Point{"g", []string{"of", label}, v, false} }

func counter(v float64) Point { return Point{"c", nil, v, true} }

func TestCurves(t *testing.T) {
	w := &Writer{Dir: t.TempDir()}
	add(t, w, 0, gauge("a", 1), gauge("b", 5), counter(600))
	add(t, w, 1, gauge("a", 1), counter(720))
	add(t, w, 2, gauge("a", 2), gauge("b", 5), counter(60)) // its daemon has started anew
	add(t, w, 3, gauge("a", 2), counter(120))
	w = &Writer{Dir: w.Dir}
	add(t, w, 5, gauge("b", 6), gauge("a", 3))
	want(t, w.Dir, 5, &v1.QueryHistoryRequest{Metric: "g", Seconds: 300},
		"map[of:a] [1 1 2 2 NaN 3]map[of:b] [5 NaN 5 NaN NaN 6]")
	want(t, w.Dir, 3, &v1.QueryHistoryRequest{Metric: "c", Seconds: 180}, "map[] [NaN 2 NaN 1]")
	want(t, w.Dir, 2, &v1.QueryHistoryRequest{Metric: "g", Labels: map[string]string{"of": "a"}, Seconds: 60},
		"map[of:a] [1 2]")
	want(t, filepath.Join(w.Dir, "none"), 0, &v1.QueryHistoryRequest{Metric: "g", Seconds: 60}, "")
}

// H1, H2: ten days of 500 series, of which 30 change all the time.
func TestAWeekIsSmall(t *testing.T) {
	w := &Writer{Dir: t.TempDir()}
	points := make([]Point, 500)
	for i := range points {
		points[i] = gauge(fmt.Sprint(i), 1)
	}
	const end, sparser = 10 * 24 * 60, 10 // every tenth sample, to be quick
	for i := 0; i <= end; i += sparser {
		for j := range 30 {
			points[j].Value = float64(i + j)
		}
		add(t, w, i, points...)
	}
	all, _ := files(w.Dir)
	size := int64(0)
	for _, f := range all {
		size += f.size
	}
	if len(all) != 9 || size*sparser > 4<<20 {
		t.Errorf("%d files would have %d bytes", len(all), size*sparser)
	}
	resp, err := Query(t.Context(), w.Dir, minute(end), &v1.QueryHistoryRequest{Metric: "g", Seconds: 7 * 24 * 3600})
	if err != nil || !resp.More || len(resp.Curves) != maxCurves || !(resp.Curves[0].Values[0] > 0) {
		t.Errorf("the week lacks its beginning, or has too many curves: %v", err)
	}
}

const golden = "testdata/001767268800000.history1"

func TestGoldenBytes(t *testing.T) {
	w := &Writer{Dir: t.TempDir()}
	add(t, w, 0, gauge("a", 1), counter(0))
	add(t, w, 1, gauge("a", 2), counter(60))
	have, _ := os.ReadFile(filepath.Join(w.Dir, filepath.Base(golden)))
	if want, err := os.ReadFile(golden); err != nil || string(have) != string(want) {
		t.Errorf("the format has changed: %x, %v", have, err)
	}
	// H3
	if err := os.Truncate(w.path, int64(len(have)-1)); err != nil {
		t.Fatal(err)
	}
	want(t, w.Dir, 1, &v1.QueryHistoryRequest{Metric: "g", Seconds: 60}, "map[of:a] [1 NaN]")
}

func FuzzQuery(f *testing.F) {
	raw, _ := os.ReadFile(golden)
	f.Add(raw)
	f.Fuzz(func(t *testing.T, raw []byte) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(golden)), raw, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Query(t.Context(), dir, minute(1), &v1.QueryHistoryRequest{Metric: "g", Seconds: 60}); err != nil {
			t.Error(err)
		}
	})
}
