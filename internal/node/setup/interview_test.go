package setup

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
)

func interview(input string, out io.Writer) *Interview {
	hosts := map[string]string{"n1": "127.0.1.1", "n2": "10.0.1.2"}
	return &Interview{in: bufio.NewScanner(strings.NewReader(input)), out: out, host: "n1", own: []string{"10.0.1.1"},
		lookup: func(_ context.Context, _, name string) ([]netip.Addr, error) {
			a, err := netip.ParseAddr(hosts[name])
			return []netip.Addr{a}, err
		}}
}

func planOf(t *testing.T, d *Draft) *Plan {
	t.Helper()
	d.Response.StateDir, d.Response.RunDir = "state", "run"
	p, faults := d.File(filepath.Join(t.TempDir(), "setup.yaml")).Check(Known{})
	if len(faults) > 0 {
		t.Fatalf("%v in\n%s", faults, d.Text())
	}
	return p
}

func TestInterviewAsksAgainAfterABadAnswer(t *testing.T) {
	var out strings.Builder
	var input string
	bad := 0
	for _, answers := range [][]string{ // the last of each is good
		{"", "my shop", "\ufeffshop"},
		{",", "n1 n1", "n1 n/2", "n1, n2"},
		{"n1", "10.0.1.300", "10.0.1.1/24"},
		{"10.0.1.1", "10.0.1.2 10.0.2.2", ""},
		{"", "hfa-cut", "/no/such/disk", arbiterToken()},
	} {
		input += strings.Join(answers, "\r\n") + "\r\n"
		bad += len(answers) - 1
	}
	d, err := interview(input, &out).NewCluster(t.Context())
	t.Log(&out)
	if n := strings.Count(out.String(), "     "); err != nil || n != bad {
		t.Fatalf("%d objections to %d bad answers: %v", n, bad, err)
	}
	p := planOf(t, d)
	if p.GetCluster() != "shop" || p.Self().Links[0].Address != "10.0.1.1" ||
		p.Others()[0].Links[0].Address != "10.0.1.2" || p.NewPoints[0].GetArbiterToken() != arbiterToken() {
		t.Errorf("plan: %v", p)
	}
	if strings.Contains(string(d.Text()), arbiterToken()) {
		t.Error("the response file holds the token")
	}
}

func TestTokenAsAClustersName(t *testing.T) {
	var out strings.Builder
	_, err := interview(joinToken(t, "n2")+"\n", &out).NewCluster(t.Context())
	if !errors.Is(err, ErrNoAnswer) || !strings.Contains(out.String(), "holdfast setup --join -") {
		t.Errorf("%v after\n%s", err, &out)
	}
}

func TestInterruptEndsAQuestion(t *testing.T) {
	silent, w := io.Pipe()
	defer w.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := NewInterview(silent, io.Discard, true).Confirm(ctx, "Go?"); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// Whatever answers are accepted make a response file without faults.
func FuzzInterview(f *testing.F) {
	for _, input := range []string{"", "shop\n\n\n", "true\nnull no\n\n10.0.1.2\nNone\n",
		"a\nb c d\n\nn2\n10.0.1.3:80\n\n"} {
		f.Add(input)
	}
	f.Fuzz(func(t *testing.T, input string) {
		input = strings.ReplaceAll(input, "/", "") // no files of this machine
		if d, err := interview(input, io.Discard).NewCluster(t.Context()); err == nil {
			planOf(t, d)
		}
	})
}
