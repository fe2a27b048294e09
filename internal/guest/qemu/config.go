// Package qemu turns the attributes of a virtual machine into QEMU's command line, and checks whether a node has what
// the machine needs. It starts no guest.
//
//	M1  equal attributes give equal virtual hardware on every node
//	M2  no path or name can add an option to the command line
//	M3  the format of a disk never follows from its content, which the guest writes
package qemu

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Limits of one machine. The PCI bus of q35 has room for all of them.
const (
	maxDisks = 16
	maxSATA  = 5 // the sixth port has the CD
	maxCards = 8
	maxCPUs  = 255
)

// Config is a virtual machine.
type Config struct {
	Name string
	// Memory in bytes.
	Memory int64
	CPUs   int
	// Volumes are named GROUP/VOLUME. They come before Disks.
	Volumes []string
	Disks   []Disk
	Cards   []Card
	Extra   []string

	Machine, CPUModel, DiskBus, ISO string
	Firmware, FirmwareVariables     string
	Kernel, Initrd, KernelArguments string
	// CDDrive: the guest has one, with the ISO or empty.
	CDDrive bool

	// StateVolume keeps the UEFI's variables and the TPM. It is GROUP/VOLUME, or the path of a device or file.
	StateVolume     string
	SecureBoot, TPM bool
	// VariablesSize is that of the variables on the state volume; 0: it has none yet, or nobody has looked.
	VariablesSize int64
}

// Disk is a file, a block device or an export of an NBD server.
type Disk struct {
	// Path of a file or device, or the address as it was written.
	Path   string
	Format string
	// Guessed: the format is raw because nothing says otherwise.
	Guessed  bool
	ReadOnly bool
	// Network is tcp or unix for NBD, and Server the address in it.
	Network, Server, Export string
}

// Card is a network card.
type Card struct {
	// Tap is the device on the node. With a Bridge, QEMU makes it and the caller adds it to the bridge.
	Tap, Bridge string
	MAC, Model  string
	Queues      int
}

var (
	sizeForm    = regexp.MustCompile(`^([0-9]{1,6})([MGT])(?:i?B|i)?$`)
	volumeForm  = regexp.MustCompile(`^\w[\w.-]*/\w[\w.-]*$`)
	deviceForm  = regexp.MustCompile(`^\w[\w.-]{0,14}$`)
	machineForm = regexp.MustCompile(`^(q35|pc)(-[\w.-]+)?$`)
	cpuForm     = regexp.MustCompile(`^\w[\w.-]*(,[+-]?\w[\w.=-]*)*$`)
)

// Size in bytes of a text such as 512M or 4GiB; 0: it is none.
func Size(text string) int64 {
	m := sizeForm.FindStringSubmatch(strings.ReplaceAll(strings.ToUpper(text), "I", "i"))
	if m == nil {
		return 0
	}
	n, _ := strconv.ParseInt(m[1], 10, 64)
	return n << (20 + 10*strings.Index("MGT", m[2]))
}

// Parse the attributes of a resource, whose defaults are filled in. split makes words of a list.
func Parse(name string, a map[string]string, split func(string) ([]string, error)) (c Config, errs []error) {
	note := func(attribute string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", attribute, err))
		}
	}
	expect := func(attribute string, ok bool, what string) {
		if !ok {
			note(attribute, fmt.Errorf("%q is not %s", a[attribute], what))
		}
	}
	list := func(attribute string) []string {
		words, err := split(a[attribute])
		note(attribute, err)
		return words
	}
	c = Config{
		Name: name, Volumes: list("Volumes"), Extra: list("Arguments"), Machine: a["Machine"], CPUModel: a["CPUModel"],
		DiskBus: a["DiskBus"], ISO: a["ISO"], Firmware: a["Firmware"], FirmwareVariables: a["FirmwareVariables"],
		Kernel: a["Kernel"], Initrd: a["Initrd"], KernelArguments: a["KernelArguments"],
		StateVolume: a["StateVolume"], SecureBoot: a["SecureBoot"] == "true", TPM: a["TPM"] == "true",
	}
	c.CDDrive = c.ISO != "" || !slices.ContainsFunc(c.Extra, takesCDPlace.MatchString)
	c.Memory = Size(a["Memory"])
	c.CPUs, _ = strconv.Atoi(a["CPUs"]) // what is no number is out of range
	expect("Memory", c.Memory >= 32<<20, "a size of at least 32M, such as 512M or 4G")
	expect("CPUs", c.CPUs >= 1 && c.CPUs <= maxCPUs, fmt.Sprint("a number from 1 to ", maxCPUs))
	expect("Machine", machineForm.MatchString(c.Machine), "q35, pc or a version of them, such as pc-q35-7.2")
	expect("CPUModel", cpuForm.MatchString(c.CPUModel), "a model of processor, such as EPYC or Haswell,+pcid")

	seen := map[string]bool{}
	once := func(attribute, what string) {
		if seen[what] {
			note(attribute, fmt.Errorf("%s is named twice", what))
		}
		seen[what] = true
	}
	for _, v := range c.Volumes {
		if once("Volumes", v); !volumeForm.MatchString(v) {
			note("Volumes", fmt.Errorf("%q is not of the form GROUP/VOLUME", v))
		}
	}
	if c.StateVolume != "" {
		once("StateVolume", c.StateVolume)
		expect("StateVolume", volumeForm.MatchString(c.StateVolume) || c.stateIsPath(), "of the form GROUP/VOLUME")
	}
	for _, text := range list("Disks") {
		d, err := parseDisk(text)
		note("Disks", err)
		once("Disks", d.Path)
		c.Disks = append(c.Disks, d)
	}
	for i, text := range list("Networks") {
		card, err := parseCard(text, c.identity("card", i))
		note("Networks", err)
		once("Networks", card.MAC)
		once("Networks", card.Tap)
		c.Cards = append(c.Cards, card)
	}
	return c, append(errs, c.conflicts()...)
}

// takesCDPlace matches arguments that an empty CD drive might collide with.
var takesCDPlace = regexp.MustCompile(`\bide\b|cdrom|bootindex|^-+(drive|hd[a-d]|readconfig)$`)

// conflicts between attributes that are right by themselves.
func (c Config) conflicts() (errs []error) {
	refuse := func(wrong bool, format string, args ...any) {
		if wrong {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	disks := len(c.Volumes) + len(c.Disks)
	refuse(disks == 0 && c.ISO == "" && c.Kernel == "" && len(c.Extra) == 0,
		"the guest has nothing to boot from: set Volumes, Disks, ISO or Kernel")
	refuse(disks > maxDisks, "Disks: a guest has at most %d disks and volumes, not %d", maxDisks, disks)
	refuse(len(c.Cards) > maxCards, "Networks: a guest has at most %d cards, not %d", maxCards, len(c.Cards))
	refuse(c.Kernel == "" && c.Initrd+c.KernelArguments != "", "Initrd and KernelArguments need Kernel")
	refuse(c.Firmware != "" && c.Firmware != UEFI && !filepath.IsAbs(c.Firmware),
		"Firmware: %q is neither uefi nor an absolute path", c.Firmware)
	refuse(c.Firmware == "" && c.FirmwareVariables != "", "FirmwareVariables needs Firmware")
	const needsState = "%s needs StateVolume: holdfast guest state create makes one"
	refuse(c.TPM && c.StateVolume == "", needsState, "TPM")
	refuse(c.SecureBoot && c.StateVolume == "", needsState, "SecureBoot")
	refuse(c.SecureBoot && (c.Firmware != UEFI || c.FirmwareVariables != "" || !c.q35()),
		"SecureBoot needs Firmware: uefi without FirmwareVariables, and a machine of type q35")
	// OVMF boots a kernel that QEMU has loaded even if its signature is wrong.
	refuse(c.SecureBoot && c.Kernel != "", "SecureBoot does not check Kernel: boot from a disk")
	if c.DiskBus == "sata" {
		refuse(disks > maxSATA || !c.q35(), "DiskBus: sata needs a machine of type q35, and takes %d disks", maxSATA)
		refuse(slices.ContainsFunc(c.Disks, func(d Disk) bool { return d.ReadOnly }),
			"DiskBus: a disk on sata can't be read-only")
	}
	for _, word := range c.Extra {
		refuse(slices.Contains([]string{"daemonize", "incoming", "no-shutdown", "preconfig"},
			strings.TrimLeft(word, "-")) && word[0] == '-',
			"Arguments: %s would take the guest out of the cluster's control",
			word)
	}
	return errs
}

// stateIsPath: the state is not on a volume that the guest attaches. A site drill gives it a snapshot in this way.
func (c Config) stateIsPath() bool { return filepath.IsAbs(c.StateVolume) }

// Attached are all volumes that the guest needs.
func (c Config) Attached() []string {
	if c.StateVolume == "" || c.stateIsPath() {
		return c.Volumes
	}
	return append(slices.Clone(c.Volumes), c.StateVolume)
}

// KeepsVariables says whether the state volume has the UEFI's variables.
func (c Config) KeepsVariables() bool {
	return c.Firmware == UEFI && c.FirmwareVariables == "" && c.StateVolume != ""
}

// ForgetsVariables says whether the UEFI's variables last only until the guest is switched off.
func (c Config) ForgetsVariables() bool {
	return c.Firmware == UEFI && c.FirmwareVariables == "" && c.StateVolume == ""
}

func (c Config) q35() bool { return strings.Contains(c.Machine, "q35") }

// identity of a part of the machine, the same on every node.
func (c Config) identity(part string, number int) [32]byte {
	return sha256.Sum256(fmt.Appendf(nil, "holdfast guest %s %s %d", c.Name, part, number))
}

// formatsBySuffix are the formats beside raw, by QEMU's names.
var formatsBySuffix = map[string]string{".qcow2": "qcow2", ".vmdk": "vmdk", ".vhdx": "vhdx", ".vdi": "vdi"}

// parseDisk reads PATH[,format=FORMAT][,readonly]. A path may have commas.
func parseDisk(text string) (Disk, error) {
	d := Disk{Path: text}
	for {
		i := strings.LastIndexByte(d.Path, ',')
		if i < 0 {
			break
		}
		option := d.Path[i+1:]
		if format, ok := strings.CutPrefix(option, "format="); ok {
			if d.Format = format; format != "raw" && formatsBySuffix["."+format] == "" {
				return d, fmt.Errorf("format %q is none of raw, qcow2, vmdk, vhdx, vdi", format)
			}
		} else if option == "readonly" {
			d.ReadOnly = true
		} else {
			break
		}
		d.Path = d.Path[:i]
	}
	if d.Format == "" {
		d.Format = formatsBySuffix[strings.ToLower(filepath.Ext(d.Path))]
	}
	if d.Format == "" {
		d.Format, d.Guessed = "raw", true
	}
	if filepath.IsAbs(d.Path) {
		d.Path = filepath.Clean(d.Path)
		return d, nil
	}
	u, err := url.Parse(d.Path)
	switch {
	case err == nil && u.Scheme == "nbd" && u.Hostname() != "":
		d.Network, d.Server = "tcp", u.Host
		if u.Port() == "" {
			d.Server = net.JoinHostPort(u.Hostname(), "10809")
		}
	case err == nil && u.Scheme == "nbd+unix" && filepath.IsAbs(u.Query().Get("socket")):
		d.Network, d.Server = "unix", u.Query().Get("socket")
	default:
		return d, fmt.Errorf("%q is not an absolute path, nbd://HOST[:PORT]/NAME or nbd+unix:///NAME?socket=PATH",
			d.Path)
	}
	d.Export = strings.TrimPrefix(u.Path, "/")
	return d, nil
}

// parseCard reads bridge=NAME or tap=NAME, and options after commas.
func parseCard(text string, id [32]byte) (Card, error) {
	// A locally administered address with 40 bits of its own, so that the guests of a network don't collide.
	c := Card{MAC: net.HardwareAddr(append([]byte{0x52}, id[:5]...)).String(), Model: "virtio", Queues: 1}
	c.Tap = fmt.Sprintf("hf%x", id[5:10])
	sides := 0
	for option := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(option, "=")
		ok := false
		switch key {
		case "bridge":
			c.Bridge, ok, sides = value, deviceForm.MatchString(value), sides+1
		case "tap":
			c.Tap, ok, sides = value, deviceForm.MatchString(value), sides+1
		case "mac":
			if mac, err := net.ParseMAC(value); err == nil && len(mac) == 6 && mac[0]&1 == 0 {
				c.MAC, ok = mac.String(), true
			}
		case "model":
			c.Model, ok = value, value == "virtio" || value == "e1000"
		case "queues":
			c.Queues, _ = strconv.Atoi(value)
			ok = c.Queues >= 1 && c.Queues <= 64
		}
		if !ok {
			return c, fmt.Errorf("%q is none of bridge=NAME, tap=NAME, mac=UNICAST-ADDRESS, model=virtio, "+
				"model=e1000, "+
				"queues=1 to 64", option)
		}
	}
	switch {
	case sides != 1:
		return c, fmt.Errorf("%q needs either bridge=NAME or tap=NAME", text)
	case c.Queues > 1 && c.Model != "virtio":
		return c, errors.New("only the model virtio has several queues")
	}
	return c, nil
}
