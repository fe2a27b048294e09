package serviceguard

import (
	"path"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// What the master control script did, where a package may change it.

var (
	// steps are the product's scripts in the order in which a package starts here.
	steps = strings.Fields("external_pre.sh volume_group.sh filesystem.sh package_ip.sh external.sh service.sh")
	// otherSteps count only with keywords that are translated, or have findings of their own.
	otherSteps = strings.Fields("pr_cntl.sh resource.sh generic_resource.sh vmfs.sh")
)

// step judges a line of operation_sequence.
func (b *builder) step(l line) {
	dir, name := path.Split(l.value)
	switch i := slices.Index(steps, name); {
	case !strings.HasSuffix(dir, "/sg/") || i < 0 && !slices.Contains(otherSteps, name):
		b.report(l, lostStep)
	case i >= 0 && i < b.lastStep:
		b.report(line{at: l.at, written: l.written, value: name}, otherOrder)
	default:
		b.lastStep = max(b.lastStep, i)
	}
}

var (
	exclusiveActivation = regexp.MustCompile(`^(\S*/)?vgchange +-a *[ey]$`)
	sharedActivation    = regexp.MustCompile(` (-a|--activate)[ =]*[sr]`)
)

// activatesAlone says whether one node at a time had the volume groups, and reports what the script will not do.
func (b *builder) activatesAlone() bool {
	switch command := b.vgchange.value; {
	case sharedActivation.MatchString(command):
		b.report(b.vgchange, sharedVolumeGroup)
		return false
	case b.p.Type != v1.PackageType_PACKAGE_TYPE_UNSPECIFIED:
		b.report(b.volumeGroups[0], sharedVolumeGroup)
		return false
	case command != "" && !exclusiveActivation.MatchString(command):
		b.report(b.vgchange, lostActivation)
	}
	if !isOff(b.deactivations.value) {
		b.report(b.deactivations, lostActivation)
	}
	return true
}
