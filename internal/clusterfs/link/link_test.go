package link

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

func newRequest() *fspb.Request { return &fspb.Request{} }

func write(id uint64, data []byte) *fspb.Request {
	change := &fspb.Change{File: 0x83, Kind: &fspb.Change_Write{Write: 4096}}
	return &fspb.Request{Id: id, Data: data, Op: &fspb.Request_Change{Change: change}}
}

func TestOrderAndSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		l := New[*fspb.Request](near)
		var sent, got []*fspb.Request
		for i, size := range []int{0, 5, 1 << 20, copied, copied + 1, 3} {
			sent = append(sent, write(uint64(i+1), bytes.Repeat([]byte{byte(i)}, size)))
			l.Send(sent[i])
		}
		time.AfterFunc(time.Minute, l.Close)
		if err := Receive(far, newRequest, func(q *fspb.Request) { got = append(got, q) }); err != io.EOF {
			t.Errorf("an idle link has ended with %v", err)
		}
		for i, q := range sent {
			if i >= len(got) || !proto.Equal(q, got[i]) {
				t.Fatalf("request %d has not arrived as it was", i)
			}
		}
		_, silent := net.Pipe()
		if err := Receive(silent, newRequest, nil); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a silent link has ended with %v", err)
		}
	})
}

// encoded returns what a link writes for some messages.
func encoded[M message](messages ...M) []byte {
	l := &Link[M]{}
	for _, m := range messages {
		l.enqueue(m)
	}
	return l.tail
}

func TestBytes(t *testing.T) {
	hello := &fspb.Hello{Session: 2, Server: 3, Write: []uint64{0x83}}
	grant := &fspb.Grant{File: 0x83, Token: fspb.Token_TOKEN_READ, Number: 9, Attr: &fspb.Attr{File: 0x83, Size: 4}}
	requests := encoded(&fspb.Request{Id: 1, Op: &fspb.Request_Hello{Hello: hello}}, write(2, []byte("data")))
	replies := encoded(&fspb.Reply{Id: 3, Grant: grant}, &fspb.Reply{Recall: &fspb.Recall{File: 0x83}})
	testkit.GoldenFormat(t, "testdata/link-1.txt", hex.Dump(requests)+hex.Dump(replies))
}

func TestBytesOfVersion2(t *testing.T) {
	hello := &fspb.Hello{Session: 2, Server: 3, Version: 2}
	behind := write(2, []byte("data"))
	behind.More, behind.GetChange().Behind = true, true
	requests := encoded(&fspb.Request{Id: 1, Op: &fspb.Request_Hello{Hello: hello}}, behind,
		&fspb.Request{Op: &fspb.Request_ClosesFinished{ClosesFinished: 5}})
	notice := &fspb.Notice{File: 0x83, Kind: &fspb.Notice_FinishCloses{FinishCloses: 5}}
	replies := encoded(&fspb.Reply{Id: 1, Version: 2}, &fspb.Reply{Id: 2, Credit: true}, &fspb.Reply{Notice: notice})
	testkit.GoldenFormat(t, "testdata/link-2.txt", hex.Dump(requests)+hex.Dump(replies))
}

func FuzzReceive(f *testing.F) {
	f.Add(encoded(write(1, []byte("data"))))
	f.Fuzz(func(t *testing.T, stream []byte) {
		near, far := net.Pipe()
		defer far.Close()
		go func() {
			_, _ = near.Write(stream)
			near.Close()
		}()
		_ = Receive(far, newRequest, func(q *fspb.Request) {
			if q.GetDataLength() > 0 && len(q.GetData()) != int(q.GetDataLength()) {
				t.Errorf("%d bytes of %d", len(q.GetData()), q.GetDataLength())
			}
		})
	})
}
