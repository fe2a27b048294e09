package recipe

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
)

// Tags of a service's volume.
const (
	TagService = "service"
	TagRecipe  = "service.recipe"
	// TagFill says how far the file system, or the copy onto a bare volume, has got.
	TagFill = "service.fill"
	// TagCopyOf has the identity of another site's disk group, while the volume has nothing but a copy of that one's
	// data and no group could write to it. Only such data may be overwritten by a new copy.
	TagCopyOf = "service.copy-of"
	// TagLogin is the name that the data were made with, in a service that was restored under another one. Its
	// database and its user are still called so.
	TagLogin = "service.login"
)

// Values of TagFill. Without the tag, nothing has been written.
const (
	FillBegun = "begun"
	FillDone  = "done"
)

// HasOtherData says whether a volume with these tags has more than a copy of a disk group's data.
func HasOtherData(tags map[string]string, diskGroup string) bool {
	return tags[TagFill] != "" && (tags[TagCopyOf] == "" || tags[TagCopyOf] != diskGroup)
}

// TagFrom has the fingerprint of what was copied onto a bare volume.
const TagFrom = "service.from"

// A recipe for a guest has checks with these names, whose values the plan completes.
const (
	// GuestCPU becomes the best level of x86-64 that all nodes have, if the check prints nothing.
	GuestCPU = "guest_cpu"
	// GuestState becomes the name of a volume for the UEFI variables and the TPM, if the check prints anything.
	GuestState = "guest_state"
	// StateRequired is what the check prints if the guest can't run without that volume.
	StateRequired = "required"
)

// NodeLevel is the best level of x86-64 that one node has, in its answer. Releases without state volumes give none.
const NodeLevel = "node_cpu_level"

// StateVolumeName is that of a guest's state volume.
const StateVolumeName = VolumeName + nvram.Suffix

// MadeWith stands before the name of a value that the data were made with, in a node's answer.
const MadeWith = "made."

// What a service's directory holds.
const (
	// DataDir appears when the data are complete.
	DataDir = "data"
	// NewDir has them until then.
	NewDir = "unfinished"
	// OwnDir has the secrets, and says whose directory it is.
	OwnDir = ".holdfast"
)

// Owns judges the volumes of the disk group that has a service's name. made: the service's volume is among them. An
// error says that the disk group is somebody else's; one without volumes is nobody's. An empty recipe means any.
func Owns(service, recipe string, volumes []*v1.SurveyedVolume) (made bool, err error) {
	for _, v := range volumes {
		if v.GetName() != VolumeName || v.GetTags()[TagService] != service {
			continue
		}
		if other := v.GetTags()[TagRecipe]; other != recipe && recipe != "" {
			return false, fmt.Errorf("disk group %s has the data of a service of the recipe %s", service, other)
		}
		return true, nil
	}
	if slices.ContainsFunc(volumes, func(v *v1.SurveyedVolume) bool { return !isOwnState(service, v) }) {
		return false, fmt.Errorf("disk group %s has volumes that no recipe has made", service)
	}
	return false, nil
}

// isOwnState: a run makes the state volume first, so it may be there alone.
func isOwnState(service string, v *v1.SurveyedVolume) bool {
	return v.GetName() == StateVolumeName && v.GetTags()[TagService] == service
}

func isOwnVolume(name string) bool { return name == VolumeName || name == StateVolumeName }

// OwnSnapshots names those of a service's volume, and of its guest's state.
func OwnSnapshots(volumes []*v1.SurveyedVolume) (names []string) {
	for _, v := range volumes {
		if isOwnVolume(v.GetSource()) {
			names = append(names, strings.TrimPrefix(v.GetName(), VolumeName+"."))
		}
	}
	slices.Sort(names)
	return names
}

// OwnsAlone returns an error unless the disk group has nothing but the service's volume, its guest's state, and their
// snapshots.
func OwnsAlone(service, recipe string, volumes []*v1.SurveyedVolume) error {
	for _, v := range volumes {
		if !isOwnVolume(v.GetName()) && !isOwnVolume(v.GetSource()) {
			return fmt.Errorf("disk group %s also has the volume %s: delete or move that first", service, v.GetName())
		}
	}
	_, err := Owns(service, recipe, volumes)
	return err
}
