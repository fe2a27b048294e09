//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

// This is a benchmark, not a test. Two machines replicate with the kernel's DRBD and with Holdfast, and fio writes to
// the block devices in turn.

var drbdMachine = machine{
	name: "drbd", benchmark: true, direct: compareWithDRBD,
	modules:  []string{"crc32c_generic", "virtio_pci", "virtio_blk", "virtio_net", "virtio_console", "nbd", "drbd"},
	packages: []string{"drbd-utils"},
	files:    []string{"lib/drbd/drbdsetup-84", "sbin/drbdmeta"},
	programs: []string{"fio"},
}

const (
	drbdSetup   = "/lib/drbd/drbdsetup-84"
	drbdRepeats = 3
)

// A contender is a replicated block device.
type contender struct {
	device string
	// caughtUp is a command that succeeds once the other machine has all.
	caughtUp string
}

var drbdJobs = []struct{ what, arguments string }{
	{"4 KiB random, depth 1", "--rw=randwrite --bs=4k --iodepth=1"},
	{"4 KiB random, depth 32", "--rw=randwrite --bs=4k --iodepth=32"},
	{"4 KiB random, a flush after each", "--rw=randwrite --bs=4k --iodepth=1 --fsync=1"},
	{"1 MiB in order, depth 4", "--rw=write --bs=1M --iodepth=4"},
}

func compareWithDRBD(ctx context.Context, m *machine, k *bootimage.Kernel, work string, verbose bool) error {
	err := command(ctx, "go", "build", "-ldflags=-s -w", "-o", work, "./cmd/holdfast", "./internal/dev/vmtest/vmshell")
	if err != nil {
		return err
	}
	var nodes [2]*directed
	for i := range nodes {
		if nodes[i], err = m.drbdNode(ctx, i+1, k, work); err != nil {
			return err
		}
		nodes[i].verbose = verbose
		defer nodes[i].powerOff()
	}
	n1, n2 := nodes[0], nodes[1]
	err = catch(func() {
		bootSites(n1, n2)
		measureInTurn(n1, []contender{
			startReplica(n1, "async", "off"), startDRBD(n1, n2, 0, "A"),
			startReplica(n1, "sync", "override"), startDRBD(n1, n2, 1, "C"),
		})
	})
	if err != nil {
		return fmt.Errorf("%w\n%s\n%s", err, lastWords(n1), lastWords(n2))
	}
	return nil
}

// drbdNode has a disk for each of two DRBD resources, and then one for Holdfast.
func (m *machine) drbdNode(ctx context.Context, number int, k *bootimage.Kernel, work string) (*directed, error) {
	name := fmt.Sprint("n", number)
	file := func(what string) string { return filepath.Join(work, name+"."+what) }
	a, err := m.archive(ctx, k, work, file("cpio.gz"), filepath.Join(work, "vmshell"))
	if err != nil {
		return nil, err
	}
	a.Program(ctx, "usr/bin/holdfast", filepath.Join(work, "holdfast"))
	err = a.Close()
	args := append(wiredMachine(number, k, work), "-cpu", "max", "-m", "2048")
	for i, size := range []int64{160 << 20, 160 << 20, 2 << 30} {
		disk := file(fmt.Sprint("disk", i))
		err = errors.Join(err, emptyDisk(disk, size))
		args = append(args, "-drive", "if=virtio,format=raw,cache=unsafe,file="+disk)
	}
	return &directed{ctx: ctx, name: name, args: args, socket: file("shell")}, err
}

// bootSites boots both machines, and pairs their disk groups.
func bootSites(n1, n2 *directed) {
	n1.powerOn()
	n2.powerOn()
	for _, d := range []*directed{n1, n2} {
		d.awaitLine("vmshell: ready")
		d.run(fmt.Sprintf(`hostname n%[1]s
			ip address add 10.9.0.%[1]s/24 dev eth0
			ip link set eth0 up
			mkdir -p /var/lock /var/lib/drbd /var/run
			echo /bin/true >/sys/module/drbd/parameters/usermode_helper
			setsid holdfast volumed >/tmp/node.log 2>&1 &`, d.name[1:]))
		d.await("holdfast dg list")
		d.run("holdfast dg create data --init /dev/vdc")
	}
	token := n1.run("holdfast replica pair data --name east --address 10.9.0.1 2>/dev/null")
	n2.run("cat >/tmp/token <<EOF\n" + token + "EOF\n" +
		"holdfast replica pair data --name west --address 10.9.0.2 --token-file /tmp/token")
}

func startReplica(primary *directed, name, synchronous string) contender {
	volume := "data/" + name
	primary.run("holdfast volume create " + volume + " --size 128M")
	primary.run("holdfast replica create " + volume + " --to west --log-size 512M --wait --synchronous " + synchronous)
	device := strings.TrimSpace(primary.run("holdfast volume attach " + volume + " 2>/dev/null"))
	return contender{device, "holdfast replica wait " + volume}
}

// startDRBD with its defaults. Its activity log covers the whole disk.
func startDRBD(primary, secondary *directed, minor int, protocol string) contender {
	disk := fmt.Sprintf("/dev/vd%c", 'a'+minor)
	for i, d := range []*directed{primary, secondary} {
		d.run(fmt.Sprintf(`/sbin/drbdmeta --force %[2]d v08 %[3]s internal create-md
			%[1]s new-resource r%[2]d
			%[1]s new-minor r%[2]d %[2]d 0
			/sbin/drbdmeta %[2]d v08 %[3]s internal apply-al
			%[1]s attach %[2]d %[3]s %[3]s internal
			%[1]s connect r%[2]d ipv4:10.9.0.%[4]d:778%[2]d ipv4:10.9.0.%[5]d:778%[2]d --protocol=%[6]s`,
			drbdSetup, minor, disk, 1+i, 2-i, protocol))
	}
	state := fmt.Sprintf("grep -A1 '^ *%d:' /proc/drbd", minor)
	primary.await(state, "cs:Connected", "ds:Inconsistent/Inconsistent")
	primary.run(fmt.Sprintf("%[1]s new-current-uuid %[2]d --clear-bitmap; %[1]s primary %[2]d", drbdSetup, minor))
	primary.await(state, "ds:UpToDate/UpToDate")
	return contender{fmt.Sprint("/dev/drbd", minor), state + " | tr -d '\\n' | grep 'cs:Connected.* pe:0 .* ap:0 '"}
}

// measureInTurn prints the median rates of Holdfast and DRBD: asynchronous, and then synchronous.
func measureInTurn(d *directed, all []contender) {
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(out, "writes a second\tasynchronous\tDRBD A\t×\tsynchronous\tDRBD C\t×\t")
	for _, j := range drbdJobs {
		rates := make([][]float64, len(all))
		for range drbdRepeats {
			for i, c := range all {
				rates[i] = append(rates[i], writeRate(d, c.device, j.arguments))
				d.await(c.caughtUp)
			}
		}
		median := func(i int) float64 { return slices.Sorted(slices.Values(rates[i]))[drbdRepeats/2] }
		fmt.Fprint(out, j.what, "\t")
		for i := 0; i < len(all); i += 2 {
			fmt.Fprintf(out, "%.0f\t%.0f\t%.2f\t", median(i), median(i+1), median(i)/median(i+1))
		}
		fmt.Fprintln(out)
	}
	d.must(out.Flush())
}

func writeRate(d *directed, device, arguments string) float64 {
	text := d.run("fio --name=j --output-format=json --ioengine=libaio --direct=1 --thread --size=128M --norandommap " +
		"--randrepeat=0 --time_based --runtime=3 --filename=" + device + " " + arguments + " 2>/dev/null")
	var report struct {
		Jobs [1]struct{ Write struct{ IOPS float64 } }
	}
	d.must(json.Unmarshal([]byte(text[max(0, strings.Index(text, "{")):]), &report))
	return report.Jobs[0].Write.IOPS
}
