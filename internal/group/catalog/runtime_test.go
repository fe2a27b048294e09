package catalog

import (
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func sleepers() *v1.Group {
	sleeper := map[string]string{"PathName": "/bin/sleep", "Arguments": "1000"}
	return &v1.Group{Name: "web", Resources: []*v1.Resource{
		{Name: "app", Type: "Process", Attributes: sleeper},
		{Name: "web", Type: "Process", Attributes: sleeper, Requires: []string{"app"},
			Limits: &v1.Limits{RestartLimit: proto.Uint32(0)}},
	}}
}

// Runtime and host together: a process that is killed is restarted in place because its death is told (its monitor is
// seconds away); a second host and runtime adopt it; a fault without restarts left; offline leaves nothing.
func TestRuntimeAndHost(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		e := agenttest.NewEngine(t, r.Host, sleepers())
		e.Order(1, v1.Want_WANT_ONLINE)
		e.Until("online", e.All(agenttest.Online))
		pid := r.Members()[0].Pid
		if err := unix.Kill(pid, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		e.Until("restarted", func() bool { return e.Status["app"].GetRestarts() == 1 && e.All(agenttest.Online)() })
		if m := r.Members(); len(m) != 1 || m[0].Pid == pid {
			t.Fatalf("%v", m)
		}

		known := e.Status
		r.Reopen()
		e = agenttest.NewEngine(t, r.Host, sleepers())
		e.Desired.Groups[0].Known = known
		pid = r.Members()[0].Pid
		e.Order(1, v1.Want_WANT_ONLINE)
		e.Until("adopted", e.All(agenttest.Online))
		if m := r.Members(); len(m) != 1 || m[0].Pid != pid {
			t.Fatalf("it was started anew: %v", m)
		}

		other := host.Place{Host: r.Host, Group: "web", Resource: "web"}
		m, err := other.Members()
		if err != nil {
			t.Fatal(err)
		}
		if err := unix.Kill(m[0].Pid, unix.SIGTERM); err != nil {
			t.Fatal(err)
		}
		e.Until("faulted", func() bool {
			return e.Status["web"].GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED &&
				e.Status["app"].GetState() == agenttest.Online
		})
		e.Order(2, v1.Want_WANT_OFFLINE)
		e.Until("offline", func() bool { return e.Intent == 2 && e.Status["app"].GetState() == agenttest.Offline })
		if m := r.Members(); len(m) != 0 {
			t.Fatalf("%v are left", m)
		}
	})
}

// BenchmarkRestart measures from the kill of a process until its successor is known to be online.
func BenchmarkRestart(b *testing.B) {
	own, err := host.OwnCgroup()
	if err != nil {
		b.Fatal(err)
	}
	h, err := host.New(host.Options{Families: Families, Node: "bench", RunDir: b.TempDir(), CgroupRoot: own})
	if err != nil {
		b.Fatal(err)
	}
	defer func() {
		h.Release("web")
		if err := unix.Rmdir(h.Cgroup); err != nil {
			b.Error(err)
		}
		h.Close()
	}()
	g := &v1.Group{Name: "web", Resources: []*v1.Resource{{
		Name: "app", Type: "Process", Attributes: map[string]string{"PathName": "/bin/sleep", "Arguments": "1000"},
		Limits: &v1.Limits{RestartLimit: proto.Uint32(1 << 30)},
	}}}
	e := agenttest.NewEngine(b, h, g)
	e.Order(1, v1.Want_WANT_ONLINE)
	e.Until("online", e.All(agenttest.Online))
	p := host.Place{Host: h, Group: "web", Resource: "app"}
	for i := uint32(1); b.Loop(); i++ {
		if err := p.Record().Main.Signal(unix.SIGKILL); err != nil {
			b.Fatal(err)
		}
		e.Until("restarted", func() bool { return e.Status["app"].GetRestarts() == i && e.All(agenttest.Online)() })
	}
	e.Order(2, v1.Want_WANT_OFFLINE)
	e.Until("offline", e.All(agenttest.Offline))
}
