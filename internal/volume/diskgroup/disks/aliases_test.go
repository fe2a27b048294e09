package disks

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestAliases(t *testing.T) {
	root := t.TempDir()
	for name, content := range map[string]string{
		"sda/device/wwid":     "naa.6001405abc",
		"sdb/device/wwid":     "eui.00112233",
		"sdc/device/wwid":     "t10.IET     00010001",
		"sdd/device/wwid":     "naa.5000c500",
		"sdd/dev":             "8:48",
		"udev/b8:48":          "S:disk/by-id/x\nE:ID_SERIAL=ST4000_Z1Z2\nE:ID_MODEL=ST4000",
		"nvme0n1/wwid":        "eui.0025385b",
		"nvme0n1/device/wwid": "naa.1",

		"dm-0/dm/uuid":                            "mpath-36001405abc",
		"dm-0/slaves/sda/device/wwid":             "naa.6001405abc",
		"dm-1/dm/uuid":                            "part2-mpath-36001405abc",
		"dm-1/slaves/dm-0/dm/uuid":                "mpath-36001405abc",
		"dm-1/slaves/dm-0/slaves/sda/device/wwid": "naa.6001405abc",
		"dm-2/dm/uuid":                            "LVM-snapshot",
		"dm-2/slaves/sda/device/wwid":             "naa.6001405abc",
	} {
		path := filepath.Join(root, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content+"\n"), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		device, partition, stamped string
		same                       bool
	}{
		{"sda", "", "uuid=mpath-36001405abc", true},
		{"sda", "", "uuid=mpath-36001405abd", false},
		{"sda", "2", "uuid=part2-mpath-36001405abc", true},
		{"sda", "1", "uuid=part2-mpath-36001405abc", false},
		{"sda", "1", "uuid=mpath-36001405abc", false},
		{"sdb", "", "uuid=mpath-200112233", true},
		{"sdc", "", "uuid=mpath-1IET_00010001", true},
		{"sdd", "", "uuid=mpath-ST4000_Z1Z2", true},
		{"sdd", "", "uuid=mpath-ST4000", false},
		{"nvme0n1", "", "uuid=mpath-eui.0025385b", true},
		{"dm-0", "", "wwid=naa.6001405abc", true},
		{"dm-0", "", "wwid=naa.6001405abd", false},
		{"dm-1", "", "wwid=naa.6001405abc partition=2", true},
		{"dm-1", "", "wwid=naa.6001405abc", false},
		{"dm-2", "", "wwid=naa.6001405abc", false},
	} {
		all := aliases(filepath.Join(root, c.device), c.partition, filepath.Join(root, "udev"))
		if slices.Contains(all, c.stamped) != c.same {
			t.Errorf("%+v: its aliases are %q", c, all)
		}
	}
}
