//go:build linux

package vold

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
)

// pairedSites are east, and the others that it is paired with.
func pairedSites(t *testing.T, others ...string) (east siteHost, paired []siteHost) {
	east = newSiteHost(t, "east", "n8")
	east.raise()
	for _, name := range others {
		s := newSiteHost(t, name, "n9")
		token := do(s.host, s.sites.Invite, &v1.InviteSiteRequest{Group: "g", Site: s.identity}).Token
		do(east.host, east.sites.Pair, &v1.PairSiteRequest{Group: "g", Site: east.identity, Token: token})
		paired = append(paired, s)
	}
	return east, paired
}

func (s siteHost) raise() { do(s.host, s.groups.Set, &v1.SetDiskGroupRequest{Name: "g", Level: 4}) }

func synchronous(site string) *v1.NewSecondary {
	return &v1.NewSecondary{Site: site, Settings: &v1.ReplicaSettings{Synchronous: new("override")}}
}

// TestEncryptedReplica: the Secondary wraps the key for itself, and takes over through a bunker that never had it.
func TestEncryptedReplica(t *testing.T) {
	east, others := pairedSites(t, "west", "vault")
	west, vault := others[0], others[1]
	eastKeys, westKeys, vaultKeys := withKeys(east.host), withKeys(west.host), withKeys(vault.host)
	recovery := eastKeys.create(encrypted("v", 2))
	create := &v1.CreateReplicaRequest{
		Group: "g", Volumes: []string{"v"}, LogSize: 16 << 20, Secondaries: []*v1.NewSecondary{synchronous("west")},
	}
	refuses(east.host, "site west: an encrypted volume needs level 4", east.replicas.Create, create)
	west.raise()
	do(east.host, east.replicas.Create, create)
	east.settles()
	bunker := &v1.AddSecondaryRequest{Group: "g", Secondary: &v1.NewSecondary{Site: "vault", Bunker: true}}
	refuses(east.host, "site vault: an encrypted volume needs level 4", east.replicas.AddSecondary, bunker)
	vault.raise()
	do(east.host, east.replicas.AddSecondary, bunker)

	eastKeys.command("server", printsKey)
	eastKeys.create(encrypted("w", 1, "server"))
	add := &v1.AddReplicaVolumesRequest{Group: "g", Volumes: []string{"w"}, Force: true}
	east.settles()
	refuses(east.host, "site west: the Primary's ways to unlock a volume must work here", east.replicas.AddVolumes, add)
	westKeys.command("server", printsOther) // each site has its own secrets
	west.stopVold()
	refuses(east.host, "all sites must answer", east.replicas.AddVolumes, add)
	west.startVold()
	west.until("west listens", func() bool { return west.replica().Role == "secondary" })
	west.answersAt(west.identity.Listen)
	do(east.host, east.replicas.AddVolumes, add)
	east.settles()
	east.until("the bunker is synchronous", func() bool { return east.replica().Bunkers[0].Synchronous })

	westKeys.command("server", serverAway)
	westKeys.boot()
	west.answersAt(west.identity.Listen)
	east.settles()
	migrate := &v1.MigrateReplicaRequest{Group: "g", Site: "west"}
	refuses(east.host, "site west: volume g/w is locked", east.replicas.Migrate, migrate)
	westKeys.command("server", printsOther)

	do(east.host, east.replicas.Pause, &v1.PauseReplicaRequest{Group: "g", Site: "west"})
	east.expect("v", writeMarker("4M 2M"), "flush")
	east.die()
	westKeys.boot()
	west.until("west has taken over", func() bool { return west.takesOver() })
	west.expect("v", readMarker("0 6M"), "read -P 0 6M 2M", writeMarker("7M 1M"))
	west.expect("w", readMarker("0 4M"))
	do(west.host, westKeys.keys.Unlock, &v1.UnlockVolumeRequest{Volume: "g/v", RecoveryKey: recovery})

	own, err := os.ReadFile(filepath.Join(east.dir, "state", keywrap.ClusterKeysFile))
	eastKeys.must(err)
	westKeys.hasNone(string(own))
	eastKeys.hasNone()
	vaultKeys.hasNone()
	if _, err := os.Stat(filepath.Join(vault.dir, "state", keywrap.ClusterKeysFile)); err == nil ||
		len(vaultKeys.inKeyring()) > 0 {
		t.Error("the bunker has a key")
	}
	east.startIod()
	east.startVold()
}

// TestReplicaRefusesOtherKeys: equal data under another key, or under none, are other bytes.
func TestReplicaRefusesOtherKeys(t *testing.T) {
	east, others := pairedSites(t, "west")
	west := others[0]
	west.raise()
	eastKeys, westKeys := withKeys(east.host), withKeys(west.host)
	eastKeys.create(encrypted("both", 1))
	westKeys.create(encrypted("both", 1))
	eastKeys.create(encrypted("ours", 1))
	west.source("ours", 1)
	east.source("theirs", 1)
	westKeys.create(encrypted("theirs", 1))
	replicate := func(name string, s *v1.NewSecondary) *v1.CreateReplicaRequest {
		return &v1.CreateReplicaRequest{
			Group: "g", Volumes: []string{name}, LogSize: 8 << 20, Secondaries: []*v1.NewSecondary{s},
		}
	}
	for name, want := range map[string]string{
		"both": "has another key there", "ours": "is encrypted at the Primary, and not there",
		"theirs": "is encrypted there, and not at the Primary",
	} {
		refuses(east.host, want, east.replicas.Create, replicate(name, &v1.NewSecondary{Equal: true}))
		refuses(east.host, want, east.replicas.Create, replicate(name, &v1.NewSecondary{Existing: true}))
	}

	// A former copy has the key, and may be taken as equal.
	eastKeys.create(encrypted("v", 1))
	do(east.host, east.replicas.Create, replicate("v", synchronous("west")))
	east.settles()
	do(east.host, east.replicas.Delete, &v1.DeleteReplicaRequest{Group: "g"})
	west.until("west has left", func() bool {
		return !slices.ContainsFunc(do(west.host, west.volumes.List, &v1.ListVolumesRequest{}).Volumes,
			func(v *v1.VolumeInfo) bool { return v.Role != "" })
	})
	equal := synchronous("west")
	equal.Equal = true
	do(east.host, east.replicas.Create, replicate("v", equal))
	east.expect("v", writeMarker("4M 1M"))
	east.settles()
	west.expect("v", readMarker("0 5M"))
}

func (s siteHost) answersAt(address string) {
	s.until(address+" answers", func() bool {
		c, err := net.Dial("tcp", address)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
}

// takesOver is refused until the site has reached its bunker.
func (s siteHost) takesOver() bool {
	_, err := s.replicas.Takeover(s.t.Context(), connect.NewRequest(&v1.TakeoverReplicaRequest{Group: "g"}))
	return err == nil
}
