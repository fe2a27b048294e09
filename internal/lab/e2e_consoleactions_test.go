//go:build actions

// These tests take minutes: make test-console runs them.

package lab

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/lab/busybox"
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
---
kind: Group
name: box
systemList: [n3]
autoStartList: [n3]
resources:
- {name: box-app, type: Container, attributes: {RootFS: %s, Command: "/bin/sleep 365d", Network: none}}
---
kind: Group
name: wiki
takeover: time
systemList: [n3]
autoStartList: [n3]
resources:
- {name: wiki-vm, type: Libvirt, attributes: {Domain: wiki, StopWait: 0s, RunDir: %s}}
---
kind: Group
name: slow
systemList: [n1, n2, n3]
autoStartList: [n3]
resources: [{name: slow-app, type: Process, attributes: {PathName: %s}}]
`

const consoleDomain = `<domain type="qemu"><name>wiki</name><memory unit="MiB">32</memory>
<os><type arch="x86_64">hvm</type></os>
<devices><disk type="file" device="disk"><source file="%s"/><target dev="hda"/></disk>
<console type="pty"/><graphics type="vnc"><listen type="socket" socket="%s"/></graphics></devices></domain>`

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

// A browsedSite is a lab whose nodes are patient with each other, since a browser is a heavy neighbour.
type browsedSite struct{ hostSite }

func newBrowsedSite(t *testing.T, nodes int) browsedSite {
	needBrowser(t)
	s := newSite(t, Options{Nodes: nodes, Sample: "volumes", Tune: Tuning{PeerInact: 5 * time.Second}})
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	t.Cleanup(cancel)
	s.ctx = ctx
	s.watcher.close() // it would take a core for minutes
	s.watcher = nil
	return browsedSite{hostSite{s}}
}

func (s browsedSite) write(name, content string) string {
	s.must(os.WriteFile(s.file(name), []byte(content), 0o700))
	return s.file(name)
}

func (s browsedSite) echoDisk() string { return s.write("echo.raw", string(echoDisk())) }

// ballast is for a guest's memory, so that a migration takes long.
func (s browsedSite) ballast() string { return s.write("ballast", strings.Repeat("ballast", 8<<20)) }

// defineDomain starts a libvirt on n3, and returns the directory of its sockets.
func (s browsedSite) defineDomain() string {
	script, err := filepath.Abs("../guest/virt/testdata/private.sh")
	s.must(err)
	daemon := s.Command(s.ctx, script, s.file("libvirt"), "192.0.2.1")
	s.must(s.StartOn("n3", daemon))
	go daemon.Wait()
	dir := s.file("libvirt/run/libvirt")
	disk := s.write("wiki.raw", string(echoDisk()))
	definition := s.write("wiki.xml", fmt.Sprintf(consoleDomain, disk, s.file("wiki.vnc"))) // not in its own /var
	s.on("n3", "sh", "-c", `until virsh -c "$1" define "$2"; do sleep 0.2; done`, "-",
		"qemu+unix:///system?socket="+dir+"/libvirt-sock", definition)
	return dir
}

// TestConsoleActions lets a browser go through console/tests/actions.test.ts.
func TestConsoleActions(t *testing.T) {
	s := newBrowsedSite(t, 3)
	s.must(busybox.Install(s.file("root")))
	cluster, _, _ := strings.Cut(s.cli("n1", "export"), "---\n")
	groups := fmt.Sprintf(consoleGuests, s.write("talker", talker), s.echoDisk(), s.ballast(), s.file("root"),
		s.defineDomain(), s.write("slow", slowStopper))
	s.cli("n1", "apply", "-f", s.write("groups.yaml", cluster+"console: {requireReason: true}\n---"+groups))
	if t.Failed() {
		t.FailNow()
	}
	host := func(i int) string { return s.rec.Plan.Nodes[i].Ports[0].Address.Addr().String() }
	browse(s.ctx, t, s.Lab, "test:actions", "DIR="+s.Dir(), "N2="+host(1), "N3="+host(2))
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
