package qmp

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A peer plays QEMU or its agent. The tests of package agents use the real ones.
type peer struct {
	net.Conn
	lines *bufio.Reader
}

func (p peer) next() (q struct {
	ID        uint64
	Arguments struct{ ID uint64 }
}) {
	line, _ := p.lines.ReadString('\n')
	_ = json.Unmarshal([]byte(strings.TrimPrefix(line, "\xff")), &q)
	return q
}

// serve one client, at a path that is too long for an address.
func serve(t *testing.T, play func(peer)) string {
	top := t.TempDir()
	l, err := net.Listen("unix", top+"/s")
	long := filepath.Join(top, strings.Repeat("d", 120))
	if err := errors.Join(err, os.Mkdir(long, 0o700), os.Rename(top+"/s", long+"/s")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		if c, err := l.Accept(); err == nil {
			defer c.Close()
			play(peer{c, bufio.NewReader(c)})
		}
	}()
	return long + "/s"
}

// Q1 and Q2.
func TestLateAnswersReachNobody(t *testing.T) {
	impatient, giveUp := context.WithCancel(t.Context())
	c, err := Dial(t.Context(), serve(t, func(p peer) {
		fmt.Fprint(p, `{"QMP": {"capabilities": ["oob"]}}`+"\r\n")
		fmt.Fprintf(p, `{"return": {}, "id": %d}`+"\r\n", p.next().ID)
		late := p.next().ID
		giveUp()
		id := p.next().ID
		fmt.Fprintf(p, `{"return": {"status": "late"}, "id": %d}`+"\r\n"+`{"event": "STOP"}`+"\r\n", late)
		fmt.Fprintf(p, `{"return": {"status": "paused"}, "id": %d}`+"\r\n", id)
		fmt.Fprintf(p, `{"error": {"class": "GenericError", "desc": "no"}, "id": %d}`+"\r\n", p.next().ID)
	}))
	if err != nil {
		t.Fatal(err)
	}
	events := make(chan string, 1)
	c.Subscribe(func(e Event) { events <- e.Name })
	if _, err := c.Status(impatient); !errors.Is(err, context.Canceled) {
		t.Errorf("a command without an answer: %v", err)
	}
	if state, err := c.Status(t.Context()); state != "paused" || err != nil || <-events != "STOP" {
		t.Errorf("%q, %v", state, err)
	}
	if err := c.ExecuteOOB(t.Context(), "yank", nil, nil); fmt.Sprint(err) != "yank: no" {
		t.Errorf("a refusal: %v", err)
	}
	if _, err := c.Status(t.Context()); !errors.Is(err, ErrClosed) {
		t.Errorf("after QEMU's end: %v", err)
	}
}

func TestAgentSkipsWhatIsLeftOfOthers(t *testing.T) {
	a, err := DialAgent(t.Context(), serve(t, func(p peer) {
		id := p.next().Arguments.ID
		fmt.Fprintf(p, "{\"return\": {\"pid\": 1}}\n\xff{\"return\": 7}\n{\"retu\xff{\"return\": %d}\n", id)
		for _, answer := range []string{`{"pid": 9}`, `{"exited": false}`, `{"exited": true, "exitcode": 3}`} {
			p.next()
			fmt.Fprintf(p, `{"return": %s}`+"\n", answer)
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if exit, err := Run(t.Context(), a, []string{"/bin/check"}, true); err != nil || exit.Status != 3 {
		t.Errorf("%+v, %v", exit, err)
	}
}

// Q3.
func TestEndlessAnswer(t *testing.T) {
	_, err := DialAgent(t.Context(), serve(t, func(p peer) {
		for err := error(nil); err == nil; {
			_, err = io.WriteString(p, strings.Repeat("x", 1<<16))
		}
	}))
	if !errors.Is(err, ErrSilent) {
		t.Error(err)
	}
}
