//go:build linux

package vold

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

// siteHost has a group g, which is a site on the loopback interface.
type siteHost struct {
	snapshotHost
	identity *v1.SiteIdentity
	sites    v1.SiteServiceClient
	replicas v1.ReplicaServiceClient
}

func newSiteHost(t *testing.T, name, node string) siteHost {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: h.files("a", "b")})
	return asSite(h, name, siteAddress(t, node))
}

func asSite(h *host, name, address string) siteHost {
	s := localService(nil, filepath.Join(h.dir, "run", SocketName))
	return siteHost{
		withSnapshots(h), &v1.SiteIdentity{Name: name, Addresses: []string{address}, Listen: address},
		v1.NewSiteServiceClient(s.client, s.url), v1.NewReplicaServiceClient(s.client, s.url),
	}
}

// siteAddress has a free port, and the next one is free, too.
func siteAddress(t *testing.T, node string) string {
	host := addressOf(node)
	for {
		first, err := net.Listen("tcp", host+":0")
		if err != nil {
			t.Fatal(err)
		}
		next, err := net.Listen("tcp", fmt.Sprintf("%s:%d", host, first.Addr().(*net.TCPAddr).Port+1))
		if first.Close(); err == nil {
			next.Close()
			return first.Addr().String()
		}
	}
}

func (s siteHost) replica() *v1.ReplicaInfo {
	return do(s.host, s.replicas.Show, &v1.ShowReplicaRequest{Group: "g"}).Replica
}

// settles: this Primary's Secondary is synchronous, and has applied all.
func (s siteHost) settles() {
	s.t.Helper()
	s.until("the Secondary is up to date", func() bool {
		r := s.replica()
		m := r.Members[0]
		return r.State == "ok" && m.Synchronous && m.BehindBytes+m.Unapplied == 0 &&
			!slices.ContainsFunc(r.Volumes, func(v *v1.ReplicaVolume) bool { return v.Uncopied > 0 })
	})
}

func (s siteHost) die() {
	s.stopVold()
	_ = s.iod.Process.Kill()
	_ = s.iod.Wait()
}

// TestReplication between two machines, each with its vold and its iod.
func TestReplication(t *testing.T) {
	east, west := newSiteHost(t, "east", "n8"), newSiteHost(t, "west", "n9")
	taken, err := net.Listen("tcp", west.identity.Listen)
	if err != nil {
		t.Fatal(err)
	}
	invite := &v1.InviteSiteRequest{Group: "g", Site: west.identity}
	refuses(west.host, "can't listen", west.sites.Invite, invite)
	taken.Close()
	token := do(west.host, west.sites.Invite, invite).Token
	do(east.host, east.sites.Pair, &v1.PairSiteRequest{Group: "g", Site: east.identity, Token: token})

	east.source("v", 2)
	do(east.host, east.replicas.Create, &v1.CreateReplicaRequest{
		Group: "g", Volumes: []string{"v"}, LogSize: 8 << 20,
		Secondaries: []*v1.NewSecondary{{Settings: &v1.ReplicaSettings{Synchronous: new("override")}}},
	})
	do(east.host, east.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "g/v", Size: 12 << 20})
	east.expect("v", "write -P 2 7M 2M")
	east.settles()
	west.expect("v", "read -P 1 0 7M", "read -P 2 7M 2M", "read -P 0 9M 3M")
	if west.nbd("g/v", "write -P 9 0 1M") == nil {
		t.Error("UNSAFE: the Secondary takes writes")
	}

	do(west.host, west.replicas.Migrate, &v1.MigrateReplicaRequest{Group: "g"})
	west.settles()
	west.expect("v", "write -P 3 0 1M", "flush")
	west.die()
	if m := do(east.host, east.replicas.Takeover, &v1.TakeoverReplicaRequest{Group: "g"}); !m.Synchronous {
		t.Errorf("the takeover: %v", m)
	}
	east.expect("v", "read -P 3 0 1M", "write -P 4 1M 11M") // more than the log holds
	west.startIod()
	west.startVold()
	east.settles()
	west.expect("v", "read -P 3 0 1M", "read -P 4 1M 11M")

	do(east.host, east.replicas.Verify, &v1.VerifyReplicaRequest{Group: "g"})
	east.until("the verification ends", func() bool {
		return east.replica().Members[0].Verification.State != "running"
	})
	if v := east.replica().Members[0].Verification; v.State != "equal" || v.Done != 12<<20 {
		t.Errorf("the verification: %v", v)
	}
	west.leaves(2)
	do(east.host, east.replicas.Delete, &v1.DeleteReplicaRequest{Group: "g"})
	do(east.host, east.sites.Unpair, &v1.UnpairSiteRequest{Group: "g"})
	for _, s := range []siteHost{east, west} {
		s.leaves(1)
		s.expect("v", "read -P 4 1M 11M", "write -P 5 0 1M")
	}
}

// TestReplicationInASharedGroup: any node takes the commands, and the log goes on with the next master.
func TestReplicationInASharedGroup(t *testing.T) {
	m, all := nodes(t, "n1", "n2")
	address, west := siteAddress(t, "n8"), newSiteHost(t, "west", "n9")
	n1, n2 := asSite(all["n1"], "east", address), asSite(all["n2"], "east", address)
	disk := filepath.Join(n2.dir, "disk")
	do(n2.host, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{disk}})
	do(n1.host, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Shared: true, Disks: []string{"n2:" + disk}})
	n1.source("v", 1)
	token := do(n2.host, n2.sites.Invite, &v1.InviteSiteRequest{Group: "g", Site: n2.identity}).Token
	do(west.host, west.sites.Pair, &v1.PairSiteRequest{Group: "g", Site: west.identity, Token: token})
	do(n2.host, n2.replicas.Create, &v1.CreateReplicaRequest{
		Group: "g", Volumes: []string{"v"}, LogSize: 8 << 20,
		Secondaries: []*v1.NewSecondary{{Settings: &v1.ReplicaSettings{Synchronous: new("override")}}},
	})
	if list := do(n2.host, n2.replicas.List, &v1.ListReplicasRequest{}).Replicas; len(list) != 1 {
		t.Errorf("a node that is not the master lists %v", list)
	}
	n1.expect("v", "write -P 2 0 1M")
	do(n1.host, n1.groups.SetMaster, &v1.SetMasterRequest{Group: "g", Node: "n2"})
	n2.expect("v", "read -P 2 0 1M", "write -P 3 1M 1M")
	do(n2.host, n2.groups.SetMaster, &v1.SetMasterRequest{Group: "g", Node: "n1"})
	n1.expect("v", "write -P 4 2M 1M", "flush")

	n1.die()
	m.members("n2")
	do(n2.host, n2.groups.Import, &v1.ImportDiskGroupRequest{Group: "g"})
	n2.settles()
	do(west.host, west.replicas.Migrate, &v1.MigrateReplicaRequest{Group: "g"})
	west.expect("v", "read -P 2 0 1M", "read -P 3 1M 1M", "read -P 4 2M 1M", "read -P 1 3M 5M")
	n1.startIod()
	n1.startVold()
}
