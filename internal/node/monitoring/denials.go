package monitoring

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/linux/denials"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
	"github.com/holdfast-ha/holdfast/internal/linux/selinux"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

const (
	// denialAge is how far back doctor looks, so that a failure of the night is there in the morning.
	denialAge = 24 * time.Hour
	// mostDenials are shown, the latest first.
	mostDenials = 5
)

// securityModule names the one that runs; empty: none does.
func securityModule() string {
	if mode := selinux.Mode(); mode != "" {
		return "SELinux is " + mode
	}
	if on, _ := os.ReadFile("/sys/module/apparmor/parameters/enabled"); strings.HasPrefix(string(on), "Y") {
		return "AppArmor is on"
	}
	return ""
}

func (s *survey) checkSecurityModule(e *examination) {
	module := securityModule()
	if module == "" {
		return
	}
	e.check("denials", module+", and has refused nothing of Holdfast's for a day", func(e *examination) {
		all, err := denials.Since(time.Now().Add(-denialAge))
		if err != nil {
			e.found(Warning, "run holdfast doctor as root", "%s, and its denials can't be read: %v", module, err)
			return
		}
		reportDenials(e, all, findOwnFiles(), s.faultedHere())
	})
}

func (s *survey) faultedHere() bool {
	for _, g := range s.status.GetGroups() {
		for _, on := range g.GetNodes() {
			if on.GetFaulted() && on.GetNode() == s.status.GetSource().GetNode() {
				return true
			}
		}
	}
	return false
}

// ownFiles are the file systems on volumes, and the cluster file systems.
type ownFiles struct {
	// devices has the kernel's names, such as loop0.
	devices []string
	points  []string
}

func findOwnFiles() (own ownFiles) {
	// A start that has failed may have left nothing mounted.
	links, _ := filepath.Glob(clusterfs.DeviceDir + "*/*")
	numbers := map[uint64]bool{}
	for _, link := range links {
		if device, err := filepath.EvalSymlinks(link); err == nil {
			own.devices = append(own.devices, filepath.Base(device))
			numbers[blockdev.Number(device)] = true
		}
	}
	all, _ := mounts.Read(mounts.Own) // the other signs remain
	for _, m := range all {
		isClusterFS := clusterfs.IsMountType(m.FSType)
		if isClusterFS {
			own.devices = append(own.devices, "fuse")
		}
		if isClusterFS || numbers[m.Device()] {
			own.points = append(own.points, m.Point)
		}
	}
	return own
}

func (own ownFiles) concern(d denials.Denial) bool {
	below := func(point string) bool { return strings.HasPrefix(d.Object+"/", point+"/") }
	return strings.Contains(d.Program+" "+d.Object, "holdfast") || slices.Contains(own.devices, d.Device) ||
		slices.ContainsFunc(own.points, below)
}

// isHarmless: the programs of a recipe's script inherit a lock that they do not use, and SELinux takes it from them.
func isHarmless(d denials.Denial) bool {
	isLock, _ := filepath.Match("/run/holdfast/service-*.lock", d.Object)
	return isLock
}

// reportDenials that concern Holdfast. A log does not say who has started a program, so while a group is faulted on
// this node, any denial may be the cause.
func reportDenials(e *examination, all []denials.Denial, own ownFiles, faulted bool) {
	type kind struct{ program, domain, label string }
	var shown []denials.Denial
	counts := map[kind]int{}
	for _, d := range slices.Backward(all) {
		if isHarmless(d) || !faulted && !own.concern(d) {
			continue
		}
		k := kind{d.Program, d.Domain, d.Label}
		if counts[k]++; counts[k] == 1 {
			shown = append(shown, d)
		}
	}
	for _, d := range shown[:min(len(shown), mostDenials)] {
		message := describeDenial(d)
		if more := counts[kind{d.Program, d.Domain, d.Label}] - 1; more > 0 {
			message += fmt.Sprintf(", and %d like it before", more)
		}
		if !own.concern(d) {
			message += "; that may be why a group is faulted here"
		}
		e.found(Warning, afterDenial(d), "%s", message)
	}
}

func describeDenial(d denials.Denial) string {
	verb := "refused"
	if d.Permissive {
		verb = "would have refused"
	}
	object := fmt.Sprintf("%.200q", d.Object)
	if d.Label != "" {
		object += fmt.Sprintf(" (%s)", strings.Trim(fmt.Sprintf("%q", d.Label), `"`))
	}
	return fmt.Sprintf("%s %s %.60q on %s to %.40q in %.80q at %s", d.Module, verb, d.Access, object,
		cmp.Or(d.Program, "a program"), d.Domain, d.Time.Format(time.DateTime))
}

func afterDenial(d denials.Denial) string {
	switch {
	case d.Module == denials.AppArmor:
		return "allow it in the profile's file in /etc/apparmor.d/local, on each node"
	case d.Label == "fusefs_t":
		return "give the cluster file system a label: holdfast fs mount --options context=LABEL"
	case d.Label == "unlabeled_t":
		return "label the file system: run restorecon -R on its mount point"
	case d.Access == "name_bind":
		return "give the port to the service with semanage port --add, on each node"
	}
	return "ausearch -m avc -ts yesterday | audit2why"
}
