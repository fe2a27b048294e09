// Package ports has every port on which Holdfast listens by default. Its tests check that no port has two uses, and
// that the firewall files in packaging/ and the manual agree with [All].
package ports

const (
	// Link is the port of a link whose address names none. Disks and Volumes follow a link's port.
	Link    = 7946
	Disks   = Link + 1
	Volumes = Link + 2

	// Site is the port of a replica's site whose address names none. SiteData follows a site's port.
	Site     = 7949
	SiteData = Site + 1
	Clusters = 7951

	// KernelLocks is the usual port of the kernel's lock manager, which firewalls know.
	KernelLocks = 21064
	// LockDaemon stays clear of the ports above, since those who move a site choose one near them.
	LockDaemon = 21065

	Metrics = 9946
	Arbiter = 7947
)

// FormerLockDaemon is the only port that the dlmd of older releases knows. It belongs to the sites: dlmd borrows it
// while another node needs that (docs/design/gfs2.md).
const FormerLockDaemon = Site

// A Machine is a kind of host. A port has one use on each.
type Machine string

const (
	OnNode    Machine = "node"
	OnArbiter Machine = "arbiter"
)

// A Port with its use.
type Port struct {
	Number   int
	Protocol string
	Machine  Machine
	// Service of firewalld and ufw that opens it. Empty: it is on loopback.
	Service string
	Use     string
}

// All ports.
var All = []Port{
	{Link, "udp", OnNode, "holdfast", "heartbeats"},
	{Link, "tcp", OnNode, "holdfast", "the replicated log and the API"},
	{Disks, "tcp", OnNode, "holdfast", "disks and volumes of shared disk groups"},
	{Volumes, "tcp", OnNode, "holdfast", "commands for shared disk groups, and cluster file systems"},
	{Site, "tcp", OnNode, "holdfast-site", "commands between the sites of a replica"},
	{SiteData, "tcp", OnNode, "holdfast-site", "replicated data"},
	{Clusters, "tcp", OnNode, "holdfast-site", "heartbeats and commands between clusters"},
	{LockDaemon, "tcp", OnNode, "holdfast-gfs2", "POSIX locks of GFS2"},
	{KernelLocks, "tcp", OnNode, "holdfast-gfs2", "the kernel's lock manager"},
	{Metrics, "tcp", OnNode, "", "metrics"},
	{Arbiter, "udp", OnArbiter, "holdfast-arbiter", "leases"},
	{Arbiter, "tcp", OnArbiter, "holdfast-arbiter", "votes"},
}
