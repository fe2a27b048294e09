package archtest

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// volumeRules are what disk groups, volumes and the devices made of them must never break. Comments name them as R 1.01, and so on; `grep -rn "3\.10"
// --include=*_test.go internal` finds the tests of one. Numbers stay when rules go.
var volumeRules = map[string]string{
	"1.01":  "a disk is known by what stands on it, never by its name or place",
	"1.03":  "a record that fails any check is no copy; it is never taken for an empty one",
	"1.04":  "what does not fit is refused before any copy is touched, and people are told before it comes to that",
	"1.07":  "where a group was changed apart, the higher number decides nothing",
	"1.10":  "a host has a random identity, made once; its name is none",
	"1.11":  "to clear a lock and to go on with too few disks are two decisions, and both are noted with who, when and why",
	"1.13":  "a group that is given back keeps how far long work has come",
	"1.15":  "of two devices with one identity none is picked",
	"1.16":  "where each side of a parted group knows something that the other lacks, a person decides",
	"2.04":  "volumes with columns and copies are mirrored below their stripes",
	"2.08":  "no layout whose parity a crash could leave wrong without a log",
	"2.12":  "copies share no disk, and no host or site where there are enough",
	"2.13":  "a new mirror that was never copied reads the same from all copies",
	"3.05":  "the first write after a rest is noted before it begins, or does not begin",
	"3.08":  "what was read while copies may differ is durable on all of them before it is returned",
	"3.10":  "no write is acknowledged before the loss of a copy that lacks it is durable",
	"3.12":  "overlapping writes end alike on all copies",
	"3.13":  "all copies get the same bytes, though the writer's memory changes meanwhile",
	"3.14":  "a region is clean only after a flush that began after its last write",
	"3.15":  "a copy changes its state in a transaction with cause, actor and time, and only in ways that are allowed",
	"4.02":  "one block is written whole or not at all, and no more than that is promised",
	"4.06":  "after a crash what was being written is to be compared before it is forgotten",
	"4.13":  "a write ends after its region, its copies and the loss of any are noted",
	"5.06":  "a change map that is in doubt says that everything has changed",
	"5.10":  "a full cache breaks snapshots, with a warning before and a report after, and never fails their source",
	"5.13":  "snapshots of several volumes have one instant; if one can't be taken, none is",
	"5.15":  "deleting, refreshing and restoring snapshots go on after a crash at any write",
	"5.16":  "an old block is durably saved before it is overwritten",
	"6.01":  "users see a larger volume only after its copies and its block device have the new size",
	"6.02":  "a relayout goes on from its last step after a crash, and can be reversed",
	"6.04":  "data that moves between disks never has fewer complete copies than before",
	"6.08":  "long work can be repeated from any point, also on another node",
	"6.09":  "of what goes from one group to another, all has moved after a crash, or nothing",
	"7.05":  "who may have missed events learns of the gap, or reads the state anew",
	"7.06":  "a discard leaves all copies reading the same",
	"8.08":  "a write that was repeated on another path never overwrites a later one",
	"9.01":  "no I/O fails or waits because the daemon that decides is dead",
	"9.06":  "a change is decided by one durable write, and I/O waits for it no longer than its limit",
	"9.08":  "what a crash interrupts is made, or not made, and can be repeated",
	"11.04": "when the network splits, only the side with quorum goes on with its copy",
	"11.06": "in a site-consistent group, the copies at a site leave service in one transaction",
	"13.05": "protocols are functions of their inputs",
	"14.10": "a device outlives its server: requests wait for the next one",
	"14.11": "writing out the machine's cache needs no memory from the machine",
	"14.14": "what is synced on a device has reached the disks",
}

// A comment names rules as "R 1.07 and R 1.16" or "R: 1.07, 1.16".
var (
	ruleNames   = regexp.MustCompile(`R:? \d+\.\d\d[^R\n]*`)
	ruleNumbers = regexp.MustCompile(`\d+\.\d\d`)
)

// TestVolumeRules: each has a test that names it.
func TestVolumeRules(t *testing.T) {
	proven := map[string]bool{}
	walk(t, func(name string, raw []byte) {
		if !strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "internal/dev/archtest/volumerules") {
			return
		}
		for _, names := range ruleNames.FindAllString(string(raw), -1) {
			for _, n := range ruleNumbers.FindAllString(names, -1) {
				proven[n] = true
			}
		}
	})
	var missing []string
	for n, rule := range volumeRules {
		if !proven[n] {
			missing = append(missing, n+": "+rule)
		}
	}
	slices.Sort(missing)
	for _, m := range missing {
		t.Errorf("no test names R %s", m)
	}
}
