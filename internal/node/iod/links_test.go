//go:build linux

package iod

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// reservePort keeps a port of the loopback from others. iod can still listen on it.
func reservePort(t *testing.T) string {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		t.Cleanup(func() { _ = unix.Close(fd) })
		err = unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}})
	}
	if err != nil {
		t.Fatal(err)
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	at, _ := unix.Getsockname(fd)
	return fmt.Sprintf("127.0.0.1:%d", at.(*unix.SockaddrInet4).Port)
}

// link waits until the replica's only link is as wanted.
func (b *bench) link(holds func(*replicapb.LinkState) bool) {
	b.t.Helper()
	var last *replicapb.State
	defer func() {
		if b.t.Failed() {
			b.t.Log(last)
		}
	}()
	for tick := time.Tick(5 * time.Millisecond); ; <-tick {
		for _, v := range do(b, b.State, &iodpb.StateRequest{}).Volumes {
			if links := v.Replica.GetLinks(); len(links) == 1 {
				if last = v.Replica; holds(links[0]) {
					return
				}
			}
		}
	}
}

// TestLinks: a write reaches the other site, and a master that has lost its disks or its lease has no link.
func TestLinks(t *testing.T) {
	for name, lose := range map[string]func(*bench){
		"disks": func(b *bench) { do(b, b.Revoke, &iodpb.RevokeRequest{Disks: [][]byte{b.disks[0].Id}}) },
		"lease": func(b *bench) { b.lease(1) },
	} {
		t.Run(name, func(t *testing.T) {
			const length = 4 << 20
			c := &replicapb.Config{
				Id: volumeID, Name: "db", Term: 1, Version: 1, MapPages: 8, LogSize: 8 << 20,
				Volumes: []*replicapb.Volume{{Number: 1, Name: "v", Length: length, BlockSize: 512, RegionShift: 16}},
			}
			settings := &replicapb.Settings{Synchronous: replicapb.Protection_PROTECTION_OVERRIDE, Timeout: 60_000}
			seed := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, ed25519.SeedSize) }
			for i, name := range []string{"a", "b"} {
				c.Members = append(c.Members, &replicapb.Member{
					Name: name, Key: ed25519.NewKeyFromSeed(seed(i))[ed25519.SeedSize:],
					Addresses: []string{reservePort(t)}, Settings: settings,
				})
			}
			var sites []*bench
			for i, m := range c.Members {
				b := newBench(t, 1)
				b.disks[0].Epoch, b.disks[0].Importer = 1, make([]byte, 16)
				b.lease(0)
				b.run()
				b.open()
				data, log := b.table(1, 0, length), b.table(1, 0, c.LogSize)
				log.Volume, log.Root.GetExtent().Offset = []byte("log-456789012345"), 32<<20
				log.Replica = &replicapb.Table{
					Config: c, Member: m.Name, Key: seed(i), Listen: m.Addresses[0], Founding: i == 0,
				}
				data.Binding = &replicapb.Binding{Log: log.Volume, Number: 1}
				do(b, b.Prepare, &iodpb.PrepareRequest{Tables: []*tablepb.Table{data, log}, HoldLimit: 60_000})
				do(b, b.Resume, &iodpb.ResumeRequest{Volumes: [][]byte{data.Volume, log.Volume}})
				sites = append(sites, b)
			}
			a, b := sites[0], sites[1]
			a.link(func(l *replicapb.LinkState) bool { return l.Listed })
			a.io(a.export(), "write -P 7 0 1M", "flush")
			b.link(func(l *replicapb.LinkState) bool { return l.Traffic.GetReceived() > 1<<20 })

			lose(a)
			b.link(func(l *replicapb.LinkState) bool {
				return !l.Connected && strings.HasSuffix(l.Traffic.GetError(), "connection refused")
			})
			takeover := &replicapb.Order{Kind: &replicapb.Order_Takeover{Takeover: &replicapb.Takeover{}}}
			do(b, b.Replicate, &iodpb.ReplicateRequest{Log: []byte("log-456789012345"), Order: takeover})
			b.io(b.export(), "read -P 7 0 1M")
		})
	}
}
