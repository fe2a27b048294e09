package guestcmd

import (
	"context"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
)

// sets says whether --set names an attribute.
func (g *newGuest) sets(attribute string) bool {
	return slices.ContainsFunc(g.settings, func(s string) bool { return strings.HasPrefix(s, attribute+"=") })
}

// planState names a state volume, if the guest has anything to keep there.
func (g *newGuest) planState() {
	hasVariables := slices.Contains(g.settings, "Firmware="+qemu.UEFI) && !g.sets("FirmwareVariables")
	if !g.sets("StateVolume") && (hasVariables || slices.Contains(g.settings, "TPM=true")) {
		g.stateVolume = g.report.Disks[0].Volume + nvram.Suffix
	}
}

// levelProbe is a recipe whose dry run asks some nodes for the best processor that they all have. Only the cluster can
// ask other nodes, and only recipes do so.
const levelProbe = `kind: Recipe
name: cpu-level
checks: [{name: guest_cpu, title: the processor model is known, script: "true"}]
groups:
- name: ${name}
  resources:
  - {name: "${name}", type: VirtualMachine, attributes: {Memory: 32M, Kernel: /none, CPUModel: "${guest_cpu}"}}
`

// planProcessor chooses x86-64-v3 if all nodes of the guest are known to have it.
func (g *newGuest) planProcessor(ctx context.Context, nodes []string) {
	if g.sets("CPUModel") {
		return
	}
	q := &v1.CreateServiceRequest{
		Recipe: "cpu-level", Name: "cpu-level-probe", RecipeText: []byte(levelProbe), Nodes: nodes, DryRun: true,
	}
	m, _ := kit.CallUnlimited(ctx, g.c, g.c.Recipes.Create, q) // then it is not known
	if strings.Contains(m.GetRun().GetDocuments(), qemu.LevelV3) {
		g.processor = qemu.LevelV3
		return
	}
	g.report.Warnings = append(g.report.Warnings, "not all its nodes are known to have "+qemu.LevelV3+
		", so the guest gets "+qemu.LevelV2+", on which RHEL 10 does not boot; CPUModel changes that")
}
