package qemu

import (
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
)

// Sockets that QEMU makes in its working directory. Each serves one client at a time.
const (
	// MonitorSocket is for looking after the guest, ControlSocket for migrations, and AdminSocket for people.
	MonitorSocket = "monitor"
	ControlSocket = "control"
	AdminSocket   = "qmp"
	AgentSocket   = "agent"
	ConsoleSocket = "console"
	ScreenSocket  = "vnc"
)

// Site is what a node adds to a machine. The guest sees none of it, apart from KVM.
type Site struct {
	KVM, VhostNet bool
	// Log gets a copy of the serial console.
	Log string
	// Devices are the block devices of the volumes, in their order.
	Devices []string
	// UEFI is this node's firmware, for a guest that asks for any.
	UEFI Firmware
}

// escape a value in a list of options.
func escape(value string) string { return strings.ReplaceAll(value, ",", ",,") }

type commandLine []string

func (l *commandLine) add(option, format string, args ...any) {
	*l = append(*l, option, fmt.Sprintf(format, args...))
}

// Arguments of QEMU. The guest's processors wait for the command cont.
func (c Config) Arguments(s Site) []string {
	l := commandLine{"-S", "-nodefaults", "-no-user-config", "-display", "none", "-sandbox", "on"}
	accelerator, id := "tcg", c.identity("machine", 0)
	if s.KVM {
		accelerator = "kvm"
	}
	l.add("-name", "guest=%s", escape(c.Name))
	l.add("-uuid", "%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:16])
	l.add("-machine", "%s,accel=%s", c.Machine, accelerator)
	l.add("-cpu", "%s", c.Processor())
	l.add("-smp", "%d", c.CPUs)
	if s.KVM {
		l.add("-m", "%dM", c.Memory>>20)
	} else {
		// Before version 9.0, the emulator misses writes during a migration if the memory is a multiple of 256 KiB
		// ("physmem: Fix migration dirty bitmap coherency with TCG memory access"), and the guest arrives damaged.
		l.add("-m", "%dK", c.Memory>>10+8)
	}
	for _, socket := range []string{MonitorSocket, ControlSocket, AdminSocket} {
		l.add("-qmp", "unix:%s,server=on,wait=off", socket)
	}
	log := ""
	if s.Log != "" {
		log = ",logappend=on,logfile=" + escape(s.Log)
	}
	l.add("-chardev", "socket,id=console,path=%s,server=on,wait=off%s", ConsoleSocket, log)
	l.add("-serial", "chardev:console")
	// A guest that gives up stays as it is, so that the monitor can say why.
	l = append(l, "-device", "pvpanic", "-device", "i6300esb", "-action", "panic=pause,watchdog=pause")
	l.add("-chardev", "socket,id=agent,path=%s,server=on,wait=off", AgentSocket)
	l = append(l, "-device", "virtio-serial-pci", "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0")
	l.add("-device", "virtio-rng-pci")
	c.addBoot(&l, s)
	c.addSecurity(&l)
	c.addCards(&l, s)
	c.addDisks(&l, s)
	return append(l, c.Extra...)
}

func (c Config) addBoot(l *commandLine, s Site) {
	if c.KeepsVariables() {
		c.FirmwareVariables = nvram.VariablesFile
	}
	if c.Firmware == UEFI {
		c.Firmware = s.UEFI.Code
	}
	switch {
	case c.FirmwareVariables == "" && s.UEFI.Code != "": // its variables last until it is switched off
		l.add("-drive", "if=pflash,format=raw,readonly=on,file=%s", escape(c.Firmware))
		l.add("-drive", "if=pflash,format=raw,snapshot=on,file=%s", escape(s.UEFI.Variables))
	case c.FirmwareVariables != "":
		l.add("-drive", "if=pflash,format=raw,readonly=on,file=%s", escape(c.Firmware))
		l.add("-drive", "if=pflash,format=raw,file=%s", escape(c.FirmwareVariables))
	case c.Firmware != "":
		l.add("-bios", "%s", c.Firmware)
	}
	if c.Kernel == "" {
		// Boot loaders and installers expect a screen.
		*l = append(*l, "-device", "VGA", "-vnc", "unix:"+ScreenSocket)
		return
	}
	*l = append(*l, "-kernel", c.Kernel, "-append", c.KernelArguments)
	if c.Initrd != "" {
		l.add("-initrd", "%s", c.Initrd)
	}
}

func (c Config) addSecurity(l *commandLine) {
	if c.SecureBoot {
		// Only the firmware, in system management mode, may write the keys.
		l.add("-machine", "smm=on")
		l.add("-global", "driver=cfi.pflash01,property=secure,value=on")
	}
	if c.TPM {
		l.add("-chardev", "socket,id=tpm,path=%s", nvram.TPMSocket)
		l.add("-tpmdev", "emulator,id=tpm,chardev=tpm")
		l.add("-device", "tpm-crb,tpmdev=tpm")
	}
}

func (c Config) addCards(l *commandLine, s Site) {
	for i, card := range c.Cards {
		backend, device := "", "e1000"
		if card.Model == "virtio" {
			if device = "virtio-net-pci"; s.KVM && s.VhostNet {
				backend = ",vhost=on"
			}
		}
		if card.Queues > 1 {
			backend += ",queues=" + strconv.Itoa(card.Queues)
			device += fmt.Sprintf(",mq=on,vectors=%d", 2*card.Queues+2)
		}
		l.add("-netdev", "tap,id=net%d,ifname=%s,script=no,downscript=no%s", i, card.Tap, backend)
		// Without a boot ROM, whose size differs between distributions and would stop a migration.
		l.add("-device", "%s,netdev=net%d,mac=%s,romfile=", device, i, card.MAC)
	}
}

func (c Config) addDisks(l *commandLine, s Site) {
	var disks []Disk
	for _, device := range s.Devices {
		disks = append(disks, Disk{Path: device, Format: "raw"})
	}
	disks = append(disks, c.Disks...)
	for i, d := range disks {
		l.add("-blockdev", "%s", d.node(fmt.Sprint("disk", i)))
		device := "virtio-blk-pci"
		if c.DiskBus == "sata" {
			device = fmt.Sprint("ide-hd,bus=ide.", i)
		}
		if i == 0 {
			device += ",bootindex=1"
		}
		// A disk that fails stops the guest before its file systems see the error.
		l.add("-device", "%s,id=drive%d,drive=disk%[2]d,serial=disk%[2]d,werror=stop,rerror=stop", device, i)
	}
	if c.CDDrive {
		c.addCD(l)
	}
}

// node describes a disk to -blockdev.
func (d Disk) node(name string) []byte {
	type object = map[string]any
	file := object{"driver": "file", "filename": d.Path}
	switch {
	case d.Network != "":
		server := object{"type": "unix", "path": d.Server}
		if host, port, err := net.SplitHostPort(d.Server); err == nil && d.Network == "tcp" {
			server = object{"type": "inet", "host": host, "port": port}
		}
		file = object{"driver": "nbd", "server": server, "export": d.Export, "reconnect-delay": 60}
	case isDevice(d.Path):
		file["driver"] = "host_device"
	}
	node := object{"node-name": name, "driver": d.Format, "file": file, "read-only": d.ReadOnly, "discard": "unmap"}
	// Another node does not see this one's page cache.
	if d.Network == "" && !d.ReadOnly && takesDirect(d.Path) {
		node["cache"] = object{"direct": true}
	}
	text, _ := json.Marshal(node) // it has only plain values
	return text
}
