package qemu

import (
	"strings"
	"testing"
)

// M1: guests run with these.
func TestLevelsStay(t *testing.T) {
	const v2 = "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt"
	for model, want := range map[string]string{
		DefaultModel: v2, "x86-64-v2": v2, "EPYC,+pcid": "EPYC,+pcid",
		"x86-64-v3,+pcid": v2 + ",+avx,+avx2,+bmi1,+bmi2,+f16c,+fma,+abm,+movbe,+xsave,+xsaveopt,+aes,+pclmulqdq,+pcid",
	} {
		if got := (Config{CPUModel: model}).Processor(); got != want {
			t.Errorf("%s is %s", model, got)
		}
	}
}

func TestNodesWithoutV3(t *testing.T) {
	haswell := "model\t: 60\nflags\t\t: sse " + strings.Join(beyondV2, " ") + "\n"
	if err := processorHasV3(haswell); err != nil {
		t.Error(err)
	}
	if processorHasV3(strings.Replace(haswell, " avx2", "", 1)) == nil {
		t.Error("it needs no AVX2")
	}
	for version, has := range map[string]bool{"6.2.0": false, "7.1.9": false, "7.2.0": true, "10.0": true, "": false} {
		if err := emulatorHasV3("QEMU emulator version " + version); (err == nil) != has {
			t.Errorf("%s: %v", version, err)
		}
	}
}
