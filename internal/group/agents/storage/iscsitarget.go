package storage

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var iscsiTargetSetting = host.Setting{
	Name: "ISCSITarget", Description: "An iSCSI target of the kernel (LIO) that exports block devices.",
	Notes: "A disk's serial number follows from `IQN` and its LUN, so initiators find the same disk on each node. " +
		"Let the [IP](#ip) resource require the target: an initiator that reaches a node without it gives up. The " +
		"type has no CHAP, and persistent reservations do not move with it.",
	Attributes: []*v1.Attribute{
		{Name: "IQN", Kind: attr.Text, Required: true, Unique: true, Description: "Name of the target."},
		{Name: "LUNs", Kind: attr.Map, Required: true, Description: "Block devices by number, as in 0=/dev/vg/disk."},
		{Name: "Initiators", Kind: attr.List, Required: true, Description: "Names of the initiators that may log in."},
		{Name: "Portals", Kind: attr.List, Default: "0.0.0.0:3260",
			Description: "Addresses with ports on which it listens."},
	},
	SharedData: true,
	Check: attr.CheckBy(func(r *attr.Rules) {
		r.Matches("IQN", iscsiName, anISCSIName)
		r.Each("Initiators", iscsiName.MatchString, anISCSIName)
		r.Each("Portals", func(s string) bool {
			p, err := netip.ParseAddrPort(s)
			return err == nil && p.Port() != 0 && p.Addr().Zone() == ""
		}, "an address with a port")
		seen := map[string]bool{}
		r.Each("LUNs", func(pair string) bool {
			lun, device, _ := strings.Cut(pair, "=")
			twice := seen[lun]
			seen[lun] = true
			return !twice && strconv.Itoa(attr.Number(lun)) == lun && attr.Number(lun) >= 0 && attr.Number(lun) < 256 &&
				filepath.IsAbs(device) && !strings.ContainsAny(device, ",\n")
		}, "a new number below 256 with a device, such as 0=/dev/vg/disk")
	}),
	Look: func(_ context.Context, r host.Subject) (agent.Result, error) {
		t := lioTarget(r.Attributes["IQN"])
		if host.Missing(t.dir()) && host.Missing(t.store()) {
			return host.IsDown("the kernel has no target %s", t)
		}
		if kernelValue(t.group()+"/enable") != "1" {
			return host.IsFailing("target %s is not enabled", t)
		}
		for _, pair := range attr.Words(r.Attributes["LUNs"]) {
			if lun, _, _ := strings.Cut(pair, "="); host.Missing(t.group() + "/lun/lun_" + lun + "/disk") {
				return host.IsFailing("target %s lacks LUN %s", t, lun)
			}
		}
		for _, portal := range attr.Words(r.Attributes["Portals"]) {
			if host.Missing(t.group() + "/np/" + portal) {
				return host.IsFailing("target %s does not listen on %s", t, portal)
			}
		}
		return host.IsUp()
	},
	Up: func(ctx context.Context, r host.Subject) error {
		for _, module := range []string{"iscsi_target_mod", "target_core_iblock"} {
			if host.Missing("/sys/module/" + module) {
				if err := r.Do(ctx, "modprobe", module); err != nil {
					return err
				}
			}
		}
		t := lioTarget(r.Attributes["IQN"])
		if kernelValue(t.group()+"/enable") == "1" {
			return nil
		}
		if err := t.remove(); err != nil {
			return err
		}
		return t.create(r.Attributes)
	},
	Down: func(_ context.Context, r host.Subject) error { return lioTarget(r.Attributes["IQN"]).remove() },
}

var iscsiName = regexp.MustCompile(
	`^(iqn\.\d{4}-\d\d\.[a-z0-9.:-]{1,200}|eui\.[0-9a-fA-F]{16}|naa\.[0-9a-fA-F]{16,32})$`)

const (
	anISCSIName = "an iSCSI name in small letters, such as iqn.2020-01.com.example:data"
	lioRoot     = "/sys/kernel/config/target"
)

// lioTarget is a target in configfs, by its name.
type lioTarget string

func (t lioTarget) dir() string   { return lioRoot + "/iscsi/" + string(t) }
func (t lioTarget) group() string { return t.dir() + "/tpgt_1" }

// store holds the disks of this target alone. Its number is far above those that targetcli gives.
func (t lioTarget) store() string {
	sum := sha256.Sum256([]byte(t))
	return fmt.Sprintf("%s/core/iblock_%d", lioRoot, 1<<24|int(sum[0])<<16|int(sum[1])<<8|int(sum[2]))
}

// configfs does steps until one fails.
type configfs struct{ err error }

func (c *configfs) mkdir(dir string) {
	if c.err == nil {
		c.err = os.MkdirAll(dir, 0o755)
	}
}

func (c *configfs) put(file, value string) {
	if c.err == nil {
		c.err = host.WriteCgroup(filepath.Dir(file), filepath.Base(file), value)
	}
}

func (c *configfs) link(to, name string) {
	if c.err == nil {
		c.err = os.Symlink(to, name)
	}
}

// create enables the target last, so that no initiator sees it without a disk.
func (t lioTarget) create(a map[string]string) error {
	var c configfs
	c.mkdir(t.group())
	c.put(t.group()+"/attrib/authentication", "0")
	for _, pair := range attr.Words(a["LUNs"]) {
		lun, device, _ := strings.Cut(pair, "=")
		disk, unit := t.store()+"/lun"+lun, t.group()+"/lun/lun_"+lun
		c.mkdir(disk)
		c.put(disk+"/control", "udev_path="+device)
		if c.put(disk+"/enable", "1"); c.err != nil {
			return fmt.Errorf("%s can't be exported; is it a block device that nothing else uses? %w", device, c.err)
		}
		c.put(disk+"/wwn/vpd_unit_serial", fmt.Sprintf("%x", sha256.Sum256([]byte(string(t)+"/"+lun)))[:32])
		c.mkdir(unit)
		c.link(disk, unit+"/disk")
		for _, initiator := range attr.Words(a["Initiators"]) {
			mapped := t.group() + "/acls/" + initiator + "/lun_" + lun
			c.mkdir(mapped)
			c.link(unit, mapped+"/unit")
		}
	}
	for _, portal := range attr.Words(a["Portals"]) {
		c.mkdir(t.group() + "/np/" + portal)
	}
	c.put(t.group()+"/enable", "1")
	return c.err
}

// remove takes apart whatever there is of the target.
func (t lioTarget) remove() error {
	var c configfs
	if kernelValue(t.group()+"/enable") == "1" {
		c.put(t.group()+"/enable", "0") // ends the sessions
	}
	g := t.group()
	for _, pattern := range []string{
		g + "/np/*", g + "/acls/*/lun_*/unit", g + "/acls/*/lun_*", g + "/acls/*", g + "/lun/*/disk", g + "/lun/*", g,
		t.dir(), t.store() + "/lun*", t.store(),
	} {
		all, _ := filepath.Glob(pattern)
		for _, name := range slices.Backward(all) {
			if err := os.Remove(name); c.err == nil && !errors.Is(err, fs.ErrNotExist) {
				c.err = err
			}
		}
	}
	return c.err
}
