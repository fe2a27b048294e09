package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

// replicaLog is the size of each replica's log in MiB.
const replicaLog = 512

// An arena has the servers and files of one part of the group "product". After the first error it does nothing more.
type arena struct {
	ctx     context.Context
	o       options
	dir     string
	out     *tabwriter.Writer
	servers []*exec.Cmd
	files   int
	err     error
}

func (a *arena) step(do func() error) {
	if a.err == nil && do != nil {
		a.err = do()
	}
}

func (a *arena) close() {
	if a.err == nil {
		fmt.Fprintln(a.out)
		_ = a.out.Flush()
	}
	for _, s := range a.servers {
		_ = s.Process.Signal(unix.SIGINT) // volumed leaves its daemons running after SIGTERM
		_ = s.Wait()
	}
	_ = os.RemoveAll(a.dir)
}

func (a *arena) serve(socket string, command ...string) {
	a.step(func() error {
		s, err := start(a.ctx, command, socket)
		if err == nil {
			a.servers = append(a.servers, s)
		}
		return err
	})
}

// sparseFile of so many MiB.
func (a *arena) sparseFile(mib int) string {
	a.files++
	path := filepath.Join(a.dir, fmt.Sprint("file", a.files))
	a.step(func() error { return errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, int64(mib)<<20)) })
	return path
}

// A station is a volumed with the disk group "data".
type station struct {
	ctx      context.Context
	holdfast string
	run      string
}

func (s station) command(args ...string) (string, error) {
	cmd := exec.CommandContext(s.ctx, s.holdfast, append([]string{"--api", s.run + "/api.sock"}, args...)...)
	var message strings.Builder
	cmd.Stderr = &message
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("holdfast %s: %w: %s", strings.Join(args, " "), err, &message)
	}
	return string(out), err
}

func (a *arena) order(s station, args ...string) (out string) {
	a.step(func() (err error) {
		out, err = s.command(args...)
		return err
	})
	return out
}

// volumed returns a station that has no disk group yet. A launcher's words go before its command.
func (a *arena) volumed(name string, launcher ...string) station {
	s := station{a.ctx, a.o.holdfast, filepath.Join(a.dir, name)}
	command := append(launcher, s.holdfast, "volumed", "--state-dir", s.run+".state", "--run-dir", s.run)
	a.serve(s.run+"/vold.sock", command...)
	return s
}

func (a *arena) station(name string, disks, mib int) station {
	s := a.volumed(name)
	create := []string{"dg", "create", "data", "--init"}
	for range disks {
		create = append(create, a.sparseFile(mib))
	}
	a.order(s, create...)
	return s
}

// freeAddress on the loopback.
func (a *arena) freeAddress() (address string) {
	a.step(func() error {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		address = l.Addr().String()
		return l.Close()
	})
	return address
}

// pairedSites returns the site east, which is paired with west.
func (a *arena) pairedSites() station {
	pair := func(name string, more ...string) (station, string) {
		s, address := a.station(name, 1, 4*(a.o.size+replicaLog)), a.freeAddress()
		args := []string{"replica", "pair", "data", "--name", name, "--address", address, "--listen", address}
		return s, a.order(s, append(args, more...)...)
	}
	east, token := pair("east")
	file := filepath.Join(a.dir, "token")
	a.step(func() error { return os.WriteFile(file, []byte(token), 0o600) })
	pair("west", "--token-file", file)
	return east
}

func (a *arena) volume(s station, name string, mib int, flags ...string) *entrant {
	a.order(s, append([]string{"volume", "create", "data/" + name, "--size", fmt.Sprint(mib, "M")}, flags...)...)
	return &entrant{socket: filepath.Join(s.run, "nbd", "data", name)}
}

func (a *arena) replica(east station, name, synchronous string) *entrant {
	e := a.volume(east, name, a.o.used())
	a.order(east, "replica", "create", "data/"+name, "--to", "west", "--log-size", fmt.Sprint(replicaLog, "M"),
		"--synchronous", synchronous, "--wait")
	e.catchUp = func() error {
		_, err := east.command("replica", "wait", "data/"+name)
		return err
	}
	return e
}

func (a *arena) qemuQuorum(mib int) *entrant {
	first, second := a.sparseFile(mib), a.sparseFile(mib)
	e := &entrant{socket: first + ".nbd"}
	a.serve(e.socket, "qemu-nbd", "--cache=none", "-t", "-e", "8", "-k", e.socket, quorum(first, second))
	return e
}

// qemuDaemon serves a new file as the node "disk", and returns the path of its monitor.
func (a *arena) qemuDaemon(nbdAddress string) (monitor string) {
	file := a.sparseFile(a.o.used())
	monitor = file + ".qmp"
	a.serve(monitor, "qemu-storage-daemon",
		"--blockdev", "file,node-name=disk,cache.direct=on,aio=native,filename="+file,
		"--nbd-server", nbdAddress, "--export", "nbd,id=export,node-name=disk,name=,writable=on",
		"--chardev", "socket,id=monitor,server=on,wait=off,path="+monitor, "--monitor", "chardev=monitor")
	return monitor
}

// qemuMirror is QEMU's mirror job to a second daemon. It has neither TLS nor checksums, and in the mode "background"
// keeps no order of writes.
func (a *arena) qemuMirror(mode string) *entrant {
	type object = map[string]any
	e := &entrant{socket: filepath.Join(a.dir, mode+".nbd")}
	host, port, _ := net.SplitHostPort(a.freeAddress())
	a.qemuDaemon("addr.type=inet,addr.host=" + host + ",addr.port=" + port)
	monitor := a.qemuDaemon("addr.type=unix,addr.path=" + e.socket)
	granularity := map[string]int{"background": 64 << 10, "write-blocking": 4 << 10}[mode]
	var c *qmp.Client
	a.step(func() (err error) {
		if c, err = qmp.Dial(a.ctx, monitor); err != nil {
			return err
		}
		far := object{"driver": "nbd", "node-name": "far", "server": object{"type": "inet", "host": host, "port": port}}
		job := object{
			"job-id": "job", "device": "disk", "target": "far", "sync": "full", "copy-mode": mode,
			"granularity": granularity,
		}
		return errors.Join(c.Execute(a.ctx, "blockdev-add", far, nil), c.Execute(a.ctx, "blockdev-mirror", job, nil))
	})
	e.catchUp = func() error { return awaitMirror(a.ctx, c) }
	return e
}

func awaitMirror(ctx context.Context, c *qmp.Client) error {
	for ; ; time.Sleep(10 * time.Millisecond) {
		var jobs [1]struct {
			Ready       bool
			Offset, Len int64
		}
		err := c.Execute(ctx, "query-block-jobs", nil, &jobs)
		if err != nil || jobs[0].Ready && jobs[0].Offset == jobs[0].Len {
			return err
		}
	}
}
