package monitoring

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/common/expfmt"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/health"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// freshFor is how long a survey answers further scrapes: whoever reaches the port must not keep the daemons busy.
const freshFor = time.Second

// Handler serves the machine's metrics at /metrics.
func (m Machine) Handler(ctx context.Context) http.Handler {
	var mu sync.Mutex
	var last *survey
	var at time.Time
	metrics := registry(func() *survey {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(at) >= freshFor {
			last = m.survey(ctx)
			at = time.Now()
		}
		return last
	})
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(metrics, promhttp.HandlerOpts{MaxRequestsInFlight: 8}))
	mux.Handle("/node/{group}", m.answerBalancer(false))
	mux.Handle("/cluster/{group}", m.answerBalancer(true))
	return mux
}

// WriteMetrics writes the machine's metrics in Prometheus' text format.
func (m Machine) WriteMetrics(ctx context.Context, w io.Writer) error { return m.survey(ctx).write(w) }

func (s *survey) write(w io.Writer) error {
	families, err := registry(func() *survey { return s }).Gather()
	for i := 0; err == nil && i < len(families); i++ {
		_, err = expfmt.MetricFamilyToText(w, families[i])
	}
	return err
}

func registry(take func() *survey) *prometheus.Registry {
	c := collector{take, map[string]*prometheus.Desc{}}
	for _, s := range table {
		for _, m := range s.metrics {
			name, labels := s.split(m)
			c.descs[name] = prometheus.NewDesc(prefix+name, m.help, labels, nil)
		}
	}
	r := prometheus.NewRegistry()
	r.MustRegister(c)
	return r
}

type collector struct {
	take  func() *survey
	descs map[string]*prometheus.Desc
}

func (c collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		out <- d
	}
}

func (c collector) Collect(out chan<- prometheus.Metric) {
	s, all := c.take(), samples{values: map[series]float64{}}
	for daemon, err := range s.daemons {
		all.of(daemon).flag("up", err == nil)
	}
	for daemon, f := range s.footprints {
		one := all.of(daemon)
		one.add("daemon_threads", float64(f.Threads))
		one.add("daemon_open_files", float64(f.OpenFiles))
		one.add("daemon_resident_bytes", float64(f.ResidentBytes))
		if f.Goroutines > 0 { // the daemon itself has answered
			one.add("daemon_goroutines", float64(f.Goroutines))
			one.add("daemon_heap_bytes", float64(f.HeapBytes))
		}
	}
	if s.status != nil && s.daemons["clusterd"] == nil {
		s.clusterMetrics(all)
	}
	if s.status.GetSource().GetQuorum() { // what a node last knew would look like the present
		s.groupMetrics(all)
		s.clusterFSMetrics(all)
	}
	s.volumeMetrics(all)
	s.snapshotMetrics(all)
	s.replicaMetrics(all)
	for k, v := range all.values {
		out <- prometheus.MustNewConstMetric(c.descs[k.name], typeOf(k.name), v, k.labels[:k.count]...)
	}
}

type series struct {
	name   string
	labels [3]string
	count  int
}

// samples adds values under some labels. Values of the same series add up: a duplicate would fail the whole scrape.
type samples struct {
	values map[series]float64
	series
}

func (s samples) of(labels ...string) samples {
	s.count += copy(s.labels[s.count:], labels)
	return s
}

func (s samples) add(name string, v float64) {
	s.name = name
	s.values[s.series] += v
}

func (s samples) flag(name string, set bool) {
	s.add(name, 0)
	if set {
		s.add(name, 1)
	}
}

// state adds a series for each value of an enumeration, so that none comes and goes.
func (s samples) state(name string, e protoreflect.Enum) {
	values := e.Descriptor().Values()
	for i := 1; i < values.Len(); i++ {
		n := values.Get(i).Number()
		s.of(protoyaml.EnumName(e.Type().New(n))).flag(name, n == e.Number())
	}
}

func (s *survey) clusterMetrics(all samples) {
	source := s.status.GetSource()
	all.of(s.status.GetCluster(), source.GetNode(), source.GetVersion()).add("info", 1)
	all.flag("cluster_quorum", source.GetQuorum())
	all.flag("cluster_leader", source.GetLeader() == source.GetNode())
	all.state("cluster_health", s.status.GetHealth())
	all.add("cluster_members", float64(len(s.cluster.GetMembers())))
	all.add("cluster_tolerated_failures", float64(s.cluster.GetTolerates()))
	all.add("cluster_epoch", float64(s.status.GetEpoch()))
	all.add("cluster_config_revision", float64(s.status.GetConfigRevision()))
	all.add("cluster_applied_index", float64(source.GetAppliedIndex()))
	all.add("cluster_peerinact_seconds", s.cluster.GetEffectiveTimers().GetPeerinact().AsDuration().Seconds())
	all.add("cluster_operations", float64(len(s.status.GetOperations())))
	for _, c := range s.status.GetConditions() {
		one := all.of(c.GetCode(), protoyaml.EnumName(c.GetSeverity()), c.GetNode())
		one.add("cluster_conditions", 1)
		one.flag("cluster_quiet_conditions", c.GetAcknowledged() != nil || c.GetInVerdict())
	}
	expiry := func(certificate string, ms int64) {
		if ms != 0 {
			all.of(certificate).add("certificate_expiry_timestamp_seconds", float64(ms)/1e3)
		}
	}
	expiry("authority", s.security.GetAuthorityEndsMs())
	for _, n := range s.security.GetNodes() {
		if n.GetNode() == source.GetNode() {
			expiry("node", n.GetCertificateEndsMs())
		}
	}
	for _, p := range s.quorum.GetPoints() {
		all.of(p.GetPoint().GetName()).flag("point_up", p.GetReachable() && !p.GetAbstains())
	}
	for _, n := range s.notifiers {
		all.of(n.GetName()).add("notifier_pending_events", float64(n.GetPending()))
	}
	for _, l := range s.links {
		one := all.of(l.GetNode(), l.GetLink())
		one.add("link_rejected_packets_total", float64(l.GetForged()+l.GetReplayed()+l.GetMalformed()))
		if l.GetNode() == "" { // no link: it counts packets that came from no member
			continue
		}
		one.flag("link_up", l.GetState() == v1.LinkState_LINK_STATE_UP)
		one.add("link_round_trip_seconds", l.GetRoundTripP99().AsDuration().Seconds())
		one.add("link_sent_heartbeats_total", float64(l.GetSent()))
		one.add("link_received_heartbeats_total", float64(l.GetReceived()))
		one.add("link_lost_heartbeats_total", float64(l.GetLost()))
		one.add("link_failures_total", float64(l.GetFailures()))
	}
}

func (s *survey) groupMetrics(all samples) {
	self := s.status.GetSource().GetNode()
	for _, n := range s.status.GetNodes() {
		all.of(n.GetName()).state("node_state", n.GetPhase())
		all.of(n.GetName()).flag("node_frozen", n.GetFrozen())
	}
	for _, g := range s.status.GetGroups() {
		one := all.of(g.GetName())
		one.state("group_state", g.GetState())
		one.flag("group_frozen", g.GetFrozen())
		one.flag("group_held_offline", g.GetHeldOffline())
		for _, on := range g.GetNodes() {
			if on.GetNode() == self {
				one.flag("group_online_here", on.GetState() == v1.GroupState_GROUP_STATE_ONLINE)
				one.flag("group_faulted_here", on.GetFaulted())
			}
		}
	}
	for _, r := range s.resources {
		for _, on := range r.GetNodes() {
			if one, st := all.of(r.GetGroup(), r.GetResource().GetName()), on.GetStatus(); on.GetNode() == self {
				one.state("resource_state", max(st.GetState(), v1.ResourceState_RESOURCE_STATE_UNKNOWN))
				one.add("resource_restarts", float64(st.GetRestarts()))
				one.add("resource_monitor_seconds", float64(st.GetMonitorAverageMs())/1e3)
				one.space(st.GetSpace())
			}
		}
	}
}

func (s *survey) volumeMetrics(all samples) {
	for _, g := range s.diskGroups {
		one := all.of(g.GetName())
		one.add("disk_group_size_bytes", float64(g.GetSize()))
		one.add("disk_group_free_bytes", float64(g.GetFree()))
		one.add("disk_group_disks", float64(g.GetDisks()))
		one.add("disk_group_missing_disks", float64(g.GetDisksMissing()))
	}
	for _, v := range s.volumes {
		if v.GetRole() == states.VolumeSnapshot && len(v.GetPlexes()) == 0 {
			continue // one that breaks must not raise the alert of a lost volume
		}
		one := all.of(v.GetGroup() + "/" + v.GetName())
		one.state("volume_state", v.GetState())
		one.add("volume_size_bytes", float64(v.GetSize()))
		one.add("volume_repaired_blocks_total", float64(v.GetHealed()))
		one.add("volume_lost_blocks", float64(v.GetLost()))
		for _, p := range v.GetPlexes() {
			one.add("volume_out_of_sync_bytes", float64(p.GetMissing()))
		}
		one.add("volume_clients", 0)
		for _, e := range v.GetExports() {
			one.add("volume_clients", float64(e.GetClients()))
		}
	}
	for _, v := range s.dataPath.GetVolumes() {
		all.of(v.GetTable().GetName()).io("volume", v.GetCounters())
	}
	for _, d := range s.dataPath.GetDisks() {
		one := all.of(d.GetPath())
		one.flag("disk_up", d.GetError() == "")
		one.add("disk_size_bytes", float64(d.GetSize()))
		one.io("disk", d.GetCounters())
	}
	for _, t := range s.tasks {
		one := all.of(t.GetId(), t.GetKind(), t.GetVolume())
		one.add("task_size_bytes", float64(t.GetTotal()))
		one.add("task_done_bytes", float64(t.GetDone()))
		one.flag("task_paused", t.GetPaused())
	}
}

func (s *survey) snapshotMetrics(all samples) {
	for _, x := range s.snapshots.GetSnapshots() {
		one := all.of(x.Group+"/"+x.Name, x.Group+"/"+x.Source)
		one.flag("snapshot_broken", x.State == states.SnapshotBroken || x.State == states.SnapshotDamaged)
		one.add("snapshot_used_bytes", float64(x.Used))
		one.add("snapshot_changed_bytes", float64(x.Changed))
		one.add("snapshot_timestamp_seconds", float64(x.Taken.GetSeconds()))
	}
	for _, c := range s.snapshots.GetCaches() {
		one := all.of(c.Group + "/" + c.Name)
		one.add("snapshot_cache_used_bytes", float64(c.Used))
		one.add("snapshot_cache_size_bytes", float64(c.Size))
		one.add("snapshot_cache_limit_bytes", float64(c.Limit))
	}
	for _, r := range s.snapshots.GetSchedules() {
		all.of(r.Group+"/"+r.Name).flag("snapshot_schedule_failing", r.Failure != "")
	}
}

func (s samples) io(of string, c *iodpb.Counters) {
	transfers := func(operation string, requests, bytes, microseconds int64) {
		s.of(operation).add(of+"_requests_total", float64(requests))
		s.of(operation).add(of+"_bytes_total", float64(bytes))
		s.of(operation).add(of+"_request_seconds_total", float64(microseconds)/1e6)
	}
	transfers("read", c.GetReads(), c.GetReadBytes(), c.GetReadTime())
	transfers("write", c.GetWrites(), c.GetWriteBytes(), c.GetWriteTime())
	s.of("flush").add(of+"_requests_total", float64(c.GetFlushes()))
	s.of("zero").add(of+"_requests_total", float64(c.GetZeroes()))
	s.add(of+"_errors_total", float64(c.GetErrors()))
	s.add(of+"_requests_in_flight", float64(c.GetInFlight()))
}

func (s samples) space(room *v1.FileSpace) {
	if room == nil {
		return
	}
	one := s.of(room.GetPath())
	one.add("mount_size_bytes", float64(room.GetSizeBytes()))
	one.add("mount_free_bytes", float64(room.GetFreeBytes()))
	one.add("mount_inodes", float64(room.GetInodes()))
	one.add("mount_free_inodes", float64(room.GetFreeInodes()))
	if left, inSight := health.TimeLeft(room); inSight {
		one.add("mount_time_left_seconds", left.Seconds())
	}
}
