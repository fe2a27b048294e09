package setup

// Checks of the machine and of its network, before anything is changed.

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/lockdisk/device"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer/peerpb"
	"github.com/holdfast-ha/holdfast/internal/linux/distro"
	"github.com/holdfast-ha/holdfast/internal/linux/firmware"
)

const (
	netLimit = 3 * time.Second
	// maxSkew matters to people who compare logs, and to tokens. Leases do not use the time of day.
	maxSkew = 5 * time.Second
	minFree = 256 << 20
)

// A Level says how a check has ended.
type Level string

// With a warning the node works; with a failure it would not.
const (
	OK      Level = "ok"
	Warning Level = "warning"
	Failed  Level = "FAILED"
)

// A Finding is the result of one check. Unless it is OK, its text says what to do.
type Finding struct {
	Level Level
	Text  string
}

type preflight struct {
	*Plan
	report func(Finding)
	held   []io.Closer
}

// Preflight checks what the plan still needs of this machine and its network. It changes nothing, and tokens stay good.
func (p *Plan) Preflight(ctx context.Context, report func(Finding)) {
	c := &preflight{Plan: p, report: report}
	defer func() {
		for _, socket := range c.held {
			socket.Close()
		}
	}()
	c.zones()
	if p.Own == nil {
		c.stateDisk()
		c.leftovers()
		c.clock()
		c.cgroups()
		c.cloud(firmware.Read().Cloud())
		if inv, err := peer.ParseToken(p.JoinToken); err == nil {
			c.members(ctx, inv)
		} else {
			c.firstNode()
		}
	}
	for _, point := range p.NewPoints {
		if disk := point.GetLockDisk(); disk == nil {
			c.arbiter(ctx, point.GetArbiterToken())
		} else if own := disk.GetPaths()[p.GetNode()]; own != "" {
			c.lockDisk(ctx, own)
		} else {
			c.lockDisk(ctx, disk.GetPath())
		}
	}
}

func (c *preflight) found(level Level, format string, args ...any) {
	c.report(Finding{level, fmt.Sprintf(format, args...)})
}

func (c *preflight) stateDisk() {
	dir := filepath.Clean(c.GetStateDir())
	parent := dir
	for !exists(parent) {
		parent = filepath.Dir(parent)
	}
	var fs unix.Statfs_t
	err := errors.Join(unix.Statfs(parent, &fs), unix.Access(parent, unix.W_OK))
	free := fs.Bavail * uint64(fs.Bsize)
	switch {
	case err != nil:
		c.found(Failed, "%s can't be written: %v; run this command as root", parent, err)
	case free < minFree:
		c.found(Failed, "%s has %d MiB free; make room for %d MiB", parent, free>>20, minFree>>20)
	case fs.Type == unix.TMPFS_MAGIC || fs.Type == unix.NFS_SUPER_MAGIC:
		c.found(Warning, "%s is in memory or on NFS; put the node's keys and log on a local disk", dir)
	default:
		c.found(OK, "%s has room for the node's state", parent)
	}
}

// leftovers are daemons that still run although their state directory is gone.
func (c *preflight) leftovers() {
	locks, _ := filepath.Glob(filepath.Join(c.GetRunDir(), "*.lock"))
	for _, path := range locks {
		f, err := os.Open(path)
		if err != nil {
			continue
		}
		if unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil {
			c.found(Failed,
				"%s of an earlier installation still runs: systemctl stop holdfast.service holdfast-volumes",
				strings.TrimSuffix(filepath.Base(path), ".lock"))
		}
		f.Close()
	}
}

func (c *preflight) clock() {
	if state, err := unix.Adjtimex(&unix.Timex{}); err == nil && state == unix.TIME_ERROR {
		c.found(Warning,
			"the clock is not synchronized; run chrony or systemd-timesyncd, so that the nodes' logs agree")
	}
}

func (c *preflight) cgroups() {
	if problem, fix := distro.OldCgroups(); problem != "" {
		c.found(Warning, "%s; %s", problem, fix)
	}
}

func (c *preflight) cloud(name firmware.Cloud) {
	if name != "" {
		c.found(Warning, "%s ignores ARP; give each service --set address_move=…, or no client will find it", name)
	}
	if name == firmware.Azure {
		c.found(Warning, "Azure pauses machines for up to 30 s, and services then fail over; to wait instead, run "+
			"holdfast cluster set --peerinact 60s --heartbeat 1s")
	}
}

func (c *preflight) firstNode() {
	for _, l := range c.Self().GetLinks() {
		c.listen(link.Endpoint(l.GetAddress()))
	}
	for _, n := range c.Others() {
		for _, l := range n.GetLinks() {
			// Connecting a UDP socket looks the route up, and sends nothing.
			if socket, err := net.Dial("udp", link.Endpoint(l.GetAddress())); err == nil {
				socket.Close()
			} else {
				c.found(Failed, "there is no route to %s at %s; correct the address or the network",
					n.GetName(), l.GetAddress())
			}
		}
	}
	if len(c.Others()) > 0 && len(c.Self().GetLinks()) == 1 {
		c.found(Warning,
			"with one link, one cable or switch can split the cluster; add a second network if you have one")
	}
	if len(c.Others()) == 1 && len(c.GetPoints()) == 0 {
		c.found(Warning,
			"two nodes without a coordination point both stop when one fails; add one with holdfast quorum add")
	}
}

// portLevel is how bad a fault of a link's nth TCP port is, and who needs the port.
func portLevel(n int) (Level, string) {
	if n == 0 {
		return Failed, "the cluster"
	}
	return Warning, "shared volumes"
}

// listen takes the ports of a link until the checks end. It returns nil if the cluster could not use the link.
func (c *preflight) listen(endpoint string) net.PacketConn {
	udp, err := net.ListenPacket("udp", endpoint)
	switch {
	case errors.Is(err, unix.EADDRNOTAVAIL):
		host, _, _ := net.SplitHostPort(endpoint)
		c.found(Failed, "%s has the address %s, but this machine does not; ip address lists its own", c.GetNode(), host)
		return nil
	case err != nil:
		c.found(Failed, "%v; ss -ulpn shows who has the port", err)
		return nil
	}
	c.held = append(c.held, udp)
	for n, address := range peer.Endpoints(endpoint) {
		tcp, err := net.Listen("tcp", address)
		if err == nil {
			c.held = append(c.held, tcp)
			continue
		}
		level, user := portLevel(n)
		c.found(level, "%v; free the port for %s (ss -tlpn shows who has it)", err, user)
		if level == Failed {
			return nil
		}
	}
	c.found(OK, "%s is free on this machine", endpoint)
	return udp
}

// members checks the way to every address in a token, and the way back from every member.
func (c *preflight) members(ctx context.Context, inv *peerpb.Invitation) {
	var sockets []net.PacketConn
	asked := map[string]bool{}
	for _, address := range inv.GetAddresses() {
		before := time.Now()
		reply, err := peer.Probe(ctx, address, inv, nil)
		after := time.Now()
		switch {
		case err != nil:
			c.found(Failed, "%v; check that the member runs, its firewall, and this machine's clock", err)
			continue
		case reply == nil:
			c.found(Warning, "the member at %s runs an older release, which can't check the way back", address)
			continue
		case reply.GetRefused() != "":
			c.found(Failed, "the member at %s says: %s", address, reply.GetRefused())
			return
		}
		member := reply.GetMember()
		c.found(OK, "this machine reaches %s at %s", member, address)
		c.volumePorts(ctx, member, address)
		if asked[member] {
			continue
		}
		asked[member] = true
		theirs := time.UnixMilli(reply.GetTimeMs())
		if skew := max(before.Sub(theirs), theirs.Sub(after)); skew > maxSkew {
			c.found(Warning, "the clock of %s differs by %v; synchronize both", member, skew.Round(time.Second))
		}
		if sockets == nil {
			for _, endpoint := range reply.GetLinks() {
				sockets = append(sockets, c.listen(endpoint))
			}
		}
		if !slices.Contains(sockets, nil) {
			c.wayBack(ctx, address, inv, sockets)
		}
	}
}

// volumePorts of a member are closed until it has volumes, so a refusal is as good as a connection.
func (c *preflight) volumePorts(ctx context.Context, member, address string) {
	for _, endpoint := range peer.Endpoints(address) {
		if endpoint == address {
			continue
		}
		if err := connect(ctx, endpoint); err != nil && !errors.Is(err, unix.ECONNREFUSED) {
			c.found(Warning, "TCP to %s is blocked; open the port on %s for shared volumes", endpoint, member)
		}
	}
}

func (c *preflight) wayBack(ctx context.Context, address string, inv *peerpb.Invitation, sockets []net.PacketConn) {
	nonce := make([]byte, peer.NonceSize)
	rand.Read(nonce)
	// Read meanwhile: the members' heartbeats would fill the sockets.
	arrived := make([]chan bool, len(sockets))
	for i, socket := range sockets {
		arrived[i] = make(chan bool, 1)
		_ = socket.SetReadDeadline(time.Time{})
		go func() { arrived[i] <- receives(socket, nonce) }()
	}
	reply, err := peer.Probe(ctx, address, inv, nonce)
	if err == nil && reply.GetRefused() != "" {
		err = errors.New(reply.GetRefused())
	}
	for i, socket := range sockets {
		_ = socket.SetReadDeadline(time.Now().Add(netLimit))
		own, member := socket.LocalAddr().String(), reply.GetMember()
		switch udp := <-arrived[i]; {
		case err != nil:
			c.found(Failed, "the member at %s did not try %s: %v", address, own, err)
		case !udp:
			c.found(Failed, "UDP from %s to %s is blocked; open the port for heartbeats", member, own)
		case !slices.Contains(reply.GetUnreachable(), own):
			c.found(OK, "%s reaches this machine at %s over TCP and UDP", member, own)
		}
		for n, endpoint := range peer.Endpoints(own) {
			if level, user := portLevel(n); slices.Contains(reply.GetUnreachable(), endpoint) {
				c.found(level, "TCP from %s to %s is blocked; open the port for %s", member, endpoint, user)
			}
		}
	}
}

func receives(socket net.PacketConn, nonce []byte) bool {
	packet := make([]byte, len(nonce)+1)
	for {
		n, _, err := socket.ReadFrom(packet)
		if err != nil || bytes.Equal(packet[:n], nonce) {
			return err == nil
		}
	}
}

func connect(ctx context.Context, address string) error {
	socket, err := (&net.Dialer{Timeout: netLimit}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return socket.Close()
}

func (c *preflight) arbiter(ctx context.Context, text string) {
	token, err := arbiter.ParseToken(text)
	if err == nil {
		err = connect(ctx, token.Address)
	}
	switch {
	case errors.As(err, new(*net.DNSError)):
		c.found(Failed, "the arbiter's name in %s does not resolve; make a token with its address: "+
			"holdfast arbiter token --address IP:PORT", token.Address)
	case err != nil:
		c.found(Failed, "the arbiter does not answer: %v; start it, and open its port", err)
	case time.Now().After(token.Expires):
		c.found(Failed, "the arbiter's token has expired; make a new one there: holdfast arbiter token")
	default:
		c.found(OK, "the arbiter answers at %s", token.Address)
	}
}

func (c *preflight) lockDisk(ctx context.Context, path string) {
	if _, err := device.Show(ctx, path, 0); err != nil {
		c.found(Failed, "lock disk: %v", err)
		return
	}
	c.found(OK, "%s is a lock disk", path)
}
