//go:build actions

package lab

import (
	"fmt"
	"strings"
	"testing"
)

const pagesGuest = `
kind: Group
name: mail
systemList: [n1, n2]
autoStartList: [n1]
resources:
- name: mail-vm
  type: VirtualMachine
  attributes: {Memory: 128M, StopWait: 1ms, Disks: %s, MigrateBandwidth: 1M,
    Arguments: "-device loader,file=%s,addr=0x1000000,force-raw=on"}
`

const pagesGroup = `---
kind: Group
name: %[1]s
systemList: [n1, n2]
autoStartList: [n%[2]d]
resources:
- {name: %[1]s-data, type: FileOnOff, attributes: {PathName: /run/%[1]s}}
- {name: %[1]s-app, type: Process, requires: [%[1]s-data], attributes: {PathName: /bin/sleep, Arguments: "9%[3]d0"}}
`

// TestConsolePages lets a browser go through console/tests/pictures.test.ts.
func TestConsolePages(t *testing.T) {
	s := newBrowsedSite(t, 2)
	s.cli("n1", "apply", "-f", s.write("mail.yaml", fmt.Sprintf(pagesGuest, s.echoDisk(), s.ballast())))
	names := strings.Fields("billing intranet laboratory-results pacs pharmacy wiki")
	var more strings.Builder
	for i := range 48 {
		fmt.Fprintf(&more, pagesGroup, fmt.Sprint(names[i%len(names)], "-", i/len(names)+1), i%2+1, i)
	}
	s.write("more.yaml", more.String())
	for _, node := range s.Nodes() {
		s.on(node, "holdfast", "disk", "init", "--create", "384M", s.file(node+".disk"))
	}
	s.on("n1", "holdfast", "dg", "create", "data", "--shared", s.file("n1.disk"))
	s.on("n2", "holdfast", "dg", "add-disk", "data", s.file("n2.disk"))
	s.on("n1", "holdfast", "volume", "create", "data/db", "--size", "64M", "--mirrors", "2")
	s.on("n1", "holdfast", "snapshot", "create", "data/db", "--name", "monday")
	browse(s.ctx, t, s.Lab, "test:pictures", "DIR="+s.Dir())
}
