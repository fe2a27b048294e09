package replica

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/messaging"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

func register(name string, deliver time.Duration) *replicapb.Order {
	r := &replicapb.Registration{Application: name, DeliverTimeout: deliver.Milliseconds()}
	return &replicapb.Order{Kind: &replicapb.Order_Register{Register: r}}
}

func unregister(name string) *replicapb.Order {
	return &replicapb.Order{Kind: &replicapb.Order_Unregister{Unregister: name}}
}

func send(m *replicapb.Message) *replicapb.Order {
	return &replicapb.Order{Kind: &replicapb.Order_Send{Send: m}}
}

var (
	receive = &replicapb.Order{
		Kind: &replicapb.Order_Receive{Receive: &replicapb.Receive{Application: "backup", Wait: 3000}},
	}
	unfreeze = &replicapb.Order{Kind: &replicapb.Order_Unfreeze{Unfreeze: "backup"}}
)

// messagingWorld returns a world in which writes stand before and after a message, and what the volumes had at it.
func messagingWorld(t *testing.T, m *replicapb.Message) (w *world, a, b *site, then []byte) {
	w, a, b = synchronised(t, options{})
	a.must(register("backup", 0))
	a.puts(4)
	w.runFor(time.Second)
	then = bytes.Clone(a.disks[1].Bytes()[:volumeSize])
	m.Application, m.Body = "backup", []byte("now")
	a.must(send(m))
	a.puts(8)
	w.runFor(time.Second)
	return w, a, b, then
}

func TestFreeze(t *testing.T) {
	for name, end := range map[string]func(*world, *site){
		"unfreeze": func(_ *world, b *site) { b.must(unfreeze) },
		"time-out": func(w *world, _ *site) { w.runFor(21 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			w, a, b, then := messagingWorld(t, &replicapb.Message{Freeze: true, FreezeTimeout: 20_000})
			for range 2 { // a restart delivers it again
				b.crash(true)
				b.start()
				b.must(register("backup", 0))
				if m := b.must(receive).Message; string(m.Body) != "now" || m.From != "a" {
					t.Fatalf("received %v", m)
				}
				w.runFor(10 * time.Second)
				if !bytes.HasPrefix(b.disks[1].Bytes(), then) || b.state().Frozen != "backup" ||
					a.linkTo(b).LagBytes > 0 {
					t.Fatalf("frozen: %v", b.state())
				}
			}
			b.refuses(unregister("backup"), "EIBC_IBC_PENDING")
			if end(w, b); !w.reaches(3*time.Second, w.agreed) {
				t.Fatal("it stays frozen")
			}
			b.must(unregister("backup"))
		})
	}
}

func TestSnapshotAtAMessage(t *testing.T) {
	w, a, b, then := messagingWorld(t, &replicapb.Message{Snapshot: "monday", SnapshotOnPrimary: true})
	w.converge() // nobody has received it, and nothing is frozen
	if !bytes.HasPrefix(a.snapshots["monday"], then) || !bytes.HasPrefix(b.snapshots["monday"], then) {
		t.Error("the snapshots are not at the message")
	}
	w.runFor(5 * time.Second)
	b.crash(true)
	b.start()
	b.must(register("backup", 0))
	b.must(receive)
	b.refuses(receive, "ENOENT")
}

func TestUndeliveredMessages(t *testing.T) {
	t.Run("unregistered", func(t *testing.T) {
		w, _, b, _ := messagingWorld(t, &replicapb.Message{Freeze: true})
		if w.runFor(9 * time.Minute); b.state().Frozen == "" {
			t.Fatal("it was dropped early")
		}
		w.runFor(time.Minute)
		w.converge()
	})
	t.Run("not received", func(t *testing.T) {
		w, _, b, _ := messagingWorld(t, &replicapb.Message{Freeze: true})
		b.must(register("backup", 5*time.Second))
		w.converge()
		b.refuses(receive, "EIBC_MSG_DROPPED: 1 ")
	})
	t.Run("takeover", func(t *testing.T) {
		w, a, b, _ := messagingWorld(t, &replicapb.Message{Freeze: true})
		b.debt = &debt{reign: a.reign, all: w.tick(), why: "behind a freeze"}
		a.crash(true)
		b.must(takeover(false))
		b.reigns()
		a.start()
		w.converge()
	})
}

func TestTakeoverNamesTheSnapshotsThatItSkips(t *testing.T) {
	w, a, b, _ := messagingWorld(t, &replicapb.Message{Freeze: true})
	a.must(send(&replicapb.Message{Snapshot: "monday"}))
	w.runFor(time.Second)
	a.crash(true)
	if got := b.must(takeover(false)).Untaken; !slices.Equal(got, []string{"monday"}) {
		t.Errorf("it names %q", got)
	}
}

func TestRegistrations(t *testing.T) {
	_, a, b := synchronised(t, options{})
	a.refuses(send(&replicapb.Message{Application: "app0"}), "EIBC_NO_APPLICATION")
	for n := range 32 {
		a.must(register(fmt.Sprint("app", n), 0))
	}
	a.refuses(register("app32", 0), "EIBC_NOMEM")
	a.refuses(register("app0", 0), "EIBC_DUP_APPLICATION")
	a.must(unregister("app31"))
	a.refuses(unregister("app31"), "EIBC_NO_APPLICATION")
	a.refuses(register(string(bytes.Repeat([]byte("x"), 33)), 0), "EIBC_RANGE")
	a.refuses(send(&replicapb.Message{Application: "app0", To: "z"}), "EIBC_NO_RLINK")
	a.refuses(send(&replicapb.Message{Application: "app0", Body: make([]byte, messaging.MaxBody+1)}), "EIBC_MSG_LENGTH")
	a.refuses(send(&replicapb.Message{Application: "app0", FreezeTimeout: -1}), "EIBC_RANGE")
	b.refuses(send(&replicapb.Message{}), "only the Primary")
}

func TestBothSidesNameTheSamePosition(t *testing.T) {
	_, a, b := synchronised(t, options{})
	a.must(register("backup", 0))
	b.must(register("backup", 0))
	sent := a.must(send(&replicapb.Message{Application: "backup"})).Message.GetOffset()
	if got := b.must(receive).Message.Offset; got != sent {
		t.Errorf("sent at %d, received at %d", sent, got)
	}
}
