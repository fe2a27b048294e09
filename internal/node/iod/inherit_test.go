//go:build linux

package iod

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// hasStamp says whether a disk's stamp is in a file that ends so.
func (b *bench) hasStamp(end string) bool {
	text, _ := os.ReadFile(filepath.Join(b.dir, "volumes", "stamps", hex.EncodeToString(b.disks[0].Id)))
	return strings.HasSuffix(string(text), end+"\n")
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
	b.until(func() bool { return b.hasStamp("") })

	b.signal(unix.SIGKILL)
	if err := errors.Join(os.Rename(disk, away), os.Rename(snapshot, second)); err != nil {
		t.Fatal(err)
	}
	open := func() string { return do(b, b.OpenDisks, &iodpb.OpenDisksRequest{Disks: b.disks}).Disks[0].Error }
	if said := open(); !strings.Contains(said, "older copy") {
		t.Fatalf("with only the copy in reach: %q", said)
	}
	b.until(func() bool { return b.hasStamp(anyBoot) })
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
	b := newBench(t, 1)
	server := filepath.Join(b.dir, "server")
	qemu := exec.Command("qemu-nbd", "--persistent", "--shared=0", "--format=raw", "--socket="+server, b.disks[0].Path)
	if err := qemu.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = qemu.Process.Kill(); _ = qemu.Wait() }()
	b.until(func() bool {
		c, err := net.Dial("unix", server)
		return err == nil && c.Close() == nil
	})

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
			if s, err := net.Dial("unix", server); err == nil {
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
	if said := do(b, b.OpenDisks, open.Msg).Disks[0].Error; said != "" {
		t.Fatal(said)
	}
	first := <-connections

	b.signal(unix.SIGKILL)
	end(nil) // nor does it need the keeper
	end = b.keep()
	b.wait()
	ctx, cancel := context.WithTimeout(b.ctx, 300*time.Millisecond)
	defer cancel()
	if _, err := b.OpenDisks(ctx, open); err == nil || len(connections) > 0 {
		t.Fatalf("%d connections while the server has the old one: %v", len(connections), err)
	}
	first.Close()
	b.until(func() bool { return len(connections) > 0 })
}

// After a reboot a disk may have been restored, unless a copy of it is known.
func TestStampsAfterAReboot(t *testing.T) {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	plain, copied := ondisk.ID{1}, ondisk.ID{2}
	before := loadStamps(dir, "now", log)
	before.boot, before.known = "earlier", map[ondisk.ID]stamp{plain: {number: 5}, copied: {number: 6, copySeen: true}}
	before.save(plain)
	before.save(copied)
	if after := loadStamps(dir, "now", log); after.of(plain).number != 0 || after.of(copied).number != 6 {
		t.Errorf("known: %v", after.known)
	}
}
