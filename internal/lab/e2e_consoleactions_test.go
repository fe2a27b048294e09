//go:build actions

// These tests take minutes: make test-console runs them.

package lab

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const consoleGuests = `
kind: Group
name: talker
systemList: [n2]
autoStartList: [n2]
resources: [{name: talker-app, type: Process, attributes: {PathName: %s}}]
---
kind: Group
name: mail
systemList: [n2, n3]
autoStartList: [n2]
resources:
- name: mail-vm
  type: VirtualMachine
  attributes: {Memory: 128M, StopWait: 1ms, Disks: %s, MigrateBandwidth: 1M,
    Arguments: "-device loader,file=%s,addr=0x1000000,force-raw=on"}
`

const talker = `#!/bin/sh
printf '<img src=x> \033[31mred PASSWORD=tiger\n'
while sleep 1000; do :; done
`

// echoDisk boots a program that writes each key of the keyboard or of the serial port to the screen and to that port.
func echoDisk() []byte {
	disk := make([]byte, 1<<20)
	copy(disk, []byte{
		0xb4, 0x01, 0xcd, 0x16, // top: is there a key?
		0x74, 0x06, // no: look at the port
		0xb4, 0x00, 0xcd, 0x16, 0xeb, 0x10, // take it, and write it
		0xba, 0xfd, 0x03, 0xec, 0xa8, 0x01, // has the port a byte?
		0x75, 0x04, // yes: take it
		0xfb, 0xf4, 0xeb, 0xe8, // wait for the next tick, and go to the top
		0xba, 0xf8, 0x03, 0xec, // take the byte
		0xba, 0xf8, 0x03, 0xee, // write to the port
		0xb4, 0x0e, 0xbb, 0x07, 0x00, 0xcd, 0x10, // and to the screen
		0xeb, 0xd7, // go to the top
	})
	disk[510], disk[511] = 0x55, 0xaa
	return disk
}

// TestConsoleActions lets a browser go through console/tests/actions.test.ts.
func TestConsoleActions(t *testing.T) {
	needBrowser(t)
	s := newSite(t, Options{Sample: "volumes", Tune: Tuning{PeerInact: 5 * time.Second}})
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	s.ctx = ctx
	s.watcher.close() // it would take a core for minutes
	s.watcher = nil
	file := func(name string, content []byte) string {
		path := filepath.Join(s.Dir(), name)
		s.must(os.WriteFile(path, content, 0o700))
		return path
	}
	cluster, _, _ := strings.Cut(s.cli("n1", "export"), "---\n")
	ballast := file("ballast", bytes.Repeat([]byte("ballast"), 8<<20)) // in its memory, so that a migration takes long
	groups := fmt.Sprintf(consoleGuests, file("talker", []byte(talker)), file("echo.raw", echoDisk()), ballast)
	s.cli("n1", "apply", "-f", file("groups.yaml", []byte(cluster+"console: {requireReason: true}\n---"+groups)))
	if t.Failed() {
		t.FailNow()
	}
	host := func(i int) string { return s.rec.Plan.Nodes[i].Ports[0].Address.Addr().String() }
	browse(ctx, t, s.Lab, "test:actions", "DIR="+s.Dir(), "N2="+host(1), "N3="+host(2))
}

// TestConsoleSites lets a browser go through console/tests/sites.test.ts.
func TestConsoleSites(t *testing.T) {
	needBrowser(t)
	binary, err := holdfast()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	dir := filepath.Join(t.TempDir(), "lab") // before the cleanup below, which needs it
	l := &siteLab{databaseLab: databaseLab{stage: stage{w: io.Discard}}, global: true}
	t.Cleanup(func() {
		if l.lab == nil {
			return
		}
		if err := l.lab.Down(); err != nil {
			t.Error(err)
		}
	})
	err = l.bring(ctx, Options{Name: testName(t), Dir: dir, Binary: binary,
		Attached: true, Progress: func(string) {}, Tune: Tuning{PeerInact: 3 * time.Second}}, "")
	l.close() // its client would take a core
	if err == nil {
		err = l.standsBy(ctx)
	}
	if err != nil {
		t.Fatal(err)
	}
	browse(ctx, t, l.lab, "test:sites", "ARBITER="+l.lab.rec.Plan.Arbiters[0].Name)
}
