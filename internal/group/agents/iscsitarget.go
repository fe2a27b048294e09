package agents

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

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

var iscsiTargetSetting = setting{
	name: "ISCSITarget", description: "An iSCSI target of the kernel (LIO) that exports block devices.",
	notes: "A disk's serial number follows from `IQN` and its LUN, so initiators find the same disk on each node. " +
		"Let the [IP](#ip) resource require the target: an initiator that reaches a node without it gives up. The " +
		"type has no CHAP, and persistent reservations do not move with it.",
	attributes: []*v1.Attribute{
		{Name: "IQN", Kind: text, Required: required, Unique: true, Description: "Name of the target."},
		{Name: "LUNs", Kind: table, Required: required, Description: "Block devices by number, as in 0=/dev/vg/disk."},
		{Name: "Initiators", Kind: list, Required: required, Description: "Names of the initiators that may log in."},
		{Name: "Portals", Kind: list, Default: "0.0.0.0:3260",
			Description: "Addresses with ports on which it listens."},
	},
	sharedData: true,
	check: checkBy(func(r *rules) {
		r.matches("IQN", iscsiName, anISCSIName)
		r.each("Initiators", iscsiName.MatchString, anISCSIName)
		r.each("Portals", func(s string) bool {
			p, err := netip.ParseAddrPort(s)
			return err == nil && p.Port() != 0 && p.Addr().Zone() == ""
		}, "an address with a port")
		seen := map[string]bool{}
		r.each("LUNs", func(pair string) bool {
			lun, device, _ := strings.Cut(pair, "=")
			twice := seen[lun]
			seen[lun] = true
			return !twice && strconv.Itoa(number(lun)) == lun && number(lun) >= 0 && number(lun) < 256 &&
				filepath.IsAbs(device) && !strings.ContainsAny(device, ",\n")
		}, "a new number below 256 with a device, such as 0=/dev/vg/disk")
	}),
	look: func(_ context.Context, r subject) (agent.Result, error) {
		t := lioTarget(r.a["IQN"])
		if missing(t.dir()) && missing(t.store()) {
			return isDown("the kernel has no target %s", t)
		}
		if kernelValue(t.group()+"/enable") != "1" {
			return isFailing("target %s is not enabled", t)
		}
		for _, pair := range listed(r.a["LUNs"]) {
			if lun, _, _ := strings.Cut(pair, "="); missing(t.group() + "/lun/lun_" + lun + "/disk") {
				return isFailing("target %s lacks LUN %s", t, lun)
			}
		}
		for _, portal := range listed(r.a["Portals"]) {
			if missing(t.group() + "/np/" + portal) {
				return isFailing("target %s does not listen on %s", t, portal)
			}
		}
		return isUp()
	},
	up: func(ctx context.Context, r subject) error {
		for _, module := range []string{"iscsi_target_mod", "target_core_iblock"} {
			if missing("/sys/module/" + module) {
				if err := r.do(ctx, "modprobe", module); err != nil {
					return err
				}
			}
		}
		t := lioTarget(r.a["IQN"])
		if kernelValue(t.group()+"/enable") == "1" {
			return nil
		}
		if err := t.remove(); err != nil {
			return err
		}
		return t.create(r.a)
	},
	down: func(_ context.Context, r subject) error { return lioTarget(r.a["IQN"]).remove() },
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
		c.err = writeCgroup(filepath.Dir(file), filepath.Base(file), value)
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
	for _, pair := range listed(a["LUNs"]) {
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
		for _, initiator := range listed(a["Initiators"]) {
			mapped := t.group() + "/acls/" + initiator + "/lun_" + lun
			c.mkdir(mapped)
			c.link(unit, mapped+"/unit")
		}
	}
	for _, portal := range listed(a["Portals"]) {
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
