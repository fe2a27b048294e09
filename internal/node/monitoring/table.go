package monitoring

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// A section of the reference page. Its metrics share their labels.
type section struct {
	title, about string
	labels       string
	metrics      []metric
}

// A metric's name lacks the prefix, and may have labels of its own behind it. Names that end in _total are counters.
type metric struct{ name, help string }

const prefix = "holdfast_"

// table of all metrics; docs/reference/metrics.md is generated from it.
var table = []section{
	{"Machine", "", "", []metric{
		{"up daemon", "1 if the daemon answers. Daemons that this machine does not use are left out."},
		{"info cluster node version", "Always 1; names the cluster, this node and clusterd's version."},
		{"certificate_expiry_timestamp_seconds certificate", "When the certificate of the node or the authority ends."},
	}},
	{"Daemons", "None of these should grow for days under the same load. " +
		"guard and volumed tell neither goroutines nor heap.", "daemon",
		[]metric{
			{"daemon_goroutines", "Goroutines."},
			{"daemon_threads", "Threads."},
			{"daemon_open_files", "Open files and sockets."},
			{"daemon_resident_bytes", "Memory in use, with the pages of the program, which all daemons share."},
			{"daemon_heap_bytes", "What the last garbage collection has found in use."},
		}},
	{"Cluster", "As this node sees it.", "", []metric{
		{"cluster_quorum", "1 if this node has a lease and knows a leader."},
		{"cluster_leader", "1 if this node leads."},
		{"cluster_health state", "1 for the verdict of holdfast status: healthy, degraded or failed."},
		{"cluster_members", "Nodes in the view."},
		{"cluster_tolerated_failures", "Nodes that may fail at once."},
		{"cluster_epoch", "Number of the view; it grows with each change of membership."},
		{"cluster_config_revision", "Revision of the configuration."},
		{"cluster_applied_index", "Newest entry of the log that this node has applied."},
		{"cluster_peerinact_seconds", "Silence after which a node is suspected."},
		{"cluster_operations", "Operations that are running."},
		{"cluster_conditions code severity node", "Conditions that holdfast status lists."},
		{"cluster_quiet_conditions code severity node",
			"Those of them that need no alert of their own: they are acknowledged, or cluster_health stands for them."},
		{"point_up point", "1 if this node can use the coordination point."},
		{"notifier_pending_events notifier", "Events that wait for delivery."},
	}},
	{"Nodes", "Only nodes with a quorum report these.", "node", []metric{
		{"node_state state", "1 for the node's state: down, joining, running, leaving or faulted."},
		{"node_frozen", "1 if the node takes no groups."},
	}},
	{"Groups", "Only nodes with a quorum report these.", "group", []metric{
		{"group_state state",
			"1 for the group's state: unknown, offline, online, partial, starting, stopping or faulted."},
		{"group_frozen", "1 if the group does not fail over because it is frozen."},
		{"group_held_offline", "1 if an administrator took the group offline."},
		{"group_online_here", "1 if the group is online on this node."},
		{"group_faulted_here", "1 if the group can't return to this node until it is cleared."},
	}},
	{"Resources", "Each node reports its own, while it has a quorum.", "group resource", []metric{
		{"resource_state state", "1 for the resource's state: unknown, offline, online or faulted."},
		{"resource_restarts", "Restarts in place within confInterval."},
		{"resource_monitor_seconds", "Average time of recent monitors."},
	}},
	{"Mounts", "The node that mounts a file system reports it, or the one that serves a cluster file system. " +
		"The values move in steps of 1 % of the size.", "group resource path", []metric{
		{"mount_size_bytes", "Size, without what is reserved for root."},
		{"mount_free_bytes", "Space that a service can still use."},
		{"mount_inodes", "Inodes; 0 if there is no limit."},
		{"mount_free_inodes", "Free inodes."},
		{"mount_time_left_seconds", "Time until space or inodes run out at the recent rate. Absent beyond a week."},
	}},
	{"Cluster file systems", "Only nodes with a quorum report these. Each is named by its volume.", "volume", []metric{
		{"fs_mounts", "Nodes that mount it."},
		{"fs_mounted_here", "1 if this node mounts it."},
		{"fs_served_here", "1 if this node serves it."},
		{"fs_waiting", "1 if programs on all nodes wait for a server. The disk group's master adds a failed volume."},
		{"fs_impaired_here", "1 if programs on this node wait, can't reach the mount, or have lost writes."},
	}},
	{"Links", "From this node to each peer. Counters start anew with guard.", "peer link", []metric{
		{"link_up", "1 if heartbeats pass both ways without trouble."},
		{"link_round_trip_seconds", "99th percentile of recent round trips."},
		{"link_sent_heartbeats_total", "Heartbeats sent."},
		{"link_received_heartbeats_total", "Heartbeats received."},
		{"link_lost_heartbeats_total", "Heartbeats of the peer that did not arrive."},
		{"link_rejected_packets_total", "Packets that were forged, replayed or malformed."},
		{"link_failures_total", "Times that the link went down."},
	}},
	{"Disk groups", "The machine that has imported a disk group reports it.", "disk_group", []metric{
		{"disk_group_size_bytes", "Space of all disks."},
		{"disk_group_free_bytes", "Space that no volume uses."},
		{"disk_group_disks", "Disks in the group."},
		{"disk_group_missing_disks", "Disks that can't be found."},
	}},
	{"Volumes", "Volumes are named GROUP/VOLUME. Counters start anew with iod.", "volume", append([]metric{
		{"volume_state state", "1 for the volume's state: healthy, degraded, syncing, stopped or failed."},
		{"volume_size_bytes", "Size of the volume."},
		{"volume_out_of_sync_bytes", "What its copies lack, added up."},
		{"volume_clients", "Clients of its exports and devices."},
		{"volume_repaired_blocks_total", "Blocks with a wrong checksum that another copy has repaired."},
		{"volume_lost_blocks", "Blocks of which no copy is right."},
	}, ioMetrics("volume")...)},
	{"Disks", "The disks that this machine's iod uses, by path.", "disk", append([]metric{
		{"disk_up", "1 if the disk is open."},
		{"disk_size_bytes", "Size of the disk."},
	}, ioMetrics("disk")...)},
	{"Snapshots", "", "", []metric{
		{"snapshot_broken snapshot source", "1 if its content is lost, or a part of it."},
		{"snapshot_used_bytes snapshot source", "What it takes of its cache or disks."},
		{"snapshot_changed_bytes snapshot source", "How much of the source has changed since."},
		{"snapshot_timestamp_seconds snapshot source", "When it was taken."},
		{"snapshot_cache_used_bytes cache", "What snapshots take of the cache."},
		{"snapshot_cache_size_bytes cache", "Size of the cache."},
		{"snapshot_cache_limit_bytes cache", "Size up to which it grows by itself."},
		{"snapshot_schedule_failing schedule", "1 if the schedule's last turn has failed."},
	}},
	{"Replicas", "Each site reports its own copy, named GROUP/NAME.", "replica", []metric{
		{"replica_primary", "1 if this site is the Primary."},
		{"replica_term", "Number that each change of roles raises."},
		{"replica_failed", "1 if this copy does not work."},
		{"replica_usable", "1 if the volumes here are a state that a Primary had."},
		{"replica_throttled", "1 if a protection makes writes wait or fail."},
		{"replica_frozen", "1 if an in-band message holds the volumes still."},
		{"replica_log_size_bytes", "Size of the log."},
		{"replica_log_used_bytes", "What the slowest Secondary still needs of it."},
		{"replica_log_full_in_seconds", "When it is full at the present rates. Absent while it does not fill."},
		{"replica_logged_bytes_total", "What the log has taken since the replica was created."},
		{"replica_writes_total", "Writes since then."},
		{"replica_unapplied_bytes", "What the log has, and the volumes do not."},
	}},
	{"Replica links", "From a Primary to each Secondary, and from a Secondary to its Primary. `site` is the other end.",
		"replica site", []metric{
			{"replica_link_state state",
				"1 for its state: replicating, resynchronising, disconnected, paused, stopped, stale or conflict."},
			{"replica_link_usable", "1 if the other site's copy was usable when it last answered."},
			{"replica_link_synchronous", "1 if flushes wait for the Secondary."},
			{"replica_link_synchronous_wanted", "1 if the settings ask for that."},
			{"replica_link_differs", "1 if the last verification found differences."},
			{"replica_link_behind_bytes", "What the Secondary lacks of the log."},
			{"replica_link_behind_seconds", "Age of the oldest write that it lacks. Only the Primary knows it."},
			{"replica_link_resync_bytes", "What a resynchronisation still has to compare."},
			{"replica_link_round_trip_seconds", "Time of a round trip."},
			{"replica_link_connects_total", "Connections that were made."},
			{"replica_link_data_bytes_total direction", "Bytes sent and received, before compression."},
			{"replica_link_wire_bytes_total direction", "The same on the wire."},
		}},
	{"Tasks", "Copies, recoveries and scrubs, while they run.", "task kind volume", []metric{
		{"task_size_bytes", "What the task has to do in all."},
		{"task_done_bytes", "What it has done."},
		{"task_paused", "1 if it is paused."},
	}},
}

func ioMetrics(of string) []metric {
	return []metric{
		{of + "_requests_total operation", "Requests: read, write, flush or zero."},
		{of + "_bytes_total operation", "Bytes of reads and of writes."},
		{of + "_request_seconds_total operation", "Time that reads and writes took."},
		{of + "_errors_total", "Requests that failed."},
		{of + "_requests_in_flight", "Requests that are under way."},
	}
}

// split a metric of this section into its name and all its labels.
func (s section) split(m metric) (name string, labels []string) {
	name, own, _ := strings.Cut(m.name, " ")
	return name, strings.Fields(s.labels + " " + own)
}

func typeOf(name string) prometheus.ValueType {
	if strings.HasSuffix(name, "_total") {
		return prometheus.CounterValue
	}
	return prometheus.GaugeValue
}
