package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/proc"
)

// A server of one group: the first of a group is Holdfast's.
type server struct {
	name    string
	command []string // with -socket's path in place of SOCKET
}

// A group is what is compared.
type group struct {
	name  string
	files int // to be filled: FILE0, FILE1 …
	// fresh devices are written once through their server, so that no run allocates, or copies what nobody has written.
	fresh   bool
	servers []server
}

func groups(o options) []group {
	self, _ := os.Executable()
	own := func(kind string) []string {
		return []string{self, "-serve", kind, "-socket", "SOCKET", "-dir", o.dir, "-size", fmt.Sprint(o.size), "-spin", o.spin.String()}
	}
	qemu := func(aio string) []string {
		return []string{"qemu-nbd", "-f", "raw", "--cache=none", "--aio=" + aio, "-t", "-e", "8", "-k", "SOCKET", "FILE1"}
	}
	return []group{
		{name: "memory", fresh: true, servers: []server{
			{"holdfast", own("memory")},
			{"nbdkit memory", []string{"nbdkit", "-f", "-U", "SOCKET", "memory", fmt.Sprintf("%dM", o.size)}},
		}},
		{name: "file", files: 2, servers: []server{
			{"holdfast", own("file")},
			{"qemu-nbd native", qemu("native")},
			{"qemu-nbd io_uring", qemu("io_uring")},
		}},
		{name: "mirror", files: 10, fresh: true, servers: []server{
			{"holdfast", own("mirror")},
			{"holdfast without sums", own("mirror without sums")},
			{"holdfast without sums and maps", own("mirror without maps")},
			{"holdfast with regions of 1 MiB", own("usual mirror")},
			{"qemu-nbd quorum", []string{"qemu-nbd", "--cache=none", "-t", "-e", "8", "-k", "SOCKET", quorum("FILE2", "FILE3")}},
		}},
		{name: "device", fresh: true, servers: []server{
			{"holdfast", own("device")},
			{"nbdfuse + loop", own("nbdfuse")},
		}},
	}
}

// quorum of two files for qemu. They are equal, as fio fills all alike.
func quorum(files ...string) string {
	var children []string
	for _, f := range files {
		children = append(children, fmt.Sprintf(`{"driver":"raw","file":{"driver":"file","filename":%q,"aio":"native","cache":{"direct":true}}}`, f))
	}
	return fmt.Sprintf(`json:{"driver":"quorum","vote-threshold":2,"children":[%s]}`, strings.Join(children, ","))
}

// used part of each device, in MiB: a mirror has its maps and checksums in the rest.
func (o options) used() int { return o.size / 16 * 15 }

type job struct{ name, arguments, what string }

var jobs = []job{
	{"rr1", "--rw=randread --bs=4k --iodepth=1", "4 KiB random reads, depth 1"},
	{"rw1", "--rw=randwrite --bs=4k --iodepth=1", "4 KiB random writes, depth 1"},
	{"rr32", "--rw=randread --bs=4k --iodepth=32", "4 KiB random reads, depth 32"},
	{"rw32", "--rw=randwrite --bs=4k --iodepth=32", "4 KiB random writes, depth 32"},
	{"sr", "--rw=read --bs=1M --iodepth=4", "1 MiB reads in order, depth 4"},
	{"sw", "--rw=write --bs=1M --iodepth=4", "1 MiB writes in order, depth 4"},
	{"fs1", "--rw=randwrite --bs=4k --iodepth=1 --fsync=1", "4 KiB random writes, a flush after each"},
}

// result of one run.
type result struct {
	rate float64 // requests a second
	cpu  float64 // of the server, microseconds a request
	p50  float64 // microseconds, of writes that this program makes itself
	p99  float64 // microseconds
}

func (g group) run(ctx context.Context, o options) error {
	for i := range g.files {
		if err := fill(ctx, g.file(o, i), o.size); err != nil {
			return err
		}
	}
	sockets, running := make([]string, len(g.servers)), make([]*exec.Cmd, len(g.servers))
	for i, s := range g.servers {
		sockets[i] = filepath.Join(o.dir, fmt.Sprintf("%s-%d.sock", g.name, i))
		command := slices.Clone(s.command)
		for j := range command {
			command[j] = strings.ReplaceAll(command[j], "SOCKET", sockets[i])
			for n := range g.files {
				command[j] = strings.ReplaceAll(command[j], fmt.Sprintf("FILE%d", n), g.file(o, n))
			}
		}
		if o.placement != "free" {
			command = append([]string{"taskset", "-c", "0"}, command...)
		}
		cmd, err := start(ctx, command, sockets[i])
		if err != nil {
			return err
		}
		defer halt(cmd)
		running[i] = cmd
		if g.fresh {
			if _, err := fio(ctx, fmt.Sprintf("--name=fill %s --size=%dM --rw=write --bs=1M --refill_buffers", through(sockets[i]), o.used())); err != nil {
				return err
			}
		}
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(table, "%s, %s\tserver\trequests/s\tholdfast ×\tserver µs/request\tp99 µs\t\n", g.name, o.placement)
	for _, j := range jobs {
		if !o.jobs.MatchString(j.name) {
			continue
		}
		results := make([][]result, len(g.servers))
		for range o.repeats {
			for i := range g.servers {
				r, err := measure(ctx, o, j, sockets[i], running[i].Process.Pid)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", g.servers[i].name, j.name, err)
				}
				results[i] = append(results[i], r)
			}
		}
		own := median(results[0], func(r result) float64 { return r.rate })
		for i, s := range g.servers {
			rate := median(results[i], func(r result) float64 { return r.rate })
			fmt.Fprintf(table, "%s\t%s\t%.0f\t%.2f\t%.1f\t%.0f\t\n", j.name, s.name, rate, own/rate,
				median(results[i], func(r result) float64 { return r.cpu }), median(results[i], func(r result) float64 { return r.p99 }))
		}
	}
	return table.Flush()
}

func (g group) file(o options, i int) string {
	return filepath.Join(o.dir, fmt.Sprintf("%s-%d.img", g.name, i))
}

func median(results []result, of func(result) float64) float64 {
	var all []float64
	for _, r := range results {
		all = append(all, of(r))
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// through what fio reaches a server.
func through(socket string) string {
	if inDevice(socket) {
		return "--ioengine=libaio --direct=1 --filename=" + socket
	}
	return "--ioengine=nbd --uri=nbd+unix:///?socket=" + socket
}

func measure(ctx context.Context, o options, j job, socket string, pid int) (result, error) {
	before := cpuOf(pid)
	out, err := fio(ctx, fmt.Sprintf("--name=%s --output-format=json --time_based --runtime=%dms --norandommap --randrepeat=0 %s --size=%dM %s",
		j.name, int(o.seconds*1000), through(socket), o.used(), j.arguments), o.placement)
	if err != nil {
		return result{}, err
	}
	used := cpuOf(pid) - before
	type side struct {
		Requests int64   `json:"total_ios"`
		Rate     float64 `json:"iops"`
		Latency  struct {
			Percentile map[string]float64 `json:"percentile"`
		} `json:"clat_ns"`
	}
	var report struct {
		Jobs []struct{ Read, Write side } `json:"jobs"`
	}
	if err := json.Unmarshal(out[slices.Index(out, '{'):], &report); err != nil || len(report.Jobs) != 1 {
		return result{}, fmt.Errorf("fio's report: %w", err)
	}
	s := report.Jobs[0].Read
	if s.Requests == 0 {
		s = report.Jobs[0].Write
	}
	if s.Requests == 0 {
		return result{}, fmt.Errorf("no request was answered")
	}
	return result{rate: s.Rate, cpu: used / float64(s.Requests), p99: s.Latency.Percentile["99.000000"] / 1e3}, nil
}

// fio with arguments, pinned as placement says.
func fio(ctx context.Context, arguments string, placement ...string) ([]byte, error) {
	command := append([]string{"fio"}, strings.Fields(arguments)...)
	if len(placement) > 0 && placement[0] != "free" {
		processor := "1"
		if placement[0] == "shared" {
			processor = "0"
		}
		command = append([]string{"taskset", "-c", processor}, command...)
	}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL}
	var message strings.Builder
	cmd.Stderr = &message
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", strings.Join(command, " "), err, message.String())
	}
	return out, nil
}

// cpuOf a process so far, in microseconds.
func cpuOf(pid int) float64 {
	s, _ := proc.ReadStat(pid)
	return float64(proc.CPU(s).Microseconds())
}
