//go:build linux

package fsd

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/ports"
	"github.com/holdfast-ha/holdfast/internal/base/wire"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fusefs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/link"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/live"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/store"
	"github.com/holdfast-ha/holdfast/internal/linux/thread"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

const (
	// voldPort is how far above a link's port vold listens. It passes connections on to the servers of its node.
	voldPort = ports.Volumes - ports.Link
	// dialLimit is for a connection with its handshake.
	dialLimit = 2 * time.Second
	// troubleAfter so long without a server, the client tells the agent why.
	troubleAfter = 2 * time.Second
)

type clientDaemon struct {
	*daemon
	rt   *live.Runtime
	core *client.Client
	// lastError is why the last connection has failed. The runtime guards it.
	lastError error
	// exports: this node's NFS server may use the mount. The runtime guards it.
	exports bool
}

// Answer is fs-client. It ends with ctx or with the mount, and needs no time for that.
func Answer(ctx context.Context, o Options) error {
	d, err := begin(ctx, mountdir.Client, o)
	if err != nil {
		return err
	}
	// The core takes one request at a time, and waking another thread costs more than most.
	runtime.GOMAXPROCS(1)
	thread.SlowMonitor(time.Millisecond) // it makes no blocking calls
	if err := fusefs.HoldMounts(); err != nil {
		return err
	}
	keeper, err := dialKeeper(d.dir.Socket(mountdir.Keeper))
	if err != nil {
		return err
	}
	session, err := fusefs.Open(keeper.files.device, keeper.files.requests)
	if err != nil {
		return err
	}
	kept, records, err := store.Open(keeper.files.store)
	if err != nil {
		return err
	}
	questions, err := listen("unix", d.dir.Socket(mountdir.Client))
	if err != nil {
		return err
	}
	c := &clientDaemon{daemon: d, rt: d.newRuntime()}
	session.Runtime, session.IsKeeper, keeper.session = c.rt, keeper.isKeeper, session
	config := client.Config{
		Runtime: c.rt, Kernel: keeper, Store: kept, Limits: client.DefaultLimits, Session: d.order.Session,
		Broken: c.broken, SyncNames: d.order.Flags&(unix.MS_SYNCHRONOUS|unix.MS_DIRSYNC) != 0,
	}
	c.rt.Do(func() {
		if session.Resumed() {
			c.core = client.Resume(config, records, session.Awaited)
		} else {
			c.core = client.New(config)
		}
		c.rt.Go(func() { c.tellConnection(keeper) })
	})
	session.Client = c.core
	c.exports, session.IsNFSServer = d.dir.Noted(mountdir.Exports) != "", c.isNFSServer
	go c.keepConnected(ctx)
	go c.tellHealth(ctx, session)
	go accept(questions, c.answerQuestion)
	failed := make(chan error, 1)
	go func() {
		if err := session.Serve(); err != nil {
			failed <- err
		}
	}()
	select {
	case err = <-failed:
	case <-ctx.Done():
	}
	return err
}

func (c *clientDaemon) broken(h fs.Handle, errno fs.Errno) {
	text := fmt.Sprintf("the file with inode %d has lost writes that were not synced: %v",
		fs.Inode(h), unix.Errno(errno))
	c.Log.Error(text)
	go c.note(mountdir.Lost, text)
}

// noteDamage tells the agent of a reply that only a repair can change. It comes only after another server has failed.
func (c *clientDaemon) noteDamage(errno fs.Errno) {
	damaged := errno == fs.EUCLEAN || errno == fs.EBADMSG
	if !damaged || c.dir.Noted(mountdir.Damaged) != "" {
		return
	}
	text := "XFS is damaged, and programs get errors: unmount it, and run holdfast fs check " + c.Volume
	c.Log.Error(text)
	c.note(mountdir.Damaged, text)
}

func (c *clientDaemon) note(name, text string) {
	if err := c.dir.Note(name, text); err != nil {
		c.Log.Warn("the agent can't be told", "note", name, "error", err)
	}
}

// tellHealth tells the agent while programs get errors or no answers.
func (c *clientDaemon) tellHealth(ctx context.Context, session *fusefs.Session) {
	for pause(ctx, fusefs.JudgeEvery) {
		var verdict string
		c.rt.Do(func() { verdict = session.Judge() })
		if verdict != c.dir.Noted(mountdir.Failing) {
			c.note(mountdir.Failing, verdict)
		}
	}
}

// tellConnection tells the keeper when there is a server, and the agent when there has long been none.
func (c *clientDaemon) tellConnection(keeper *keeperLink) {
	for {
		for late := false; ; late = false {
			c.rt.After(troubleAfter, func() { late = true })
			if c.rt.Until(func() bool { return late || c.core.Connected() }); c.core.Connected() {
				break
			}
			why := "its server waits for another node"
			if c.lastError != nil {
				why = c.lastError.Error()
			}
			c.rt.Outside(func() { c.note(mountdir.Waiting, why) })
		}
		c.rt.Outside(func() { c.note(mountdir.Waiting, "") })
		go keeper.run(errand{errandHead: errandHead{Kind: ready}})
		c.rt.Until(func() bool { return !c.core.Connected() })
	}
}

// keepConnected follows the cluster's choice of a server, and that server's addresses.
func (c *clientDaemon) keepConnected(ctx context.Context) {
	for {
		r := c.await(ctx, func(r *v1.WatchMountedFSResponse) bool { return r.GetMounted().GetNumber() != 0 })
		if r == nil {
			return
		}
		term, end := context.WithCancel(ctx)
		go func() {
			defer end()
			c.await(term, func(now *v1.WatchMountedFSResponse) bool {
				return now.GetMounted().GetNumber() != r.GetMounted().GetNumber() ||
					!slices.Equal(now.GetAddresses(), r.GetAddresses())
			})
		}()
		for again := time.Millisecond; term.Err() == nil; again = min(again+time.Millisecond, 100*time.Millisecond) {
			conn, err := c.dial(term, r)
			c.rt.Do(func() { c.lastError = err })
			if err == nil {
				c.talk(term, conn, r.GetMounted().GetNumber())
			}
			pause(term, again)
		}
	}
}

func (c *clientDaemon) talk(ctx context.Context, conn net.Conn, server uint64) {
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	var end *client.Conn
	c.rt.Do(func() { end = c.core.Connect(link.New[*fspb.Request](conn), server) })
	err := link.Receive(conn, func() *fspb.Reply { return &fspb.Reply{} }, func(r *fspb.Reply) {
		c.noteDamage(r.GetErrno())
		c.rt.Do(func() { c.core.Receive(end, r) })
	})
	conn.Close() // before the data that it still has to send are given to other changes
	c.rt.Do(func() { c.core.Disconnect(end) })
	c.Log.Info("the connection to the server has ended", "number", server, "error", err)
}

func (c *clientDaemon) dial(ctx context.Context, r *v1.WatchMountedFSResponse) (net.Conn, error) {
	server := state.SessionByID(r.GetMounted(), r.GetMounted().GetServer())
	if server.GetId() == c.order.Session {
		conn, err := (&net.Dialer{}).DialContext(ctx, "unix", c.dir.Socket(mountdir.Server))
		if err != nil {
			return nil, fmt.Errorf("its server on this node does not answer yet: %w", err)
		}
		return conn, nil
	}
	id, err := identity.Papers(c.StateDir)
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, a := range r.GetAddresses() {
		if p, err := netip.ParseAddrPort(a); err == nil {
			addresses = append(addresses, netip.AddrPortFrom(p.Addr(), p.Port()+voldPort).String())
		}
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return c.dialNode(ctx, id, server.GetNode(), address)
	}
	conn, _, err := remote.FirstToAnswer(ctx, addresses, 0, dial)
	if err != nil {
		return nil, fmt.Errorf("its server on %s can't be reached: %w", server.GetNode(), err)
	}
	return conn, nil
}

func (c *clientDaemon) dialNode(ctx context.Context, id *identity.Identity, node, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialLimit)
	defer cancel()
	raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(link.Socket(raw), nodeTLS(id, node))
	if _, err = raw.Write([]byte(mountdir.Preamble + mountdir.Name(c.Volume))); err == nil {
		err = conn.HandshakeContext(ctx)
	}
	if err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

// nodeTLS accepts one node of the cluster, or any if node is empty.
func nodeTLS(id *identity.Identity, node string) *tls.Config {
	config := id.PeerTLS()
	config.DynamicRecordSizingDisabled, config.SessionTicketsDisabled = true, true
	config.VerifyConnection = func(s tls.ConnectionState) error {
		name, err := id.PeerName(s)
		if err == nil && node != "" && name != node {
			err = fmt.Errorf("the certificate is of node %q, not of %s", name, node)
		}
		return err
	}
	return config
}

// answerQuestion passes a request of a command or of the keeper on to the server.
func (c *clientDaemon) answerQuestion(conn *net.UnixConn) {
	defer conn.Close()
	q, r := &fspb.Request{}, &fspb.Reply{Errno: fs.EINVAL}
	if wire.ReadFrame(bufio.NewReader(conn), q, 2*unix.PathMax) != nil {
		return
	}
	c.rt.Do(func() {
		switch q.GetOp().(type) {
		case *fspb.Request_Flush:
			r.Errno = c.core.Sync()
		case *fspb.Request_Space, *fspb.Request_Inspect, *fspb.Request_Grow, *fspb.Request_Quota:
			r = c.core.Ask(q)
		case *fspb.Request_Export:
			r = c.stepExport(q)
		case *fspb.Request_Project:
			r = c.core.Project(q.GetProject())
		}
	})
	_ = wire.WriteFrame(conn, r) // the asker may have gone
}
