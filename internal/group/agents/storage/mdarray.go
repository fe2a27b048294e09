package storage

import (
	"context"
	"path/filepath"
	"regexp"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var mdSetting = host.Setting{
	Name: "MDArray", Description: "A software RAID array (md) on shared disks, assembled on one node.",
	Notes: "Keep nodes from assembling it when they boot: write `ARRAY <ignore> UUID=…` in mdadm.conf, and rebuild " +
		"the initramfs. It needs superblocks of version 1. An array that lacks a disk is online with a confidence of " +
		"50%; one that lacks too many has failed.",
	Attributes: []*v1.Attribute{
		{Name: "Device", Kind: attr.Path, Required: true, Description: "Its device, such as /dev/md/data or /dev/md5."},
		{Name: "UUID", Kind: attr.Text, Required: true, Unique: true,
			Description: "Its UUID, as `mdadm --detail` prints it."},
	},
	SharedData: true, Tools: []string{"mdadm"},
	Check: attr.CheckBy(func(r *attr.Rules) {
		r.Matches("Device", mdDevice, "a device such as /dev/md/data or /dev/md5")
		r.Matches("UUID", mdUUID, "four groups of eight hexadecimal digits with colons between them")
	}),
	Look: func(_ context.Context, r host.Subject) (agent.Result, error) {
		name := assembled(r.Attributes["UUID"])
		dir := "/sys/block/" + name + "/md/"
		switch state := kernelValue(dir + "array_state"); {
		case name == "":
			return host.IsDown("the array is not assembled")
		case state == "inactive" || state == "broken":
			return host.IsFailing("%s is %s: it lacks too many disks", name, state)
		case attr.Number(kernelValue(dir+"degraded")) > 0:
			return host.IsImpaired("%s lacks %s of its disks", name, kernelValue(dir+"degraded"))
		}
		return host.IsUp()
	},
	Up: func(ctx context.Context, r host.Subject) error {
		if assembled(r.Attributes["UUID"]) != "" {
			return nil
		}
		// All block devices are searched, whatever mdadm.conf says. --run starts it without a disk that is lost.
		return r.Do(ctx, "mdadm", "--assemble", r.Attributes["Device"], "--config=partitions",
			"--uuid="+r.Attributes["UUID"], "--run")
	},
	Down: func(ctx context.Context, r host.Subject) error {
		if name := assembled(r.Attributes["UUID"]); name != "" {
			return r.Do(ctx, "mdadm", "--stop", "/dev/"+name)
		}
		return nil
	},
}

var (
	mdDevice = regexp.MustCompile(`^/dev/md(\d+|/\w[\w.-]*)$`)
	mdUUID   = regexp.MustCompile(`^([0-9a-fA-F]{8}:){3}[0-9a-fA-F]{8}$`)
)

// assembled returns the kernel's name of an array; empty: it has none. It is found under any name, since udev may
// have assembled it as md127.
func assembled(uuid string) string {
	files, _ := filepath.Glob("/sys/block/md*/md/uuid")
	for _, file := range files {
		if strings.EqualFold(strings.ReplaceAll(kernelValue(file), "-", ""), strings.ReplaceAll(uuid, ":", "")) &&
			kernelValue(filepath.Dir(file)+"/array_state") != "clear" {
			return strings.Split(file, "/")[3]
		}
	}
	return ""
}
