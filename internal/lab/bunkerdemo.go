package lab

import (
	"context"
	"fmt"
	"path/filepath"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// vaultSite is the lab's bunker.
const vaultSite = "vault"

// addBunker for the active site, and make the other one's link asynchronous.
func (l *siteLab) addBunker(ctx context.Context) error {
	vault := siteCluster{&databaseLab{stage: stage{w: l.w, lab: l.lab.Clusters()[2]}}}
	disk, file := vault.disk(vault.node()), filepath.Join(l.lab.Dir(), "vault-token")
	machine, err := l.lab.rec.Plan.node(vault.node())
	if err != nil {
		return err
	}
	address := machine.Ports[0].Address.Addr().String()
	return steps(ctx,
		vault.run("disk", "init", "--create", fmt.Sprintf("%dM", siteVolume), disk),
		vault.run("dg", "create", "data", disk),
		l.active.saveToken(file, "replica", "pair", "data"),
		vault.run("replica", "pair", "data", "--name", vaultSite, "--address", address, "--token-file", file),
		l.active.quietly("replica", "set", databaseVolume, "--synchronous", "off"),
		l.active.run("replica", "add", databaseVolume, "--to", vaultSite, "--bunker", "--link-timeout", "3s", "--wait"),
		l.standsBy, l.active.run("site", "ready"),
	)
}

// loseSiteWithBunker when the other site lacks commits that only the bunker has.
func (l *siteLab) loseSiteWithBunker(ctx context.Context) error {
	const behind = 256 << 10
	far := l.standby
	return steps(ctx,
		l.active.quietly("replica", "pause", databaseVolume, "--site", far.name()),
		l.active.until("a lag", func(m *v1.ReplicaMember) bool { return m.BehindBytes > behind }),
		l.loseActiveSite, far.run("replica", "status"),
	)
}

// removeBunker, and bring the lost site back as a synchronous one.
func (l *siteLab) removeBunker(ctx context.Context) error {
	return steps(ctx,
		l.active.run("replica", "remove", databaseVolume, "--site", vaultSite),
		l.active.quietly("replica", "set", databaseVolume, "--synchronous", "override"),
		l.powerOn, l.standby.dropBranches, l.standsBy,
	)
}
