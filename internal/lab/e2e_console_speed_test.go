//go:build speed

package lab

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// TestConsoleSpeed prints the console's figures of docs/benchmarks.md.
func TestConsoleSpeed(t *testing.T) {
	s := newSite(t, Options{Tune: Tuning{PeerInact: time.Second}})
	s.ctx = t.Context()
	s.watcher.close()
	s.watcher = nil

	outages := map[int][]time.Duration{}
	for i := range 10 {
		active, viewers := s.settle(), i%2*50
		ctx, cancel := context.WithCancel(s.ctx)
		for j := range viewers {
			s.view(ctx, s.others(active)[j%2])
		}
		fault, err := s.Kill(active)
		s.must(err)
		outages[viewers] = append(outages[viewers], s.outage(fault, active).Recovery.Round(time.Millisecond))
		cancel()
		s.must(s.Start(active))
	}
	for viewers, all := range outages {
		slices.Sort(all)
		t.Logf("failovers beside %d viewers: %v", viewers, all)
	}
	s.settle()
	s.prober.Close()
	s.prober = nil

	cmd := exec.CommandContext(s.ctx, "npm", "run", "--silent", "test:speed")
	cmd.Dir, cmd.Stdout, cmd.Stderr = "../../console", os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), "HOLDFAST="+s.rec.Binary, "LAB="+s.Name())
	for _, pid := range marked(marker(s.Name(), "n2")) {
		line, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline")
		if strings.Contains(string(line), "clusterd") {
			cmd.Env = append(cmd.Env, "CLUSTERD="+strconv.Itoa(pid))
		}
	}
	s.must(startInNetns(s.rec.Plan.ProbeNetns, cmd.Start))
	s.must(cmd.Wait())
}

// view asks what the page of a group asks. Fifty browsers would take the processors that the nodes share with them.
func (s *site) view(ctx context.Context, node string) {
	p, err := s.rec.Plan.node(node)
	s.must(err)
	ticket, err := v1.NewSignInServiceClient(overSocket(p.APISocket()), "http://holdfast").Ticket(ctx,
		connect.NewRequest(&v1.TicketRequest{}))
	s.must(err)
	dial := func(_ context.Context, network, address string) (c net.Conn, err error) {
		err = startInNetns(s.rec.Plan.ProbeNetns, func() (err error) { c, err = net.Dial(network, address); return })
		return c, err
	}
	v := &viewer{Client: http.Client{Transport: &http.Transport{DialContext: dial, ForceAttemptHTTP2: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}}
	context.AfterFunc(ctx, v.CloseIdleConnections)
	base := "https://" + p.apiPort()
	answer, err := v.Post(base+"/console/sign-in", "", strings.NewReader(`{"ticket": "`+ticket.Msg.Ticket+`"}`))
	s.must(err)
	defer answer.Body.Close()
	s.must(json.NewDecoder(answer.Body).Decode(&v.session))
	stream, err := v1.NewStatusServiceClient(v, base).Watch(ctx, connect.NewRequest(&v1.WatchStatusRequest{}))
	if s.must(err); !stream.Receive() {
		s.t.Fatal(stream.Err())
	}
	stale := make(chan struct{}, 1)
	go func() {
		defer close(stale)
		for stream.Receive() {
			if stream.Msg().Status != nil && len(stale) == 0 {
				stale <- struct{}{}
			}
		}
	}()
	go func() {
		groups, explain := v1.NewGroupServiceClient(v, base), v1.NewExplainServiceClient(v, base)
		for range stale {
			_, _ = groups.Show(ctx, connect.NewRequest(&v1.ShowGroupRequest{Group: defaultGroup}))
			_, _ = explain.Group(ctx, connect.NewRequest(&v1.ExplainGroupRequest{Group: defaultGroup}))
			_ = retry.Sleep(ctx, 200*time.Millisecond)
		}
	}()
}

type viewer struct {
	http.Client
	session struct{ Token string }
}

func (v *viewer) Do(r *http.Request) (*http.Response, error) {
	r.Header.Set("Authorization", "Bearer "+v.session.Token)
	return v.Client.Do(r)
}
