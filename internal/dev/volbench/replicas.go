package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

const (
	usualLog = 256 // MiB
	// wideArea is 200 Mbit/s.
	wideArea = 25_000_000
)

var synchronous = &replicapb.Settings{Synchronous: replicapb.Protection_PROTECTION_OVERRIDE}

// replicas measures two sites on this machine. Each part prints a table, and -jobs chooses among them.
func replicas(ctx context.Context, o options) error {
	for _, part := range []struct {
		name string
		run  func(context.Context, options, *tabwriter.Writer) error
	}{
		{"async", asynchronousWrites}, {"floor", synchronousWrites}, {"delay", distantWrites},
		{"link", narrowLink}, {"catchup", catchUp}, {"takeover", takeover},
	} {
		if !o.jobs.MatchString(part.name) {
			continue
		}
		out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
		if err := part.run(ctx, o, out); err != nil {
			return fmt.Errorf("%s: %w", part.name, err)
		}
		fmt.Fprintln(out)
		if err := out.Flush(); err != nil {
			return err
		}
	}
	return nil
}

func middle(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

func rateOf(r result) float64 { return r.rate }
func cpuPer(r result) float64 { return r.cpu }
func p50Of(r result) float64  { return r.p50 }

var replicaJobs = []job{
	{"rw1", "--rw=randwrite --bs=4k --iodepth=1", "4 KiB random, depth 1"},
	{"rw32", "--rw=randwrite --bs=4k --iodepth=32", "4 KiB random, depth 32"},
	{"fs1", "--rw=randwrite --bs=4k --iodepth=1 --fsync=1", "4 KiB random, a flush after each"},
	{"sw", "--rw=write --bs=1M --iodepth=4", "1 MiB in order, depth 4"},
	{"sf", "--rw=write --bs=1M --iodepth=1 --fsync=1", "1 MiB in order, a flush after each"},
}

// asynchronousWrites beside the same volume without a replica. Here the Secondary takes its share of the Primary's
// processors and disk, so they are also measured while it is away.
func asynchronousWrites(ctx context.Context, o options, out *tabwriter.Writer) error {
	plain, err := newSite(ctx, o, "plain", 0)
	if err != nil {
		return err
	}
	defer halt(plain.Cmd)
	if err := plain.serve(); err != nil {
		return err
	}
	fmt.Fprintln(out, "asynchronous writes\tSecondary\tplain/s\treplica/s\t× plain\tplain µs CPU\treplica µs CPU\t")
	for _, secondary := range []string{"connected", "away"} {
		p, err := newPair(ctx, o, largestLog, nil, nil)
		if err != nil {
			return err
		}
		rest := p.settle
		if secondary == "away" {
			halt(p.b.Cmd)
			p.b = p.a
			rest = func() error {
				return p.until("all is applied", func(a, _ *replicapb.State) bool { return a.Applied == a.End.Offset })
			}
		}
		err = compareWrites(ctx, o, out, secondary, plain, p.a, rest)
		if p.stop(); err != nil {
			return err
		}
	}
	return nil
}

func compareWrites(
	ctx context.Context, o options, out *tabwriter.Writer, secondary string, plain, primary *site, rest func() error,
) error {
	for _, j := range replicaJobs {
		results := map[*site][]result{}
		for range o.repeats {
			for _, s := range []*site{plain, primary} {
				r, err := measure(ctx, o, j, s.socket, s.Process.Pid)
				if err != nil {
					return err
				}
				results[s] = append(results[s], r)
			}
			if err := rest(); err != nil {
				return err
			}
		}
		a, b := median(results[plain], rateOf), median(results[primary], rateOf)
		fmt.Fprintf(out, "%s\t%s\t%.0f\t%.0f\t%.2f\t%.0f\t%.0f\t\n", j.what, secondary, a, b, b/a,
			median(results[plain], cpuPer), median(results[primary], cpuPer))
	}
	return nil
}

// A user writes to a site's volume over NBD. fio can't send a write that is its own flush.
type user struct {
	loop *ring.Loop
	*remote.Disk
}

func newUser(ctx context.Context, s *site) (u user, err error) {
	if u.loop, err = ring.Start(ring.Options{Memory: 8 << 20, Spin: -1}); err != nil {
		return u, err
	}
	u.Disk, err = remote.OpenURI(ctx, u.loop, "nbd+unix:///?socket="+s.socket, remote.DiskOptions{})
	return u, err
}

func (u user) stop() { u.Shut(); u.loop.Close() }

// listed waits until flushes wait for the Secondary.
func (p *pair) listed() error {
	return p.until("it is synchronous", func(a, _ *replicapb.State) bool { return a.Links[0].Listed })
}

// synchronousWrites beside the floor of two durable copies, which has neither TLS nor a client.
func synchronousWrites(ctx context.Context, o options, out *tabwriter.Writer) error {
	here, there := filepath.Join(o.dir, "floor-0.img"), filepath.Join(o.dir, "floor-1.img")
	for _, file := range []string{here, there} {
		if err := fill(ctx, file, o.size); err != nil {
			return err
		}
	}
	floor, err := startPeer(ctx, o, "floor", there)
	if err != nil {
		return err
	}
	defer floor.stop()
	p, err := newPair(ctx, o, usualLog, synchronous, nil)
	if err != nil {
		return err
	}
	defer p.stop()
	u, err := newUser(ctx, p.a)
	if err != nil {
		return err
	}
	defer u.stop()
	fmt.Fprintln(out, "synchronous, durable 4 KiB writes\tfloor/s\treplica/s\t× floor\tp50 µs\tp50 µs\t× floor\t")
	for _, depth := range []int{1, 32} {
		var floors, ours []result
		for range o.repeats {
			if err := p.listed(); err != nil {
				return err
			}
			a, err := writeFloor(ctx, o, here, floor.address, depth)
			if err != nil {
				return err
			}
			b, err := writeVolume(u.loop, u, o, depth, block.FUA)
			if err != nil {
				return err
			}
			floors, ours = append(floors, a), append(ours, b)
			if err := p.settle(); err != nil {
				return err
			}
		}
		a, b, x, y := median(floors, rateOf), median(ours, rateOf), median(floors, p50Of), median(ours, p50Of)
		fmt.Fprintf(out, "depth %d\t%.0f\t%.0f\t%.2f\t%.0f\t%.0f\t%.2f\t\n", depth, a, b, b/a, x, y, y/x)
	}
	return nil
}

// distantWrites shows which writes wait for a synchronous Secondary.
func distantWrites(ctx context.Context, o options, out *tabwriter.Writer) error {
	p, err := newPair(ctx, o, usualLog, synchronous, &wire{delay: 2500 * time.Microsecond})
	if err != nil {
		return err
	}
	defer p.stop()
	u, err := newUser(ctx, p.a)
	if err != nil {
		return err
	}
	defer u.stop()
	fmt.Fprintln(out, "synchronous, 5 ms of round trip\tp50 µs\t")
	for i, flags := range []block.Flags{0, block.FUA} {
		var results []result
		for range o.repeats {
			if err := p.listed(); err != nil {
				return err
			}
			r, err := writeVolume(u.loop, u, o, 1, flags)
			if err != nil {
				return err
			}
			results = append(results, r)
			if err := p.settle(); err != nil {
				return err
			}
		}
		fmt.Fprintf(out, "%s\t%.0f\t\n", []string{"not flushed", "flushed"}[i], median(results, p50Of))
	}
	return nil
}

// write so many MiB to the Primary.
func (p *pair) write(mib int, arguments string) error {
	_, err := fio(p.a.ctx, fmt.Sprintf("--name=write %s --io_size=%dM --refill_buffers --randrepeat=0 --end_fsync=1 %s",
		through(p.a.socket), mib, arguments))
	return err
}

// narrowLink times a backlog over 200 Mbit/s, from its first bytes at the Secondary to its last.
func narrowLink(ctx context.Context, o options, out *tabwriter.Writer) error {
	const backlog = 96 // MiB
	fmt.Fprintln(out, "200 Mbit/s\tdata\twire Mbit/s\tdata Mbit/s\t× link\tcompression\t")
	for _, limit := range []string{"the wire's", "a setting"} {
		w, settings := &wire{delay: 2500 * time.Microsecond, rate: wideArea}, &replicapb.Settings{}
		if limit == "a setting" {
			w.rate, settings.Bandwidth = 0, wideArea
		}
		p, err := newPair(ctx, o, usualLog, settings, w)
		if err != nil {
			return err
		}
		for _, data := range [][2]string{{"random", ""}, {"half repeats", "--buffer_compress_percentage=50 " +
			"--buffer_compress_chunk=512 --buffer_pattern=0x486f6c6466617374"}} {
			w.cut(true)
			if err = p.write(backlog,
				fmt.Sprintf("--rw=write --bs=256k --size=%dM %s", o.used(), data[1])); err != nil {
				break
			}
			var wire, rate float64
			var used replicapb.Compression
			if wire, rate, used, err = p.drain(backlog << 20); err != nil {
				break
			}
			fmt.Fprintf(out, "%s\t%s\t%.1f\t%.1f\t%.2f\t%v\t\n", limit, data[0], wire*8e-6, rate*8e-6, rate/wideArea,
				used)
		}
		if p.stop(); err != nil {
			return err
		}
	}
	return nil
}

// drain a backlog of so many written bytes over a wire that is cut. It returns bytes a second.
func (p *pair) drain(written int64) (wire, data float64, used replicapb.Compression, _ error) {
	var from, to int64
	if err := p.until("all is applied", func(a, b *replicapb.State) bool {
		from, to = b.End.GetOffset(), a.End.GetOffset()
		return a.Applied == to
	}); err != nil {
		return 0, 0, 0, err
	}
	p.wire.cut(false)
	var began time.Time
	var first, carried int64
	err := p.until("the backlog is there", func(a, b *replicapb.State) bool {
		at := b.End.GetOffset()
		if began.IsZero() && at > from {
			began, first, carried = time.Now(), at, p.wire.carried.Load()
		}
		if at < (from+to)/2 { // the end of a backlog waits for nothing
			used = a.Links[0].Traffic.GetCompression()
		}
		return at >= to
	})
	seconds, share := time.Since(began).Seconds(), float64(to-first)/float64(to-from)
	return float64(p.wire.carried.Load()-carried) / seconds, float64(written) * share / seconds, used, err
}

// catchUp counts the bytes for a Secondary that was away while the same blocks were written until the log overflowed.
func catchUp(ctx context.Context, o options, out *tabwriter.Writer) error {
	const differ, log = 16, 32 // MiB
	p, err := newPair(ctx, o, log, nil, &wire{})
	if err != nil {
		return err
	}
	defer p.stop()
	fmt.Fprintln(out, "catching up\twritten MiB\tdiffer MiB\twire MiB\t× differ\tseconds\t")
	for _, j := range [][2]string{{"4 KiB random", "--rw=randwrite --bs=4k"}, {"in order", "--rw=write --bs=1M"}} {
		const rounds = 4
		// With one seed fio chooses the same blocks in each round, and each of them once.
		arguments := fmt.Sprintf("%s --iodepth=16 --size=%dM --randseed=%d", j[1], o.used(), rand.Int32())
		p.wire.cut(true)
		for range rounds {
			if err := p.write(differ, arguments); err != nil {
				return err
			}
		}
		before, began := p.wire.carried.Load(), time.Now()
		p.wire.cut(false)
		if err := p.settle(); err != nil {
			return err
		}
		mib := float64(p.wire.carried.Load()-before) / (1 << 20)
		fmt.Fprintf(out, "%s\t%d\t%d\t%.1f\t%.2f\t%.1f\t\n", j[0], rounds*differ, differ, mib, mib/differ,
			time.Since(began).Seconds())
	}
	return nil
}

// takeover by a Secondary that a message has kept from applying a GiB. The Primary is killed.
func takeover(ctx context.Context, o options, out *tabwriter.Writer) error {
	fmt.Fprintln(out, "takeover\tlog MiB\tunapplied MiB\tms to a durable write\tPrimary MiB\tSecondary MiB\t")
	for _, c := range []struct {
		what, arguments string
		log, mib        int
	}{
		{"1 MiB in order", "--rw=write --bs=1M --iodepth=4", 64, 32},
		{"1 MiB in order", "--rw=write --bs=1M --iodepth=4", largestLog, 1024},
		{"4 KiB random", "--rw=randwrite --bs=4k --iodepth=64 --norandommap", largestLog, 990},
	} {
		p, err := newPair(ctx, o, c.log, &replicapb.Settings{LogProtection: replicapb.LogProtection_LOG_PROTECTION_DCM},
			nil)
		if err != nil {
			return err
		}
		row, err := p.takeOver(c.mib, fmt.Sprintf("%s --size=%dM", c.arguments, o.used()))
		if p.stop(); err != nil {
			return err
		}
		fmt.Fprintf(out, "%s\t%d\t%s\n", c.what, c.log, row)
	}
	return nil
}

func (p *pair) takeOver(mib int, arguments string) (row string, _ error) {
	register := &replicapb.Order{Kind: &replicapb.Order_Register{Register: &replicapb.Registration{Application: "bench"}}}
	freeze := &replicapb.Order{Kind: &replicapb.Order_Send{Send: &replicapb.Message{Application: "bench",
		Freeze: true}}}
	var unapplied int64
	for _, step := range []func() error{
		func() error { return p.a.order(register) },
		func() error { return p.a.order(freeze) },
		func() error { return p.write(mib, arguments) },
		func() error {
			return p.until("the Secondary's log has all", func(a, b *replicapb.State) bool {
				unapplied = b.Durable - b.Applied
				return b.Durable == a.End.Offset
			})
		},
	} {
		if err := step(); err != nil {
			return "", err
		}
	}
	primary := p.a.memory() - p.a.idle
	_ = p.a.Process.Kill()
	_ = p.a.Wait()
	began := time.Now()
	if err := p.b.order(&replicapb.Order{Kind: &replicapb.Order_Takeover{Takeover: &replicapb.Takeover{}}}); err != nil {
		return "", err
	}
	c, err := remote.DialURI(p.b.ctx, "nbd+unix:///?socket="+p.b.socket, settlePatience)
	if err != nil {
		return "", err
	}
	defer c.Close()
	data := make([]byte, replicaBlock)
	if _, err = c.ReadAt(data, 0); err == nil {
		_, err = c.WriteAt(data, 0)
	}
	took := time.Since(began)
	return fmt.Sprintf("%d\t%d\t%.0f\t%.0f\t", unapplied>>20, took.Milliseconds(), primary, p.b.memory()-p.b.idle), err
}
