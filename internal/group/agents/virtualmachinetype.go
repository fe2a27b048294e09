package agents

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
)

const machineType = "VirtualMachine"

var machineKind = kind{
	typ: &v1.ResourceType{
		Name: machineType, Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description:      "An x86-64 guest on QEMU, without libvirt. Its end or panic is noticed at once.",
		SupportedActions: []string{"logs"},
		Migrate:          true, HandOver: true, IntentionalOffline: true,
		// Volumes refuse the writes of an evicted node by themselves.
		SharedData: true, PrivateIf: []string{"Disks="},
		Attributes: append([]*v1.Attribute{
			{Name: "Memory", Kind: text, Required: required, Description: "Its memory: `512M`, `4G`."},
			{Name: "CPUs", Kind: whole, Default: "1", Description: "Its processors, at most 255."},
			{Name: "Volumes", Kind: list,
				Description: "Volumes of shared disk groups, as GROUP/VOLUME. Only the guest's node can write them."},
			{Name: "Disks", Kind: list,
				Description: "Further disks: a file, a block device, " +
					"`nbd://HOST/NAME` or `nbd+unix:///NAME?socket=PATH`, " +
					"each with optional `,format=qcow2` and `,readonly`. The first volume or disk boots. " +
					"At most 16 in all."},
			{Name: "DiskBus", Kind: text, Default: "virtio", Words: []string{"virtio", "sata"},
				Description: "How the guest sees its disks. Use sata, for at most 5, if it lacks virtio drivers."},
			{Name: "ISO", Kind: path, Looks: true,
				Description: "Image in its CD drive. It boots if the first disk does not. A change applies at once."},
			{Name: "Networks", Kind: list,
				Description: "Up to 8 cards: `bridge=br0` or `tap=NAME`, each with optional `,mac=ADDRESS`, " +
					"`,queues=4` and `,model=e1000`. The default address follows from the resource's name."},
			{Name: "Machine", Kind: text, Default: "q35",
				Description: "QEMU's machine type. Name a version, such as `pc-q35-7.2`, to keep it across upgrades."},
			{Name: "CPUModel", Kind: text, Default: "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt",
				Description: "The processor that it sees. " +
					"The default is x86-64-v2; name the best that all nodes have."},
			{Name: "Accelerator", Kind: text, Default: "auto", Words: []string{"auto", "kvm", "tcg"},
				Description: "KVM, software emulation (tcg), or KVM where the node has it."},
			{Name: "Firmware", Kind: text,
				Description: "`uefi` for the UEFI of each node's distribution, or the path of one; else BIOS."},
			{Name: "FirmwareVariables", Kind: path,
				Description: "The guest's own copy of the UEFI's variables, on shared storage. " +
					"Without it, the guest forgets its boot entries when it is switched off."},
			{Name: "Kernel", Kind: path, Description: "A Linux kernel on the node, to boot without a boot loader."},
			{Name: "Initrd", Kind: path, Description: "The initramfs of that kernel."},
			{Name: "KernelArguments", Kind: text, Description: "The command line of that kernel."},
			{Name: "Arguments", Kind: list, Description: "Further arguments of QEMU."},
			{Name: "Emulator", Kind: path, Description: "QEMU's program; else qemu-system-x86_64 or qemu-kvm."},
		}, append(guestAttributes(), moveAttributes...)...),
		Limits: guestLimits(),
	},
	notes: "See [Run virtual machines](../tasks/virtual-machines.md).",
	check: func(a map[string]string) []error {
		_, errs := qemu.Parse("", a, shellwords.Split)
		_, more := moveLimits(a)
		return slices.Concat(errs, checkGuest(a), more)
	},
	run: runMachine,
}

func guestLimits() *v1.Limits {
	return &v1.Limits{
		MonitorInterval: seconds(10), OfflineMonitorInterval: seconds(60), OnlineTimeout: seconds(600),
		OfflineTimeout: seconds(300), MonitorTimeout: seconds(60), CleanTimeout: seconds(60),
		OnlineWaitLimit: proto.Uint32(0), RestartLimit: proto.Uint32(1),
	}
}

func (m machine) emulator() (string, error) {
	if path := m.a["Emulator"]; path != "" {
		return path, executable(path)
	}
	return qemu.FindEmulator()
}

func (m machine) usesKVM() bool { return m.a["Accelerator"] != "tcg" && qemu.HasKVM() }

// check returns what this node lacks to run the guest. It starts and changes nothing.
func (m machine) check(ctx context.Context) []error {
	return append(m.checkVolumes(ctx), m.checkNode(ctx, container{place: m.place}.output)...)
}

// MachineLacks returns what this node lacks to run a resource of type VirtualMachine, its volumes aside.
func MachineLacks(ctx context.Context, r *v1.Resource) []error {
	m := machine{a: map[string]string{}}
	for _, a := range machineKind.typ.GetAttributes() {
		m.a[a.Name] = cmp.Or(r.Attributes[a.Name], a.Default)
	}
	m.config, _ = qemu.Parse(r.Name, m.a, shellwords.Split) // the cluster has checked them
	return m.checkNode(ctx, func(ctx context.Context, argv ...string) (string, error) {
		out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).Output()
		return string(out), err
	})
}

func (m machine) checkNode(ctx context.Context, output func(context.Context, ...string) (string, error)) []error {
	errs := m.config.Check(ctx)
	if m.a["Accelerator"] == "kvm" && !m.usesKVM() {
		errs = append(errs, faultOf("Accelerator", "this node has no KVM"))
	}
	emulator, err := m.emulator()
	if err != nil {
		return append(errs, faultOf("Emulator", "%w", err))
	}
	if slices.ContainsFunc(m.config.Disks, func(d qemu.Disk) bool { return d.Format != "raw" }) {
		help, _ := output(ctx, emulator, "-drive", "format=help") // the next question fails too
		errs = append(errs, m.config.CheckFormats(help)...)
	}
	for attribute, option := range map[string]string{"Machine": "-machine", "CPUModel": "-cpu"} {
		name, _, _ := strings.Cut(m.a[attribute], ",")
		help, err := output(ctx, emulator, option, "help")
		switch {
		case err != nil:
			return append(errs, faultOf("Emulator", "%w", err))
		case name == "host" && !m.usesKVM():
			errs = append(errs, faultOf(attribute, "the model host needs KVM"))
		case !qemu.Lists(help, name):
			errs = append(errs,
				faultOf(attribute, "this node's QEMU does not know %s; `%s %s help` lists what it knows",
					name, emulator, option))
		}
	}
	return errs
}

func (m machine) checkVolumes(ctx context.Context) (errs []error) {
	for _, name := range m.config.Volumes {
		if _, err := m.volume(ctx, name); err != nil {
			errs = append(errs, faultOf("Volumes", "%w", err))
		}
	}
	return errs
}

// volume of a shared disk group, as this node's vold knows it.
func (m machine) volume(ctx context.Context, name string) (*v1.SharedVolume, error) {
	if m.h.vold.Process == nil || m.h.keptVold(ctx) == 0 {
		return nil, fmt.Errorf("vold does not run on this node, so it can't reach %s", name)
	}
	group, volume, _ := strings.Cut(name, "/")
	g, err := m.h.volumeManager().shared(ctx, group)
	i := slices.IndexFunc(g.GetVolumes(), func(v *v1.SharedVolume) bool { return v.Name == volume })
	switch {
	case err != nil:
		return nil, err
	case g == nil:
		return nil, fmt.Errorf("the cluster has no shared disk group %s", group)
	case i < 0:
		return nil, fmt.Errorf("disk group %s has no volume %s", group, volume)
	}
	return g.Volumes[i], nil
}

func drillMachine(ctx context.Context, a map[string]string, d *findings) {
	m := d.h.machineOf(d.key, a)
	if d.awaits("VolumeDaemon") {
		m.config.Volumes = nil // only vold knows them
	}
	for _, err := range m.check(ctx) {
		d.missing("%v", err)
	}
	switch {
	case len(d.bad) > 0:
	case m.usesKVM():
		d.ok("its memory, disks and networks are here; it would run on KVM")
	default:
		d.ok("its memory, disks and networks are here; it would be emulated, which is slow")
	}
}
