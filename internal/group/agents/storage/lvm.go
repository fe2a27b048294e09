package storage

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var lvmSetting = host.Setting{
	Name:        "LVMVolumeGroup",
	Description: "An LVM volume group on shared disks, with all its logical volumes active on one node.",
	Notes: "Set `system_id_source = \"uname\"` in each node's lvm.conf. The agent then gives the volume group the " +
		"system ID of its node, so that LVM on other nodes leaves it alone. Also keep nodes from activating it when " +
		"they boot: `vgchange --setautoactivation n NAME`. The monitor reads only sysfs, so it does not hang with a " +
		"disk; it does not notice a lost disk either.",
	Attributes: []*v1.Attribute{
		{Name: "VolumeGroup", Kind: attr.Text, Required: true, Unique: true, Description: "Its name."},
	},
	SharedData: true, Tools: []string{"lvm"},
	Check: attr.CheckBy(func(r *attr.Rules) { r.Matches("VolumeGroup", lvmName, "the name of a volume group") }),
	Look: func(_ context.Context, r host.Subject) (agent.Result, error) {
		if activeVolumes(r.Attributes["VolumeGroup"]) == 0 {
			return host.IsDown("no logical volume of %s is active", r.Attributes["VolumeGroup"])
		}
		return host.IsUp()
	},
	Up: activateVolumeGroup,
	Down: func(ctx context.Context, r host.Subject) error {
		name := r.Attributes["VolumeGroup"]
		if activeVolumes(name) == 0 {
			return nil
		}
		return r.Do(ctx, "lvm", "vgchange", "--activate", "n", name)
	},
}

var lvmName = regexp.MustCompile(`^[\w+][\w+.-]*$`)

// activeVolumes counts the devices of a volume group. Their names are VG-LV, with each hyphen of both doubled.
func activeVolumes(group string) (n int) {
	names, _ := filepath.Glob("/sys/block/dm-*/dm/name")
	for _, file := range names {
		rest, ok := strings.CutPrefix(kernelValue(file), strings.ReplaceAll(group, "-", "--")+"-")
		if ok && !strings.HasPrefix(rest, "-") && strings.HasPrefix(kernelValue(filepath.Dir(file)+"/uuid"), "LVM-") {
			n++
		}
	}
	return n
}

// kernelValue is the content of a file of sysfs or configfs; empty if there is none.
func kernelValue(file string) string {
	b, _ := os.ReadFile(file)
	return strings.TrimSpace(string(b))
}

func activateVolumeGroup(ctx context.Context, r host.Subject) error {
	name := r.Attributes["VolumeGroup"]
	said, err := r.Tool(ctx, "lvm", "systemid")
	if err != nil {
		return err
	}
	_, own, _ := host.CutLast(said, "system ID:")
	own, _, _ = strings.Cut(own, "\n")
	if own = strings.TrimSpace(own); own != "" {
		said, err := r.Tool(ctx, "lvm", "vgs", "--foreign", "--noheadings", "--nameprefixes", "--options", "systemid",
			name)
		if err != nil {
			return err
		}
		_, owner, _ := host.CutLast(said, "LVM2_VG_SYSTEMID='")
		if owner, _, _ = strings.Cut(owner, "'"); owner != own {
			// The cluster has made sure that the owner has stopped.
			config := fmt.Sprintf("local/extra_system_ids=[%q]", owner)
			if err := r.Do(ctx, "lvm", "vgchange", "--yes", "--config", config, "--systemid", own, name); err != nil {
				return err
			}
		}
	}
	// Without monitoring: guard would end dmeventd with the group, and it serves other volume groups too.
	if err := r.Do(ctx, "lvm", "vgchange", "--activate", "y", "--monitor", "n", name); err != nil {
		// Some of it may be active, and must not pass for the whole.
		_ = r.Do(ctx, "lvm", "vgchange", "--activate", "n", name)
		return err
	}
	return nil
}
