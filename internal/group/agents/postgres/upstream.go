package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/group/agents/server"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// How a standby finds the primary. Its wal receiver tries the hosts in turn and ignores connect_timeout, so a dead host
// holds up all commits for seconds, and a frozen one for ever. The agent moves such hosts to the end of the list, and
// has the receiver start over when it gets there.

const (
	// dialTime is how long a host has to show that it lives.
	dialTime = 150 * time.Millisecond
	// unstickTime is shorter than the time between two calls, so a primary that is only slow is reached in between.
	unstickTime = 5 * time.Second
	// askTime is how long a monitor waits for another node. A ballot waits for the monitor.
	askTime = 2 * time.Second
)

// leaderHosts are the endpoints of LeaderHosts, each with its port.
func (p postgres) leaderHosts() []string {
	var endpoints []string
	for _, endpoint := range attr.Words(p.Attributes["LeaderHosts"]) {
		endpoints = append(endpoints, attr.WithPort(endpoint, p.Attributes["Port"]))
	}
	return endpoints
}

// connectionTo finds the primary among endpoints, and gives up a dead one within seconds.
func (p postgres) connectionTo(endpoints ...string) string {
	var hosts, ports []string
	for _, endpoint := range endpoints {
		host, port, _ := net.SplitHostPort(endpoint)
		hosts = append(hosts, host)
		ports = append(ports, port)
	}
	// Without the option, a primary whose transactions are read-only by default would pass for a standby.
	return fmt.Sprintf("host=%s port=%s user=%s target_session_attrs=read-write connect_timeout=2 "+
		"options=-cdefault_transaction_read_only=off "+
		"keepalives_idle=2 keepalives_interval=1 keepalives_count=3 tcp_user_timeout=5000",
		strings.Join(hosts, ","), strings.Join(ports, ","), p.Attributes["ReplicationUser"])
}

// upstream is the primary_conninfo of a server that has these options. The standby's name is not in it but in
// cluster_name: a restored backup has this file, too, and must not acknowledge commits in the name of a copy.
func (p postgres) upstream(endpoints, options []string) string {
	connection := p.connectionTo(endpoints...)
	if slices.Contains(options, syncSlotsOption) {
		connection += " dbname=postgres"
	}
	if p.duties.Last.Gone {
		connection += nowhere
	}
	return connection
}

// nowhere overrides the hosts while the cluster has no leader. A primary that answers then was made by hand, and its
// log would overwrite the standby's. With no connection at all, a standby would not tell where its log ends.
const nowhere = " host=/no-leader port=5432"

var hostsAndPorts = regexp.MustCompile(`^'host=(\S+) port=(\S+) `)

// hostOrder is leaderHosts in the order in which the standby tries them now.
func (p postgres) hostOrder() []string {
	all := p.leaderHosts()
	value, _, _ := p.inAutoConf("primary_conninfo")
	m := hostsAndPorts.FindStringSubmatch(value)
	if m == nil {
		return all
	}
	hosts, ports := strings.Split(m[1], ","), strings.Split(m[2], ",")
	var order []string
	for i := range min(len(hosts), len(ports)) {
		order = append(order, net.JoinHostPort(hosts[i], ports[i]))
	}
	if !slices.Equal(slices.Sorted(slices.Values(order)), slices.Sorted(slices.Values(all))) {
		return all
	}
	return order
}

// steer moves the hosts that hang to the end of primary_conninfo, and undoes what others have done to that setting. A
// failure only makes the standby slower to find a new primary.
func (p postgres) steer(ctx context.Context) (changed bool) {
	if p.duties.Source.Node != "" {
		return false // it catches up from another standby
	}
	procs, err := p.Running()
	if err != nil || len(procs) == 0 || !slices.Contains(host.CommandLine(procs[0].Pid),
		"--cluster_name="+p.Host.Node) {
		return false // who has started it has told it where to connect
	}
	order := p.hostOrder()
	last := len(order) - 1
	prompt, hanging := sortByLife(ctx, order[:last], dialTime)
	switch {
	case len(hanging) == 0: // the last one holds up nobody, and is not waited for
	case hangs(ctx, order[last], dialTime):
		order = slices.Concat(prompt, hanging, order[last:])
	default:
		order = slices.Concat(prompt, order[last:], hanging)
	}
	changed = !slices.Equal(order, p.hostOrder())
	if ctx.Err() == nil {
		_ = p.configure("primary_conninfo", p.upstream(order, host.CommandLine(procs[0].Pid)))
	}
	return changed
}

// unstick ends each attempt of the wal receiver at a host that hangs, for the next seconds. A ballot asks each copy for
// its role, so a promotion falls into that time. It changes no file, and so runs beside later calls.
func (p postgres) unstick() {
	procs, err := p.Running()
	if err != nil || len(procs) == 0 {
		return
	}
	m := p.memory()
	m.endUnstick()
	ctx, cancel := context.WithTimeout(p.Host.Context(), unstickTime)
	m.endUnstick = cancel
	go func() {
		defer cancel()
		hanging := p.leaderHosts()
		for len(hanging) > 0 {
			_, hanging = sortByLife(ctx, hanging, dialTime)
			addresses := resolve(ctx, hanging)
			isStuck := func(s server.TCPSocket) bool { return slices.Contains(addresses, s.Peer) }
			if retry.Sleep(ctx, 10*pollPause) != nil {
				return
			}
			for _, receiver := range helpersOf(procs[0], "walreceiver") {
				if slices.ContainsFunc(server.TCPSockets(receiver.Pid), isStuck) {
					_ = receiver.Signal(unix.SIGTERM)
				}
			}
		}
	}()
}

func resolve(ctx context.Context, endpoints []string) []netip.AddrPort {
	var all []netip.AddrPort
	for _, endpoint := range endpoints {
		host, port, _ := net.SplitHostPort(endpoint)
		addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		for _, a := range addresses {
			all = append(all, netip.AddrPortFrom(a.Unmap(), uint16(attr.Number(port))))
		}
	}
	return all
}

// sortByLife tells the endpoints that answer or refuse within a time from those that do neither.
func sortByLife(ctx context.Context, endpoints []string, limit time.Duration) (prompt, hanging []string) {
	hung := make([]bool, len(endpoints))
	var all sync.WaitGroup
	for i, endpoint := range endpoints {
		all.Go(func() { hung[i] = hangs(ctx, endpoint, limit) })
	}
	all.Wait()
	for i, endpoint := range endpoints {
		if hung[i] {
			hanging = append(hanging, endpoint)
		} else {
			prompt = append(prompt, endpoint)
		}
	}
	return prompt, hanging
}

// hangs connects and says nothing. A server that lives closes the connection, and logs nothing.
func hangs(ctx context.Context, endpoint string, limit time.Duration) bool {
	end := time.Now().Add(limit)
	c, err := (&net.Dialer{Deadline: end}).DialContext(ctx, "tcp", endpoint)
	if err == nil {
		defer c.Close()
		err = errors.Join(c.SetDeadline(end), c.(*net.TCPConn).CloseWrite())
	}
	if err == nil {
		_, err = io.Copy(io.Discard, c)
	}
	return err != nil && !errors.Is(err, unix.ECONNREFUSED) && !errors.Is(err, unix.ECONNRESET)
}

// primaryServer is a primary that has answered.
type primaryServer struct {
	endpoint           string
	system             string
	timeline, position uint64
}

// findPrimary asks the hosts that live for the primary.
func (p postgres) findPrimary(ctx context.Context) (primaryServer, error) {
	living, _ := sortByLife(ctx, p.leaderHosts(), 3*dialTime)
	why := errors.New("none of LeaderHosts answers")
	for _, endpoint := range living {
		primary, err := p.identify(ctx, endpoint)
		if err == nil {
			err = p.notTheLeader(ctx, primary)
		}
		if err == nil {
			return primary, nil
		}
		if !serverSays(why, "FATAL") { // a refused login says more than a standby does
			why = err
		}
	}
	return primaryServer{}, fmt.Errorf("no primary answers: %w", why)
}

// identify fails unless the endpoint is a primary.
func (p postgres) identify(ctx context.Context, endpoint string) (primaryServer, error) {
	rows, err := p.askReplication(ctx, endpoint, "IDENTIFY_SYSTEM")
	if err != nil {
		return primaryServer{}, err
	}
	if len(rows) != 1 || len(rows[0]) < 3 {
		return primaryServer{}, fmt.Errorf("psql answers %q", rows)
	}
	f := rows[0]
	return primaryServer{endpoint, f[0], uint64(attr.Number(f[1])), lsnOrZero(f[2])}, nil
}

// askReplication sends commands of the replication protocol to the primary, for which any standby has the right.
func (p postgres) askReplication(ctx context.Context, endpoint string, commands ...string) ([][]string, error) {
	return p.askRemote(ctx, p.connectionTo(endpoint)+" dbname=replication replication=true", commands)
}

// askPrimary sends SQL to the primary. Its pg_hba.conf may forbid that.
func (p postgres) askPrimary(ctx context.Context, endpoint string, statements ...string) ([][]string, error) {
	return p.askRemote(ctx, p.connectionTo(endpoint), statements)
}

func (p postgres) askRemote(ctx context.Context, connection string, commands []string) (rows [][]string, err error) {
	err = host.Promptly(ctx, askTime, func(ctx context.Context) error {
		rows, err = p.psql(ctx, connection, commands...)
		return err
	})
	return rows, err
}
