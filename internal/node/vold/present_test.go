//go:build linux

package vold

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// certificate of a server that signs its clients, too.
func certificate(t *testing.T, dir string) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	for path, block := range map[string]*pem.Block{cert: {Type: "CERTIFICATE", Bytes: der}, key: {Type: "PRIVATE KEY", Bytes: raw}} {
		if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cert, key
}

// TestExport to other machines outlives restarts, and ends when it is told to.
func TestExport(t *testing.T) {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: h.files("a")})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 8 << 20})
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := free.Addr().String()
	free.Close()
	cert, key := certificate(t, h.dir)
	refuses(h, "as paths that begin with /", h.volumes.Export, &v1.ExportVolumeRequest{Volume: "v", Address: address, Certificate: cert})
	do(h, h.volumes.Export, &v1.ExportVolumeRequest{Volume: "v", Address: address, Certificate: cert, Key: key, ClientCa: cert, ReadOnly: true})
	served := func() bool {
		return slices.ContainsFunc(h.volume("v").Exports, func(e *v1.ExportInfo) bool { return e.Address == address && e.Kind == "nbd+tls" && e.ReadOnly })
	}
	if !served() {
		t.Errorf("exports: %v", h.volume("v").Exports)
	}
	h.restart(func() {})
	h.until("it is exported again", served)
	do(h, h.volumes.Unexport, &v1.UnexportVolumeRequest{Volume: "v", Address: address})
	if served() {
		t.Error("it is still exported")
	}
	refuses(h, "is not exported at", h.volumes.Unexport, &v1.UnexportVolumeRequest{Volume: "v", Address: address})
}

// TestDeviceUsers: who has a volume's block device open is counted as its client.
func TestDeviceUsers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: h.files("a")})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 8 << 20})
	device := do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "v"}).Device
	clients := func() (n int32) {
		for _, v := range do(h, h.volumes.List, &v1.ListVolumesRequest{Group: "g"}).Volumes {
			for _, e := range slices.Concat(v.Exports, h.volume("v").Exports) {
				if e.Address == device {
					n += e.Clients
				}
			}
		}
		return n
	}
	if n := clients(); n != 0 {
		t.Errorf("%d clients of a device that nobody uses", n)
	}
	reader := exec.Command("sleep", "1h")
	f, err := os.Open(device)
	if err != nil {
		t.Fatal(err)
	}
	reader.Stdin = f
	err = reader.Start()
	f.Close()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = reader.Process.Kill(); _ = reader.Wait() }()
	h.until("it is seen in the list, and alone", func() bool { return clients() == 2 })
}

// TestVolumeSet starts and stops all of its volumes, or none.
func TestVolumeSet(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: []string{"a=" + paths[0], "b=" + paths[1]}})
	for _, name := range []string{"a", "b", "c"} {
		do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: name, Size: 8 << 20, Rules: &v1.VolumeRules{Disks: []string{strings.Replace(name, "c", "a", 1)}}})
	}
	refuses(h, "no volume x", h.volumes.ChangeSet, &v1.ChangeVolumeSetRequest{Set: "g/s", Add: []string{"a", "x"}})
	do(h, h.volumes.ChangeSet, &v1.ChangeVolumeSetRequest{Set: "g/s", Add: []string{"a", "b"}})
	refuses(h, "belongs to volume set s already", h.volumes.ChangeSet, &v1.ChangeVolumeSetRequest{Set: "g/other", Add: []string{"a"}})
	refuses(h, "belongs to volume set s", h.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "a"})
	states := func(want ...v1.VolumeState) {
		t.Helper()
		for i, v := range do(h, h.volumes.List, &v1.ListVolumesRequest{}).Volumes {
			if v.State != want[i] {
				t.Errorf("volume %s is %v, want %v", v.Name, v.State, want[i])
			}
		}
	}
	const healthy, stopped, failed = v1.VolumeState_VOLUME_STATE_HEALTHY, v1.VolumeState_VOLUME_STATE_STOPPED, v1.VolumeState_VOLUME_STATE_FAILED
	do(h, h.volumes.RunSet, &v1.RunVolumeSetRequest{Set: "g/s", Stop: true})
	states(stopped, stopped, healthy)
	h.restart(func() { h.move(paths[1], paths[1]+".away") })
	h.becomes("c", healthy)
	refuses(h, "the disks of volume b are missing", h.volumes.RunSet, &v1.RunVolumeSetRequest{Set: "g/s"})
	states(stopped, stopped, healthy)
	h.move(paths[1]+".away", paths[1])
	h.until("the disk is back", func() bool { return do(h, h.groups.Show, &v1.ShowDiskGroupRequest{Name: "g"}).Group.DisksMissing == 0 })
	h.until("the set has started", func() bool {
		_, err := h.volumes.RunSet(t.Context(), connect.NewRequest(&v1.RunVolumeSetRequest{Set: "g/s"}))
		return err == nil
	})
	states(healthy, healthy, healthy)
	do(h, h.volumes.ChangeSet, &v1.ChangeVolumeSetRequest{Set: "g/s", Remove: []string{"a", "b"}})
	if sets := do(h, h.volumes.ListSets, &v1.ListVolumeSetsRequest{}).Sets; len(sets) > 0 {
		t.Errorf("sets: %v", sets)
	}
}

// teller stands between vold and iod, and tells events that no healthy disk gives reason for.
type teller struct {
	iodpb.UnimplementedIodServiceHandler
	real iodpb.IodServiceClient
	// waiting is reported to each new watcher.
	waiting atomic.Pointer[iodpb.Event]
}

func (p *teller) Watch(ctx context.Context, q *connect.Request[iodpb.WatchRequest], out *connect.ServerStream[iodpb.Event]) error {
	in, err := p.real.Watch(ctx, connect.NewRequest(q.Msg))
	if err != nil {
		return err
	}
	defer in.Close()
	if e := p.waiting.Load(); e != nil {
		err = out.Send(e)
	}
	for err == nil && in.Receive() {
		err = out.Send(in.Msg())
	}
	return err
}

// TestMapFailed: the only copy whose map can't be written goes on without one, until it is tried again.
func TestMapFailed(t *testing.T) {
	h := newHost(t)
	h.stopVold()
	socket := filepath.Join(h.dir, "run", iodSocket)
	h.move(socket, socket+".real")
	p := &teller{real: dialIod(nil, socket+".real")}
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	rest := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "iod"})
	rest.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket+".real")
	}}
	_, told := iodpb.NewIodServiceHandler(p)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/Watch") {
			told.ServeHTTP(w, r)
			return
		}
		rest.ServeHTTP(w, r)
	})}
	go func() { _ = server.Serve(l) }()
	defer server.Close()
	h.startVold()

	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: h.files("a")})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 8 << 20})
	h.io("v", "write -P 1 0 8M")
	mapped := func() bool {
		state, err := p.real.State(t.Context(), connect.NewRequest(&iodpb.StateRequest{}))
		if err != nil {
			t.Fatal(err)
		}
		return state.Msg.Volumes[0].Table.Root.GetMirror().Plexes[0].Map != nil
	}
	state, err := p.real.State(t.Context(), connect.NewRequest(&iodpb.StateRequest{}))
	if err != nil || !mapped() {
		t.Fatal("it has no map from the beginning", err)
	}
	id := state.Msg.Volumes[0].Table.Volume
	failure := &iodpb.Event_MapFailed{MapFailed: &iodpb.MapFailed{Mirror: id, Error: "a broken sector"}}
	h.stopVold()
	p.waiting.Store(&iodpb.Event{Volume: id, Kind: failure})
	h.startVold()
	h.until("it goes on without a map", func() bool { return !mapped() })
	p.waiting.Store(nil)
	if v := h.volume("v"); !strings.Contains(strings.Join(v.Conditions, "\n"), "its map can't be written") {
		t.Errorf("nobody is told: %v", v)
	}
	h.io("v", "read -P 1 0 8M", "write -P 2 0 8M")
	h.unused("v")

	// Nothing writes the map of a stopped volume, so its next start must not read it.
	do(h, h.volumes.Stop, &v1.StopVolumeRequest{Volume: "v"})
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Online: true})
	do(h, h.volumes.Start, &v1.StartVolumeRequest{Volume: "v"})
	if mapped() {
		t.Error("the old map counts again")
	}
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Online: true})
	if !mapped() {
		t.Error("the map was not tried again")
	}
	h.io("v", "read -P 2 0 8M")
}
