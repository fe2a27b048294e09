package guest

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/agents/storage"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
)

const machineType = "VirtualMachine"

var machineKind = host.Kind{
	Type: &v1.ResourceType{
		Name: machineType, Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description:      "An x86-64 guest on QEMU, without libvirt. Its end or panic is noticed at once.",
		SupportedActions: []string{"logs"},
		Migrate:          true, HandOver: true, IntentionalOffline: true,
		// Volumes refuse the writes of an evicted node by themselves.
		SharedData: true, PrivateIf: []string{"Disks="},
		Attributes: append([]*v1.Attribute{
			{Name: "Memory", Kind: attr.Text, Required: true, Description: "Its memory: `512M`, `4G`."},
			{Name: "CPUs", Kind: attr.Integer, Default: "1", Description: "Its processors, at most 255."},
			{Name: "Volumes", Kind: attr.List,
				Description: "Volumes of shared disk groups, as GROUP/VOLUME. Only the guest's node can write them."},
			{Name: "Disks", Kind: attr.List,
				Description: "Further disks: a file, a block device, " +
					"`nbd://HOST/NAME` or `nbd+unix:///NAME?socket=PATH`, " +
					"each with optional `,format=qcow2` and `,readonly`. The first volume or disk boots. " +
					"At most 16 in all."},
			{Name: "DiskBus", Kind: attr.Text, Default: "virtio", Words: []string{"virtio", "sata"},
				Description: "How the guest sees its disks. Use sata, for at most 5, if it lacks virtio drivers."},
			{Name: "ISO", Kind: attr.Path, Looks: true, Registered: true,
				Description: "Image in its CD drive. It boots if the first disk does not. A change applies at once."},
			{Name: "Networks", Kind: attr.List,
				Description: "Up to 8 cards: `bridge=br0` or `tap=NAME`, each with optional `,mac=ADDRESS`, " +
					"`,queues=4` and `,model=e1000`. The default address follows from the resource's name."},
			{Name: "Machine", Kind: attr.Text, Default: "q35",
				Description: "QEMU's machine type. Name a version, such as `pc-q35-7.2`, to keep it across upgrades."},
			{Name: "CPUModel", Kind: attr.Text, Default: qemu.DefaultModel,
				Description: "The processor that it sees: `x86-64-v2` (the default), `x86-64-v3` (RHEL 10 needs it), " +
					"or a model of QEMU. Name the best that all nodes have."},
			{Name: "Accelerator", Kind: attr.Text, Default: "auto", Words: []string{"auto", "kvm", "tcg"},
				Description: "KVM, software emulation (tcg), or KVM where the node has it."},
			{Name: "Firmware", Kind: attr.Text,
				Description: "`uefi` for the UEFI of each node's distribution, or the path of one; else BIOS."},
			{Name: "FirmwareVariables", Kind: attr.Path,
				Description: "A file on shared storage for the UEFI's variables, in place of StateVolume."},
			{Name: "StateVolume", Kind: attr.Text,
				Description: "The volume that keeps its UEFI variables and its TPM, as GROUP/VOLUME. " +
					"Without it, the guest forgets its boot entries when it is switched off."},
			{Name: "SecureBoot", Kind: attr.Boolean, Default: "false",
				Description: "Whether its UEFI boots only signed loaders. It begins with the distribution's keys."},
			{Name: "TPM", Kind: attr.Boolean, Default: "false",
				Description: "Whether it has a TPM 2.0. Each node needs swtpm."},
			{Name: "Kernel", Kind: attr.Path,
				Description: "A Linux kernel on the node, to boot without a boot loader."},
			{Name: "Initrd", Kind: attr.Path, Description: "The initramfs of that kernel."},
			{Name: "KernelArguments", Kind: attr.Text, Description: "The command line of that kernel."},
			{Name: "Arguments", Kind: attr.List, Description: "Further arguments of QEMU."},
			{Name: "Emulator", Kind: attr.Path, Description: "QEMU's program; else qemu-system-x86_64 or qemu-kvm."},
		}, append(guestAttributes(), moveAttributes...)...),
		Limits: guestLimits(),
	},
	Notes: "See [Run virtual machines](../tasks/virtual-machines.md).",
	Check: func(a map[string]string) []error {
		_, errs := qemu.Parse("", a, shellwords.Split)
		_, more := moveLimits(a)
		return slices.Concat(errs, checkGuest(a), more)
	},
	Run:   runMachine,
	Drill: drillMachine,
}

func guestLimits() *v1.Limits {
	return &v1.Limits{
		MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(60), OnlineTimeout: attr.Seconds(600),
		OfflineTimeout: attr.Seconds(300), MonitorTimeout: attr.Seconds(60), CleanTimeout: attr.Seconds(60),
		OnlineWaitLimit: proto.Uint32(0), RestartLimit: proto.Uint32(1),
	}
}

func (m machine) emulator() (string, error) {
	if path := m.a["Emulator"]; path != "" {
		return path, host.Executable(path)
	}
	return qemu.FindEmulator()
}

func (m machine) usesKVM() bool { return m.a["Accelerator"] != "tcg" && qemu.HasKVM() }

// check returns what this node lacks to run the guest. It starts and changes nothing.
func (m machine) check(ctx context.Context) []error {
	return append(m.checkVolumes(ctx), m.checkNode(ctx, container{Place: m.Place}.output)...)
}

// MachineLacks returns what this node lacks to run a resource of type VirtualMachine, its volumes aside.
func MachineLacks(ctx context.Context, r *v1.Resource) []error {
	m := machine{a: map[string]string{}}
	for _, a := range machineKind.Type.GetAttributes() {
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
		errs = append(errs, attr.FaultOf("Accelerator", "this node has no KVM"))
	}
	emulator, err := m.emulator()
	if err != nil {
		return append(errs, attr.FaultOf("Emulator", "%w", err))
	}
	if slices.ContainsFunc(m.config.Disks, func(d qemu.Disk) bool { return d.Format != "raw" }) {
		help, _ := output(ctx, emulator, "-drive", "format=help") // the next question fails too
		errs = append(errs, m.config.CheckFormats(help)...)
	}
	if strings.HasPrefix(m.config.CPUModel, qemu.LevelV3) {
		if err := qemu.CheckV3(ctx, emulator, m.usesKVM()); err != nil {
			errs = append(errs, attr.FaultOf("CPUModel", "%w", err))
		}
	}
	values := map[string]string{"Machine": m.config.Machine, "CPUModel": m.config.Processor()}
	for attribute, option := range map[string]string{"Machine": "-machine", "CPUModel": "-cpu"} {
		name, _, _ := strings.Cut(values[attribute], ",")
		help, err := output(ctx, emulator, option, "help")
		switch {
		case err != nil:
			return append(errs, attr.FaultOf("Emulator", "%w", err))
		case name == "host" && !m.usesKVM():
			errs = append(errs, attr.FaultOf(attribute, "the model host needs KVM"))
		case !qemu.Lists(help, name):
			errs = append(errs,
				attr.FaultOf(attribute, "this node's QEMU does not know %s; `%s %s help` lists what it knows",
					name, emulator, option))
		}
	}
	return errs
}

func (m machine) checkVolumes(ctx context.Context) (errs []error) {
	for _, name := range m.config.Attached() {
		if _, err := m.volume(ctx, name); err != nil {
			errs = append(errs, attr.FaultOf(m.attributeOf(name), "%w", err))
		}
	}
	return errs
}

// attributeOf returns the attribute that names a volume.
func (m machine) attributeOf(volume string) string {
	if volume == m.config.StateVolume {
		return "StateVolume"
	}
	return "Volumes"
}

// volume of a shared disk group, as this node's vold knows it.
func (m machine) volume(ctx context.Context, name string) (*v1.SharedVolume, error) {
	if m.Host.Vold.Process == nil || storage.KeptVold(ctx, m.Host) == 0 {
		return nil, fmt.Errorf("vold does not run on this node, so it can't reach %s", name)
	}
	group, volume, _ := strings.Cut(name, "/")
	g, err := storage.VolumeManager(m.Host).Shared(ctx, group)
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

func drillMachine(ctx context.Context, a map[string]string, d *host.Findings) {
	m := machineOf(d.Host, d.Key, a)
	if m.config.KeepsVariables() {
		guest, _, _ := guestElsewhere(ctx, d)
		m.config.VariablesSize = guest.VariablesSize // only its node can read the volume
	}
	errs, volumes := m.checkNode(ctx, container{Place: m.Place}.output), []string(nil)
	if !d.Awaits("VolumeDaemon") { // only vold knows them
		errs, volumes = append(m.checkVolumes(ctx), errs...), m.config.Attached()
	}
	for _, err := range errs {
		d.Missing("%v", err)
	}
	for _, volume := range volumes {
		if group, _, _ := strings.Cut(volume, "/"); len(d.Bad) == 0 {
			storage.DrillDiskGroup(ctx, group, d)
		}
	}
	if m.config.ForgetsVariables() {
		d.Room("Firmware", "/var/tmp", 1<<20) // QEMU keeps the changes of the variables there
	}
	drillDisks(ctx, a, m.config.Written(), d)
	drillBackingFiles(ctx, a, m.config.Layered(), d)
	m.drillState(d)
	m.drillArrival(ctx, d)
	if m.Record().Main.Alive() && m.Record().Stage == "" {
		m.noteHardware(ctx, d)
		if now, err := m.status(ctx); err == nil && now != "running" {
			d.Unready = fmt.Sprintf("%s: the guest is %s", state.CannotMigrateAsItIs, now)
			d.Obstacle = &v1.MigrationObstacle{Inherent: true}
		} else if err := m.checkDisks(ctx); err != nil {
			d.Unready = fmt.Sprintf("%s: %v", state.CannotMigrate, err)
			d.Obstacle = &v1.MigrationObstacle{}
		} else if err := cmp.Or(m.config.CheckStateMoves(), m.config.CheckNamed(),
			checkNoOwnDisk(a, m.config.Written())); err != nil {
			d.Unready = fmt.Sprintf("%s: %v", state.CannotMigrateAsItIs, err)
			d.Obstacle = &v1.MigrationObstacle{Inherent: true}
		}
	}
	switch {
	case len(d.Bad) > 0:
	case m.usesKVM():
		d.OK("its memory, disks and networks are here; it would run on KVM")
	default:
		d.OK("its memory, disks and networks are here; it would be emulated, which is slow")
	}
}
