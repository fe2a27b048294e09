package serviceguard

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// What a control script has beyond the variables that become a package is a finding, unless it is listed here (I2).

var variableTopics = foreign.ByName(map[string]foreign.Topic{
	"XFS HA_NFS_SCRIPT_EXTENSION NFS_SERVICE_NAME NFS_SERVICE_CMD": nfsToolkit,
	"HA_APP_SERVER":          toolkit,
	"DATA_REP":               toolkit,
	"DEFERRED_RESOURCE_NAME": ems,

	"KILL_PROCESSES_ACCESSING_RAW_DEVICES": packageTopics["kill_processes_accessing_raw_devices"],

	// They say how the template does what Holdfast does in its own way.
	"PATH CVM_ACTIVATION_CMD VXVOL VXVM_DG_RETRY ENABLE_THREADED_VGCHANGE " +
		"CONCURRENT_VGCHANGE_OPERATIONS CONCURRENT_DISKGROUP_OPERATIONS CONCURRENT_FSCK_OPERATIONS " +
		"CONCURRENT_MOUNT_AND_UMOUNT_OPERATIONS RAIDTAB RAIDSTART RAIDSTOP MIN_VERSION CUR_VERSION exit_value": silent,
})

var (
	// templateCommand matches the command with which each control script begins.
	templateCommand = regexp.MustCompile(`^\. +\S*cmcluster\.conf\}?$`)
	// templateMainline matches the comments at which the product's own code begins.
	templateMainline = regexp.MustCompile(`^#.*(MAINLINE|START OF RUN FUNCTIONS)`)
)

// reportUnread comes after all rows have been taken.
func (b *builder) reportUnread(c *control) {
	isCustomers := func(l line) bool { return c.template == 0 || l.at.Line < c.template }
	for _, name := range foreign.Keys(c.arrays) {
		mention := regexp.MustCompile(`\$\{?` + name + `\b`)
		t, known := variableTopics[name]
		if !known && (c.expanded[name] || slices.ContainsFunc(c.functions, mention.MatchString)) {
			continue
		}
		if !known {
			t = unknownVariable
		}
		for _, i := range slices.Sorted(maps.Keys(c.arrays[name])) {
			l := c.arrays[name][i]
			if t.Severity > 0 && !c.taken[l.at.Line][name] && !isOff(l.value) && (known || isCustomers(l)) {
				b.report(l, t)
			}
		}
	}
	for _, l := range c.commands {
		if isCustomers(l) {
			b.report(l, lostCommand)
		}
	}
	// The template runs these scripts of the toolkits if they lie beside it.
	for _, name := range []string{"hanfs.sh", "toolkit.sh"} {
		if _, err := b.File(filepath.Join(filepath.Dir(c.file), name)); err == nil && c.template > 0 {
			b.report(line{written: name}, toolkit)
		}
	}
}

func isOff(value string) bool {
	return slices.Contains([]string{"", "no", "0", "off", "none"}, strings.ToLower(value))
}
