//go:build linux

package iod

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// isKept says whether the keeper has an item whose name begins so.
func (b *bench) isKept(prefix string) bool {
	items, _ := keeper.List(b.dir)
	for _, i := range items {
		_ = i.Close()
	}
	return slices.ContainsFunc(items, func(i keeper.Item) bool { return strings.HasPrefix(i.Name, prefix) })
}

func TestCopyIsRefusedAfterAKill(t *testing.T) {
	b := newBench(t, 1)
	end := b.keep()
	t.Cleanup(func() { end(nil) })
	b.wait()
	disk := b.disks[0].Path
	second, snapshot, away := disk+".second", disk+".snapshot", disk+".away"
	if err := exec.Command("cp", disk, snapshot).Run(); err != nil {
		t.Fatal(err)
	}
	b.disks[0].Paths = &iodpb.Paths{Paths: []*iodpb.Path{{Device: disk}, {Device: second}}}
	b.serve(1)
	b.io(b.export(), "write 0 4k", "flush")
	b.until(func() bool { return b.isKept(stampItem) })

	b.signal(unix.SIGKILL)
	if err := errors.Join(os.Rename(disk, away), os.Rename(snapshot, second)); err != nil {
		t.Fatal(err)
	}
	open := func() string { return do(b, b.OpenDisks, &iodpb.OpenDisksRequest{Disks: b.disks}).Disks[0].Error }
	if said := open(); !strings.Contains(said, "older copy") {
		t.Fatalf("with only the copy in reach: %q", said)
	}
	b.until(func() bool { known, _ := filepath.Glob(b.dir + "/volumes/copies/[0-9a-f]*"); return len(known) > 0 })
	end(nil)
	end = b.keep()
	b.wait()
	if said := open(); !strings.Contains(said, "older copy") {
		t.Fatalf("after a stop of all daemons: %q", said)
	}
	// That is how an administrator restores a disk.
	do(b, b.CloseDisks, &iodpb.CloseDisksRequest{Ids: [][]byte{b.disks[0].Id}})
	if said := open(); said != "" {
		t.Errorf("after the disk was closed: %s", said)
	}
}

func TestConnectionIsOutwaitedAfterAKill(t *testing.T) {
	b, server := newBench(t, 1), newBench(t, 1)
	server.run()
	server.open()
	server.load(server.table(1, 0, 32<<20))
	server.io(server.export(), "write -s "+b.disks[0].Path+" 0 8M")

	// The relay stands for a server that is slow to end what came over the first connection.
	relay, err := net.Listen("unix", filepath.Join(b.dir, "relay"))
	if err != nil {
		t.Fatal(err)
	}
	defer relay.Close()
	connections := make(chan net.Conn, 16)
	go func() {
		for c, err := relay.Accept(); err == nil; c, err = relay.Accept() {
			connections <- c
			if s, err := net.Dial("unix", filepath.Join(server.dir, "nbd")); err == nil {
				go func() { _, _ = io.Copy(c, s) }()
				go func() { _, _ = io.Copy(s, c); s.Close() }()
			}
		}
	}()
	end := b.keep()
	t.Cleanup(func() { end(nil) })
	b.wait()
	b.disks[0].Path = "nbd+unix:///?socket=" + relay.Addr().String()
	open := connect.NewRequest(&iodpb.OpenDisksRequest{Disks: b.disks})
	do(b, b.OpenDisks, open.Msg)
	first := <-connections

	b.signal(unix.SIGKILL)
	ctx, cancel := context.WithTimeout(b.ctx, 300*time.Millisecond)
	defer cancel()
	if _, err := b.OpenDisks(ctx, open); err == nil || len(connections) > 0 {
		t.Fatalf("%d connections while the server has the old one: %v", len(connections), err)
	}
	first.Close()
	b.until(func() bool { return len(connections) > 0 })
}
