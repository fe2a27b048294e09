package agents

import (
	"context"
	"path/filepath"
	"regexp"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

var mdSetting = setting{
	name: "MDArray", description: "A software RAID array (md) on shared disks, assembled on one node.",
	notes: "Keep nodes from assembling it when they boot: write `ARRAY <ignore> UUID=…` in mdadm.conf, and rebuild " +
		"the initramfs. It needs superblocks of version 1. An array that lacks a disk is online with a confidence of " +
		"50%; one that lacks too many has failed.",
	attributes: []*v1.Attribute{
		{Name: "Device", Kind: path, Required: required, Description: "Its device, such as /dev/md/data or /dev/md5."},
		{Name: "UUID", Kind: text, Required: required, Unique: true,
			Description: "Its UUID, as `mdadm --detail` prints it."},
	},
	sharedData: true, tools: []string{"mdadm"},
	check: checkBy(func(r *rules) {
		r.matches("Device", mdDevice, "a device such as /dev/md/data or /dev/md5")
		r.matches("UUID", mdUUID, "four groups of eight hexadecimal digits with colons between them")
	}),
	look: func(_ context.Context, r subject) (agent.Result, error) {
		name := assembled(r.a["UUID"])
		dir := "/sys/block/" + name + "/md/"
		switch state := kernelValue(dir + "array_state"); {
		case name == "":
			return isDown("the array is not assembled")
		case state == "inactive" || state == "broken":
			return isFailing("%s is %s: it lacks too many disks", name, state)
		case number(kernelValue(dir+"degraded")) > 0:
			return isImpaired("%s lacks %s of its disks", name, kernelValue(dir+"degraded"))
		}
		return isUp()
	},
	up: func(ctx context.Context, r subject) error {
		if assembled(r.a["UUID"]) != "" {
			return nil
		}
		// All block devices are searched, whatever mdadm.conf says. --run starts it without a disk that is lost.
		return r.do(ctx, "mdadm", "--assemble", r.a["Device"], "--config=partitions", "--uuid="+r.a["UUID"], "--run")
	},
	down: func(ctx context.Context, r subject) error {
		if name := assembled(r.a["UUID"]); name != "" {
			return r.do(ctx, "mdadm", "--stop", "/dev/"+name)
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
