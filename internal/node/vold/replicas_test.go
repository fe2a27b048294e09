//go:build linux

package vold

import (
	"fmt"
	"net"
	"os"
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

func newSiteHost(t *testing.T, name string, number int) siteHost {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: h.files("a", "b")})
	s, address := localService(nil, filepath.Join(h.dir, "run", SocketName)), siteAddress(t, number)
	return siteHost{
		withSnapshots(h), &v1.SiteIdentity{Name: name, Addresses: []string{address}, Listen: address},
		v1.NewSiteServiceClient(s.client, s.url), v1.NewReplicaServiceClient(s.client, s.url),
	}
}

// siteAddress has a free port, and the next one is free, too. No other test has its host.
func siteAddress(t *testing.T, number int) string {
	host := fmt.Sprintf("127.%d.%d.%d", 1+os.Getpid()>>8%250, os.Getpid()%256, number)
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
	east, west := newSiteHost(t, "east", 1), newSiteHost(t, "west", 2)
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
	east.until("the verification ends", func() bool { return east.replica().Members[0].Verification.State != "running" })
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
