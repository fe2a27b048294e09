package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/guest/virt"
)

// drillLibvirt checks that this node could start the domain, and could send it to the other members.
func drillLibvirt(ctx context.Context, a map[string]string, f *host.Findings) {
	var local []string
	var tie string
	var obstacle error
	err := domain{a: a}.with(ctx, func(c *virt.Domain) error {
		for _, err := range c.Check(ctx) {
			f.Missing("%v", err)
		}
		if c.Autostarts() {
			f.Fails("%s", autostartAdvice(a))
		}
		drillAccess(c, f)
		paths, err := c.Written()
		if err != nil {
			return err
		}
		drillDisks(ctx, a, paths, f)
		drillBackingFiles(ctx, a, c.Layered(), f)
		drillMemories(ctx, a, c.Memories(), f)
		drillUUID(ctx, c.UUID(), f)
		media, err := c.Media()
		if err != nil {
			return err
		}
		written, err := c.WrittenNow()
		if err != nil {
			return err
		}
		if a["OwnDisks"] != "true" {
			f.Disks[state.WrittenKey] = strings.Join(written, "\n")
		}
		tie, obstacle = c.Tie(), checkNoOwnDisk(a, written)
		attached, err := c.AttachedLive()
		for _, path := range localFiles(attached) {
			if slices.Contains(written, path) {
				local = append(local, path)
			} else {
				media = append(media, path)
			}
		}
		noteFiles(ctx, f, state.MediaKey, localFiles(media))
		return err
	})
	if err != nil {
		f.Missing("%v", err)
	} else if len(f.Bad) == 0 {
		f.OK("domain %s is defined here, and its memory, disks and bridges are here", a["Domain"])
	}
	if tie != "" {
		obstacle = errors.New("it has " + tie)
	}
	if obstacle != nil {
		f.Unready = fmt.Sprintf("%s: %v", state.CannotMigrateAsItIs, obstacle)
		f.Obstacle = &v1.MigrationObstacle{Inherent: true}
		f.OK("a failover or reboot boots it anew: %s", f.Unready)
		return
	}
	drillTargets(ctx, a, local, f)
}

// drillUUID notes the domain's UUID, and compares it with the running one's. libvirt refuses to migrate to another.
func drillUUID(ctx context.Context, uuid string, f *host.Findings) {
	f.Disks[state.HardwareKey] = uuid
	status, _ := runningElsewhere(ctx, f)
	if running := status.GetDisks()[state.HardwareKey]; running != "" && running != uuid {
		f.Disks[state.ArrivalKey] = fmt.Sprintf("it runs with the UUID %s, but is defined with %s there: "+
			"undefine it there, and copy the definition with virsh dumpxml", running, uuid)
	}
}

// drillAccess checks that QEMU's user gets to the domain's files.
func drillAccess(c *virt.Domain, f *host.Findings) {
	paths, uid := c.Opened()
	account, err := user.LookupId(strconv.Itoa(uid))
	if err != nil || uid == 0 {
		return
	}
	for _, path := range paths {
		f.WayTo(path)
	}
	f.ReachableBy(account.Username)
}

func localFiles(paths []string) []string {
	return slices.DeleteFunc(paths, func(path string) bool { return !qemu.IsLocalFile(path) })
}

func autostartAdvice(a map[string]string) string {
	return "libvirt starts it when this node boots; run: virsh autostart --disable " + a["Domain"]
}

// drillTargets notes the members that libvirt could not reach. It skips nodes that are away or leave. local are
// files of this node that the running domain writes, and its definition lacks.
func drillTargets(ctx context.Context, a map[string]string, local []string, f *host.Findings) {
	if neverMigrates(ctx, f) {
		return
	}
	var unreachable, targets []string
	for _, node := range f.Nodes {
		if node == f.Host.Node || !isRunning(ctx, f.Host, node) {
			continue
		}
		err := reachLibvirt(ctx, migrateURI(a, node), f)
		if err == nil && len(local) > 0 {
			err = fmt.Errorf("it runs with %s, which is not on shared storage and not in its definition: detach that, "+
				"or add it to the definition on each node", local[0])
		}
		if err != nil {
			unreachable = append(unreachable, fmt.Sprintf("%s: %v", state.CannotMigrateTo(node), err))
			targets = append(targets, node)
		}
	}
	if len(unreachable) > 0 {
		f.Unready = strings.Join(unreachable, "; ")
		f.Obstacle = &v1.MigrationObstacle{Targets: targets}
		f.OK("it could start, but %s", f.Unready)
	}
}

func neverMigrates(ctx context.Context, f *host.Findings) (never bool) {
	if f.Host.Cluster == nil {
		return false
	}
	_ = f.Host.Cluster.Read(ctx, func(s *statepb.State) { never = state.NeverMigrates(s, f.Key.Group) })
	return never
}

func isRunning(ctx context.Context, h *host.Host, node string) (running bool) {
	if h.Cluster == nil {
		return false
	}
	_ = h.Cluster.Read(ctx, func(s *statepb.State) {
		running = s.GetNodeStatus()[node].GetPhase() == statepb.NodePhase_NODE_PHASE_RUNNING
	})
	return running
}

// reachTimeout limits the connection to another node's ssh or libvirt.
const reachTimeout = 10 * time.Second

// libvirtPorts are libvirt's defaults for its transports over TCP.
var libvirtPorts = map[string]string{"qemu+tls": "16514", "qemu+tcp": "16509"}

// reachLibvirt tries the way that a migration to a URI would take. Every failure counts.
func reachLibvirt(ctx context.Context, uri string, f *host.Findings) error {
	u, err := url.Parse(uri)
	switch {
	case err != nil:
		return err
	case u.Scheme == "qemu+ssh" && u.RawQuery == "": // parameters may name another key or program
		return logIn(ctx, host.Place{Host: f.Host, Group: f.Key.Group, Resource: f.Key.Resource}, u)
	case libvirtPorts[u.Scheme] != "":
		f.Unchecked("whether libvirt at %s accepts this node", u.Host)
		dialer := net.Dialer{Timeout: reachTimeout}
		conn, err := dialer.DialContext(ctx, "tcp",
			net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), libvirtPorts[u.Scheme])))
		if err != nil {
			return err
		}
		return conn.Close()
	}
	f.Unchecked("the connection to %s", uri)
	return nil
}

// logIn runs ssh as libvirt would.
func logIn(ctx context.Context, p host.Place, u *url.URL) error {
	ssh, err := host.Installed("ssh")
	if err != nil {
		return errors.New("this node has no ssh")
	}
	target := url.URL{Scheme: "ssh", User: u.User, Host: u.Host}
	timeout := fmt.Sprintf("ConnectTimeout=%.0f", reachTimeout.Seconds())
	argv := []string{ssh, "-o", "BatchMode=yes", "-o", timeout, "--", target.String(), "true"}
	o, err := p.Run(ctx, host.Launch{Argv: argv, Output: 4096})
	if err != nil || o.Status == 0 {
		return err
	}
	lines := strings.Split(strings.TrimSpace(o.Output), "\n")
	return fmt.Errorf("root's ssh to %s says %q", u.Host, strings.TrimSpace(lines[len(lines)-1]))
}
