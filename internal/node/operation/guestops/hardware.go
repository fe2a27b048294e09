package guestops

import (
	"context"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// Sets says whether --set names an attribute.
func (g *Draft) Sets(attribute string) bool {
	return slices.ContainsFunc(g.Settings, func(s string) bool { return strings.HasPrefix(s, attribute+"=") })
}

// planState names a state volume, if the guest has anything to keep there.
func (g *Draft) planState() {
	hasVariables := slices.Contains(g.Settings, "Firmware="+qemu.UEFI) && !g.Sets("FirmwareVariables")
	if !g.Sets("StateVolume") && (hasVariables || slices.Contains(g.Settings, "TPM=true")) {
		g.StateVolume = g.Report.Disks[0].Volume + nvram.Suffix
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
func (g *Draft) planProcessor(ctx context.Context, nodes []string) {
	if g.Sets("CPUModel") {
		return
	}
	q := &v1.CreateServiceRequest{
		Recipe: "cpu-level", Name: "cpu-level-probe", RecipeText: []byte(levelProbe), Nodes: nodes, DryRun: true,
	}
	m, _ := operation.Ask[v1.ServiceRunResponse](ctx, g.Cluster, q) // then it is not known
	if strings.Contains(m.GetRun().GetDocuments(), qemu.LevelV3) {
		g.processor = qemu.LevelV3
		return
	}
	g.Report.Warnings = append(g.Report.Warnings, "not all its nodes are known to have "+qemu.LevelV3+
		", so the guest gets "+qemu.LevelV2+", on which RHEL 10 does not boot; CPUModel changes that")
}
