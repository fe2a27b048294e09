package main

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/big"
	mathrand "math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// A mirror over the disks of two nodes, beside the least that two durable copies cost: a program that writes a block here, sends it to
// another one that writes it there, and waits for both.

const (
	replicaBlock = 4096
	peerVariable = "VOLBENCH_PEER" // files of the other node: "floor" or "holdfast", then its certificate
)

// replication measures 4 KiB writes at random that are durable on both nodes when they are acknowledged.
func replication(ctx context.Context, o options) error {
	files := make([]string, 4) // floor here, floor there, mirror here, mirror there
	for i := range files {
		files[i] = filepath.Join(o.dir, fmt.Sprintf("mirror-%d.img", i))
		if err := fill(ctx, files[i], o.size); err != nil {
			return err
		}
	}
	papers, err := selfSigned(o.dir)
	if err != nil {
		return err
	}
	floorAt, err := startPeer(ctx, o, "floor", files[1])
	if err != nil {
		return err
	}
	defer floorAt.stop()
	diskAt, err := startPeer(ctx, o, "holdfast", files[3])
	if err != nil {
		return err
	}
	defer diskAt.stop()

	loop, err := ring.Start(ring.Options{Spin: o.spin})
	if err != nil {
		return err
	}
	here, err := loop.Open(ctx, files[2], ring.DiskOptions{})
	if err != nil {
		return err
	}
	there, err := remote.Open(ctx, loop, remote.DiskOptions{Addresses: []string{diskAt.address}, Name: remote.Name([16]byte{2}, remote.Import{Epoch: 1, Host: [16]byte{1}}, "data"), TLS: func() *tls.Config { return papers }})
	if err != nil {
		return err
	}
	disks := map[target.ID]block.Device{{0: 1}: here, {0: 2}: there}
	var v *target.Volume
	if err := loop.Call(func() {
		v = target.New(target.Config{Loop: loop, Disk: func(id target.ID) block.Device { return disks[id] }, Event: func(target.Event) {}})
	}); err != nil {
		return err
	}
	if err := load(loop, v, mirrorTable(o, mirrorOptions{maps: true, sums: true, region: usual}, 1, tablepb.PlexState_PLEX_STATE_ACTIVE)); err != nil {
		return err
	}

	floor := func(o options, depth int) (result, error) {
		return writeFloor(ctx, o, files[0], floorAt.address, depth)
	}
	mirror := func(o options, depth int) (result, error) { return writeVolume(loop, v, o, depth, block.FUA) }
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(out, "two nodes, durable 4 KiB writes\tfloor µs\tholdfast µs\ttime × floor\tquartiles\t")
	for _, row := range durableRows {
		if err := row.measure(out, o, floor, mirror); err != nil {
			return err
		}
	}
	return out.Flush()
}

// A durableRow has the floor and the mirror take turns. The disk's speed changes from second to second, so the turns
// are short, and each ratio is that of two neighbours.
type durableRow struct {
	what         string
	depth, turns int
	// rest comes before each turn of the mirror. After more than a second its maps are clean.
	rest time.Duration
}

var durableRows = []durableRow{
	{"depth 1", 1, 41, 0},
	{"depth 1, the first 100 ms after a rest", 1, 9, 1500 * time.Millisecond},
	{"depth 32", 32, 21, 0},
}

func (r durableRow) measure(out io.Writer, o options, floor, mirror func(options, int) (result, error)) error {
	o.seconds = 0.1
	var floors, ours, ratios []float64
	for range r.turns {
		time.Sleep(r.rest)
		a, err := floor(o, r.depth)
		if err != nil {
			return err
		}
		b, err := mirror(o, r.depth)
		if err != nil {
			return err
		}
		floors, ours = append(floors, float64(r.depth)*1e6/a.rate), append(ours, float64(r.depth)*1e6/b.rate)
		ratios = append(ratios, a.rate/b.rate)
	}
	slices.Sort(ratios)
	_, err := fmt.Fprintf(out, "%s\t%.0f\t%.0f\t%.2f\t%.2f to %.2f\t\n", r.what, middle(floors), middle(ours),
		middle(ratios), ratios[r.turns/4], ratios[3*r.turns/4])
	return err
}

// durable writes of a volume, so many at a time.
type durable struct {
	block.Request
	v     block.Device
	flags block.Flags
	size  int64
	end   time.Time
	// since is when this write began, and times what the earlier ones took.
	since time.Time
	times []float64
	done  chan error
}

func (d *durable) next() {
	d.Op, d.Flags, d.Offset, d.Length, d.Owner = block.Write, d.flags,
		mathrand.Int64N(d.size/replicaBlock)*replicaBlock, replicaBlock, d
	d.since = time.Now()
	d.v.Submit(&d.Request)
}

// Completed implements [block.Owner].
func (d *durable) Completed(*block.Request) {
	d.times = append(d.times, time.Since(d.since).Seconds()*1e6)
	if d.Err != nil || time.Now().After(d.end) {
		d.done <- d.Err
		return
	}
	d.next()
}

// writeVolume at random, so many blocks at a time.
func writeVolume(loop *ring.Loop, v block.Device, o options, depth int, flags block.Flags) (result, error) {
	began := time.Now()
	all := make([]*durable, depth)
	for i := range all {
		all[i] = &durable{v: v, flags: flags, size: int64(o.used()) << 20,
			end: began.Add(time.Duration(o.seconds * float64(time.Second))), done: make(chan error, 1)}
	}
	if err := loop.Call(func() {
		for _, d := range all {
			d.Data = loop.Alloc(replicaBlock)
			_, _ = rand.Read(d.Data) // never fails
			d.next()
		}
	}); err != nil {
		return result{}, err
	}
	var times []float64
	var faults []error
	for _, d := range all {
		faults = append(faults, <-d.done)
		times = append(times, d.times...)
	}
	took := time.Since(began)
	r := result{rate: float64(len(times)) / took.Seconds(), p50: middle(times)}
	return r, errors.Join(append(faults, loop.Call(func() {
		for _, d := range all {
			loop.Free(d.Data)
		}
	}))...)
}

// writeFloor does the same without a volume: whatever waits is written and synced together, here and there at once.
func writeFloor(ctx context.Context, o options, path, peer string, depth int) (result, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return result{}, err
	}
	defer f.Close()
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", peer)
	if err != nil {
		return result{}, err
	}
	defer c.Close()
	began := time.Now()
	end := began.Add(time.Duration(o.seconds * float64(time.Second)))
	var times []float64
	data := make([]byte, replicaBlock)
	_, _ = rand.Read(data) // never fails
	var frame []byte
	for time.Now().Before(end) {
		since := time.Now()
		frame = binary.LittleEndian.AppendUint32(frame[:0], uint32(depth))
		offsets := make([]int64, depth)
		for i := range offsets {
			offsets[i] = mathrand.Int64N(int64(o.used())<<20/replicaBlock) * replicaBlock
			frame = append(binary.LittleEndian.AppendUint64(frame, uint64(offsets[i])), data...)
		}
		there := make(chan error, 1)
		if _, err := c.Write(frame); err != nil {
			return result{}, err
		}
		go func() { _, err := io.ReadFull(c, make([]byte, 1)); there <- err }()
		if err := errors.Join(writeAll(f, offsets, func(int) []byte { return data }), <-there); err != nil {
			return result{}, err
		}
		times = append(times, time.Since(since).Seconds()*1e6)
	}
	return result{rate: float64(len(times)*depth) / time.Since(began).Seconds(), p50: middle(times)}, nil
}

func writeAll(f *os.File, offsets []int64, data func(i int) []byte) error {
	for i, at := range offsets {
		if _, err := f.WriteAt(data(i), at); err != nil {
			return err
		}
	}
	return unix.Fdatasync(int(f.Fd()))
}

// serveFloor is the other node of writeFloor.
func serveFloor(c net.Conn, f *os.File) error {
	r := bufio.NewReaderSize(c, 1<<20)
	for {
		var n uint32
		if err := binary.Read(r, binary.LittleEndian, &n); err != nil {
			return err
		}
		offsets, data := make([]int64, n), make([]byte, n*replicaBlock)
		for i := range offsets {
			if err := binary.Read(r, binary.LittleEndian, &offsets[i]); err != nil {
				return err
			}
			if _, err := io.ReadFull(r, data[i*replicaBlock:(i+1)*replicaBlock]); err != nil {
				return err
			}
		}
		if err := writeAll(f, offsets, func(i int) []byte { return data[i*replicaBlock : (i+1)*replicaBlock] }); err != nil {
			return err
		}
		if _, err := c.Write([]byte{1}); err != nil {
			return err
		}
	}
}

// peer is the other node: a process that serves one file.
type peer struct {
	*exec.Cmd
	address string
}

func (p *peer) stop() { _ = p.Process.Kill(); _ = p.Wait() }

func startPeer(ctx context.Context, o options, kind, path string) (*peer, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &peer{Cmd: exec.CommandContext(ctx, self)}
	p.Env = append(os.Environ(), peerVariable+"="+kind+" "+o.dir+" "+path)
	p.Stderr = os.Stderr
	p.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL}
	out, err := p.StdoutPipe()
	if err == nil {
		err = p.Start()
	}
	if err == nil {
		_, err = fmt.Fscanln(out, &p.address)
	}
	if err != nil {
		return nil, fmt.Errorf("the other node does not start: %w", err)
	}
	return p, nil
}

// bePeer until killed; it prints its address.
func bePeer(spec string) error {
	part := strings.SplitN(spec, " ", 3)
	if part[0] == "floor" {
		f, err := os.OpenFile(part[2], os.O_RDWR, 0)
		if err != nil {
			return err
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		fmt.Println(l.Addr())
		for {
			c, err := l.Accept()
			if err != nil {
				return err
			}
			go func() { defer c.Close(); _ = serveFloor(c, f) }() // it ends when the client does
		}
	}
	papers, err := selfSigned(part[1])
	if err != nil {
		return err
	}
	loop, err := ring.Start(ring.Options{})
	if err != nil {
		return err
	}
	disk, err := loop.Open(context.Background(), part[2], ring.DiskOptions{})
	if err != nil {
		return err
	}
	shared := []*remote.Shared{{ID: [16]byte{2}, Path: part[2], Device: disk, Gate: remote.NewGate(loop, disk, remote.Import{})}}
	s, err := remote.Serve("127.0.0.1:0", remote.ServerOptions{Loop: loop, TLS: papers, Disks: func() []*remote.Shared { return shared },
		Volume: func([16]byte) *remote.Lent { return nil }, Client: func(tls.ConnectionState) (string, error) { return "bench", nil }})
	if err != nil {
		return err
	}
	fmt.Println(s.Address())
	select {}
}

var makePapers sync.Mutex

// selfSigned papers of both nodes, kept in a file.
func selfSigned(dir string) (*tls.Config, error) {
	makePapers.Lock()
	defer makePapers.Unlock()
	path := filepath.Join(dir, "papers")
	raw, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return nil, err
		}
		template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"node"}, NotAfter: time.Now().AddDate(1, 0, 0), IsCA: true, BasicConstraintsValid: true,
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}}
		der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
		if err != nil {
			return nil, err
		}
		key, err := x509.MarshalPKCS8PrivateKey(private)
		if err != nil {
			return nil, err
		}
		raw = append(binary.LittleEndian.AppendUint32(nil, uint32(len(der))), append(der, key...)...)
		if err := os.WriteFile(path, raw, 0o600); err != nil {
			return nil, err
		}
	} else if err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint32(raw)
	cert, err := x509.ParseCertificate(raw[4 : 4+n])
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(raw[4+n:])
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	pool.AddCert(cert)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}}, ServerName: "node", RootCAs: pool, ClientCAs: pool,
		ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: tls.VersionTLS13}, nil
}
