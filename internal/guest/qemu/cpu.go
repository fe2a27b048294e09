package qemu

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Models of processors that stand for a level of the x86-64 psABI. QEMU has only models of one vendor for these.
const (
	LevelV2 = "x86-64-v2"
	LevelV3 = "x86-64-v3"
)

// DefaultModel is LevelV2 as QEMU takes it.
const DefaultModel = "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt"

// beyondV2 are the features that LevelV3 adds, by the names of both QEMU and Linux. Guests run with this list, so it
// must never change.
var beyondV2 = []string{
	"avx", "avx2", "bmi1", "bmi2", "f16c", "fma", "abm", "movbe", "xsave",
	// These are not part of the level. Emulated, Linux hangs at its start with xsave alone.
	"xsaveopt",
	// Disk encryption is slow without these.
	"aes", "pclmulqdq",
}

// Processor is the argument of -cpu.
func (c Config) Processor() string {
	name, _, _ := strings.Cut(c.CPUModel, ",")
	changes := c.CPUModel[len(name):]
	switch name {
	case LevelV2:
		return DefaultModel + changes
	case LevelV3:
		return DefaultModel + ",+" + strings.Join(beyondV2, ",+") + changes
	}
	return c.CPUModel
}

// CheckV3 says whether this node can give a guest LevelV3. QEMU would only warn, and leave out what it lacks.
func CheckV3(ctx context.Context, emulator string, kvm bool) error {
	if kvm {
		info, err := os.ReadFile("/proc/cpuinfo")
		if err != nil {
			return err
		}
		return processorHasV3(string(info))
	}
	version, err := exec.CommandContext(ctx, emulator, "--version").Output()
	if err != nil {
		return err
	}
	return emulatorHasV3(string(version))
}

var (
	flagsLine   = regexp.MustCompile(`(?m)^flags\s*:.*`)
	versionLine = regexp.MustCompile(`version (\d+)\.(\d+)`)
)

func processorHasV3(cpuinfo string) error {
	flags := strings.Fields(flagsLine.FindString(cpuinfo))
	for _, feature := range beyondV2 {
		if !slices.Contains(flags, feature) {
			return fmt.Errorf("this node's processor lacks %s, which %s has: use %s, or other nodes", feature, LevelV3,
				LevelV2)
		}
	}
	return nil
}

func emulatorHasV3(version string) error {
	if m := versionLine.FindStringSubmatch(version); m != nil {
		major, _ := strconv.Atoi(m[1])
		minor, _ := strconv.Atoi(m[2])
		if major > 7 || major == 7 && minor >= 2 {
			return nil
		}
	}
	return fmt.Errorf("without KVM, %s needs QEMU 7.2 or later: upgrade it, or use %s", LevelV3, LevelV2)
}

// BestLevel is the highest level that this node can give a guest.
func BestLevel(ctx context.Context) string {
	if emulator, err := FindEmulator(); err == nil && CheckV3(ctx, emulator, HasKVM()) == nil {
		return LevelV3
	}
	return LevelV2
}
