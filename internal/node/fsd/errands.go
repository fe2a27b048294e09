//go:build linux

package fsd

import (
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fusefs"
	"github.com/holdfast-ha/holdfast/internal/linux/peercred"
	"github.com/holdfast-ha/holdfast/internal/linux/rights"
)

// What keeper and client say to each other (docs/formats/cluster-fs.md). Each first sends the files that it has. Then
// the client sends errands, and gets each back when it is done.

const keeperVersion = 1

// files are what a mount lives by. The zero value has none.
type files struct{ device, requests, store int }

func (f files) close() {
	if f != (files{}) {
		rights.Close([]int{f.device, f.requests, f.store})
	}
}

func sendFiles(conn *net.UnixConn, f files) error {
	if f == (files{}) {
		return rights.Send(conn, []byte{keeperVersion})
	}
	return rights.Send(conn, []byte{keeperVersion}, f.device, f.requests, f.store)
}

func receiveFiles(conn *net.UnixConn) (files, error) {
	version := make([]byte, 1)
	_, fds, err := rights.Receive(conn, version, 3)
	switch {
	case err != nil:
		return files{}, err
	case version[0] != keeperVersion || len(fds)%3 != 0:
		rights.Close(fds)
		return files{}, fmt.Errorf("fs-keeper and fs-client speak versions %d and %d", version[0], keeperVersion)
	case len(fds) == 0:
		return files{}, nil
	}
	return files{fds[0], fds[1], fds[2]}, nil
}

// Kinds of errands. All but ready wait for the client's answers in a way that no signal ends. A client that was killed
// in one could not exit, and so would have no successor.
const (
	dropPages = 1 + iota
	renew
	// ready tells that the client has a server.
	ready
	cacheName
	dropNames
	writeBack
	pauseWrites
	mark
)

type errand struct {
	errandHead
	// name follows the head of cacheName, and dir that of dropNames.
	name string
	dir  fs.Handle
}

type errandHead struct {
	ID, File uint64
	Kind     uint32
	Wanted   fusefs.Summary
}

func (e errand) encode() []byte {
	packet, _ := binary.Append(nil, binary.LittleEndian, e.errandHead) // it has a fixed size
	if e.Kind == dropNames {
		return binary.LittleEndian.AppendUint64(packet, e.dir)
	}
	return append(packet, e.name...)
}

func decodeErrand(packet []byte) (e errand, _ error) {
	head, err := binary.Decode(packet, binary.LittleEndian, &e.errandHead)
	if rest := packet[head:]; e.Kind == dropNames && len(rest) == binary.Size(e.dir) {
		e.dir = binary.LittleEndian.Uint64(rest)
	} else {
		e.name = string(rest)
	}
	return e, err
}

func sendErrand(conn *net.UnixConn, e errand) error {
	_, err := conn.Write(e.encode())
	return err
}

func receiveErrand(conn *net.UnixConn) (e errand, _ error) {
	packet := make([]byte, binary.Size(e.errandHead)+fs.MaxName)
	length, err := conn.Read(packet)
	if err != nil {
		return e, err
	}
	return decodeErrand(packet[:length])
}

// keeperLink is a client's way to its keeper, and its client.Kernel.
type keeperLink struct {
	socket string
	files  files
	keeper atomic.Int64
	// session has the requests that some errands cause.
	session *fusefs.Session

	mu   sync.Mutex
	conn *net.UnixConn
	last uint64
	open map[uint64]openErrand
}

type openErrand struct {
	errand
	done chan struct{}
}

// dialKeeper gets the files. From then on the link gives them to each new keeper.
func dialKeeper(socket string) (*keeperLink, error) {
	l := &keeperLink{socket: socket, open: map[uint64]openErrand{}}
	conn, theirs, err := l.connect()
	if err != nil {
		return nil, fmt.Errorf("reach fs-keeper: %w", err)
	}
	l.files = theirs
	go func() {
		for {
			l.serve(conn)
			for conn, theirs, err = l.connect(); err != nil; conn, theirs, err = l.connect() {
				time.Sleep(10 * time.Millisecond)
			}
			theirs.close()
		}
	}()
	return l, nil
}

func (l *keeperLink) connect() (*net.UnixConn, files, error) {
	conn, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: l.socket, Net: "unixpacket"})
	if err != nil {
		return nil, files{}, err
	}
	var theirs files
	who, err := peercred.Of(conn)
	if err == nil {
		l.keeper.Store(int64(who.Pid))
		err = sendFiles(conn, l.files)
	}
	if err == nil {
		theirs, err = receiveFiles(conn)
	}
	if err != nil {
		conn.Close()
	}
	return conn, theirs, err
}

func (l *keeperLink) serve(conn *net.UnixConn) {
	defer conn.Close()
	l.mu.Lock()
	l.conn = conn
	for _, e := range l.open {
		go sendErrand(conn, e.errand)
	}
	l.mu.Unlock()
	for {
		e, err := receiveErrand(conn)
		if err != nil {
			return
		}
		l.mu.Lock()
		if open, ok := l.open[e.ID]; ok {
			close(open.done)
			delete(l.open, e.ID)
		}
		l.mu.Unlock()
	}
}

// run waits until some keeper has done an errand.
func (l *keeperLink) run(e errand) {
	done := make(chan struct{})
	l.mu.Lock()
	l.last++
	e.ID = l.last
	l.open[e.ID] = openErrand{e, done}
	conn := l.conn
	l.mu.Unlock()
	if conn != nil {
		_ = sendErrand(conn, e) // else the next keeper gets it
	}
	<-done
}

func (l *keeperLink) ForgetAttr(h fs.Handle) bool { return fusefs.ForgetAttr(l.files.device, h) }

func (l *keeperLink) DropPages(h fs.Handle) {
	l.run(errand{errandHead: errandHead{Kind: dropPages, File: h}})
}

func (l *keeperLink) Renew(a *fspb.Attr) {
	l.run(errand{errandHead: errandHead{Kind: renew, File: a.GetFile(), Wanted: fusefs.Summarize(a)}})
}

func (l *keeperLink) CacheName(dir fs.Handle, name string) {
	l.run(errand{errandHead: errandHead{Kind: cacheName, File: dir}, name: name})
}

func (l *keeperLink) DropNames(h, dir fs.Handle) {
	l.run(errand{errandHead: errandHead{Kind: dropNames, File: h}, dir: dir})
}

func (l *keeperLink) PauseWrites(h fs.Handle) {
	l.run(errand{errandHead: errandHead{Kind: pauseWrites, File: h}})
}

func (l *keeperLink) WriteBack() {
	l.run(errand{errandHead: errandHead{Kind: writeBack}})
	l.session.AwaitPages(l.mark)
}

func (l *keeperLink) AwaitCloses(h fs.Handle) { l.session.AwaitCloses(h, l.mark) }

func (l *keeperLink) mark() { l.run(errand{errandHead: errandHead{Kind: mark}}) }

// isKeeper says whether a thread is the keeper's.
func (l *keeperLink) isKeeper(thread uint32) bool {
	return thread != 0 && unix.Tgkill(int(l.keeper.Load()), int(thread), 0) == nil
}
