package disks

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A LUN has one fingerprint as a path, and another one as a map of multipathd. That may claim it at any boot, and on
// some nodes only. A header keeps the form that it has, since hosts with an earlier release compare the texts.

// udevData is the directory of udev's database.
const udevData = "/run/udev/data"

// fingerprintAs returns a device's fingerprint. If the stamped one is another form of it, it returns that.
func fingerprintAs(path, stamped string) string {
	if slices.Contains(fingerprints(path), stamped) {
		return stamped
	}
	return fingerprint(path)
}

// mapUUID matches the UUID of a map, and of a partition that kpartx has made on one.
var mapUUID = regexp.MustCompile(`^(?:part(\d+)-)?mpath-`)

// aliases are the fingerprints that a disk, or a partition of it, has with multipathd and without. dir is the disk's
// directory in sysfs.
func aliases(dir, partition, udevData string) (all []string) {
	if match := mapUUID.FindStringSubmatch(attribute(dir, "dm/uuid")); match != nil {
		if match[1] != "" {
			partition = match[1]
		}
		below, _ := filepath.Glob(dir + "/slaves/*")
		for _, path := range below {
			all = append(all, aliases(path, partition, udevData)...)
		}
		return all
	}
	if own := serialOf(dir); own != "" {
		all = append(all, own+partitionSuffix(partition))
	}
	prefix := "uuid=mpath-"
	if partition != "" {
		prefix = fmt.Sprintf("uuid=part%s-mpath-", partition)
	}
	for _, id := range multipathIDs(dir, udevData) {
		all = append(all, prefix+id)
	}
	return all
}

// multipathIDs are the WWIDs that multipathd may know a path by. It asks udev, and falls back to the kernel's.
func multipathIDs(dir, udevData string) (ids []string) {
	record, _ := os.ReadFile(filepath.Join(udevData, "b"+attribute(dir, "dev"))) // none without udev
	for line := range strings.Lines(string(record)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if key == "E:ID_SERIAL" || key == "E:ID_WWN" || key == "E:ID_UID" { // of SCSI, NVMe and DASD
			ids = append(ids, value)
		}
	}
	if wwid := attribute(dir, "wwid"); wwid != "" { // NVMe
		return append(ids, wwid)
	}
	// For SCSI, the kernel writes the designator's type as a word, and scsi_id as its number.
	switch kind, id, _ := strings.Cut(attribute(dir, "device/wwid"), "."); kind {
	case "t10":
		ids = append(ids, "1"+strings.ReplaceAll(id, " ", "_"))
	case "eui":
		ids = append(ids, "2"+strings.ToLower(id))
	case "naa":
		ids = append(ids, "3"+strings.ToLower(id))
	}
	return ids
}
