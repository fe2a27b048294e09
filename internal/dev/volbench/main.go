// Command volbench measures Holdfast's data path beside its peers: fio's nbd engine
// over unix sockets, servers in turn, in one run, so that what else the machine does
// hits all of them alike. It prints medians, and Holdfast's ratio to each peer.
//
// It needs fio, nbdkit and qemu-nbd. Files are written full before the start, with
// random data, so that no run allocates.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

type options struct {
	dir       string
	size      int
	seconds   float64
	repeats   int
	groups    *regexp.Regexp
	jobs      *regexp.Regexp
	placement string
	spin      time.Duration
	profile   string
	holdfast  string
}

func main() {
	var o options
	groups := flag.String("groups", ".", "groups of servers to run: a regular expression")
	jobs := flag.String("jobs", ".", "jobs to run: a regular expression")
	flag.StringVar(&o.dir, "dir", filepath.Join(os.TempDir(), "holdfast-volbench"), "where the files of disks are: on ext4 or XFS")
	flag.IntVar(&o.size, "size", 1024, "size of each device in MiB")
	flag.Float64Var(&o.seconds, "seconds", 3, "time of one run")
	flag.IntVar(&o.repeats, "repeats", 3, "runs of each job on each server")
	flag.StringVar(&o.placement, "placement", "free", "processors: free, apart (server and client have one each), shared (one for both)")
	flag.DurationVar(&o.spin, "spin", 0, "how long Holdfast's loop looks for events before it sleeps; 0: as iod does, negative: not at all")
	serve := flag.String("serve", "", "be a server of this kind on -socket; used by the program itself")
	socket := flag.String("socket", "", "see -serve")
	flag.StringVar(&o.profile, "profile", "",
		"with -serve or -groups replica: write a CPU profile to this file at the end")
	flag.StringVar(&o.holdfast, "holdfast", "bin/holdfast", "the program that -groups product measures")
	device := flag.String("device", "", "be who makes the block device of a server; used by the program itself")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM)
	defer stop()
	var err error
	if spec := os.Getenv(peerVariable); spec != "" {
		err = bePeer(spec)
	} else if *device != "" {
		err = fileDevice(ctx, *device)
	} else if *serve == "iod" {
		err = beIod(ctx, o, *socket, o.profile)
	} else if *serve != "" {
		err = serveUntil(ctx, *serve, *socket, o, o.profile)
	} else {
		if o.groups, err = regexp.Compile(*groups); err == nil {
			if o.jobs, err = regexp.Compile(*jobs); err == nil {
				err = run(ctx, o)
			}
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "volbench:", err)
		os.Exit(1)
	}
}

// run all groups, and print a table of each.
func run(ctx context.Context, o options) error {
	programs := []string{"fio", "qemu-img"}
	for _, g := range groups(o) {
		for _, s := range g.servers {
			if o.groups.MatchString(g.name) {
				programs = append(programs, s.command[0])
			}
		}
	}
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%s is missing: apt-get install fio nbdkit qemu-utils", program)
		}
	}
	if err := os.MkdirAll(o.dir, 0o700); err != nil {
		return err
	}
	dir, err := os.Open(o.dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	// Another run would write to disks of this one's mirrors.
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return fmt.Errorf("somebody measures in %s now: use another -dir: %w", o.dir, err)
	}
	for _, g := range groups(o) {
		if !o.groups.MatchString(g.name) {
			continue
		}
		if err := g.run(ctx, o); err != nil {
			return fmt.Errorf("%s: %w", g.name, err)
		}
	}
	if o.groups.MatchString("snapshots") {
		if err := snapshots(ctx, o); err != nil {
			return err
		}
	}
	if o.groups.MatchString("moves") {
		if err := moves(ctx, o); err != nil {
			return err
		}
	}
	if o.groups.MatchString("paths") {
		if err := pathFailover(ctx, o); err != nil {
			return err
		}
	}
	if o.groups.MatchString("copies") {
		if err := copies(ctx, o); err != nil {
			return err
		}
	}
	if o.groups.String() == "replica" { // it is long, so it runs only by its name
		return replicas(ctx, o)
	}
	if o.groups.String() == "product" {
		return product(ctx, o)
	}
	if o.groups.MatchString("nodes") {
		return replication(ctx, o)
	}
	return nil
}

// fill a file with data that can't be compressed or left out. A link to a block device is used as it is.
func fill(ctx context.Context, path string, mib int) error {
	if info, err := os.Stat(path); err == nil && (info.Mode()&os.ModeDevice != 0 || info.Size() == int64(mib)<<20) {
		return nil
	}
	if err := os.RemoveAll(path); err != nil { // one of another size: what a mirror knows of the rest would be wrong
		return err
	}
	_, err := fio(ctx, fmt.Sprintf("--name=fill --filename=%s --size=%dM --rw=write --bs=1M --ioengine=libaio --direct=1 --iodepth=4 --end_fsync=1 --refill_buffers", path, mib))
	return err
}

// start a server and wait for its socket.
func start(ctx context.Context, command []string, socket string) (*exec.Cmd, error) {
	_ = os.Remove(socket)
	cmd := exec.Command(command[0], command[1:]...)
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGTERM}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		if _, err := os.Stat(socket); err == nil {
			return cmd, nil
		}
		if ctx.Err() != nil || time.Now().After(end) {
			halt(cmd)
			return nil, fmt.Errorf("%s does not serve: %s", command[0], out.String())
		}
	}
}

func halt(cmd *exec.Cmd) {
	_ = cmd.Process.Signal(unix.SIGTERM)
	_ = cmd.Wait()
}
