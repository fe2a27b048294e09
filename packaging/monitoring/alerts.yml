# Prometheus alert rules for Holdfast. They assume one job for each cluster (docs/tasks/monitoring.md).
groups:
  - name: holdfast
    rules:
      - alert: HoldfastExporterDown
        expr: up == 0 and on (job) max_over_time(holdfast_up[1d])
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus does not reach {{ $labels.instance }}"
          description: "Check the machine, and run systemctl status holdfast-metrics there."
      - alert: HoldfastDaemonDown
        expr: holdfast_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.daemon }} does not answer on {{ $labels.instance }}"
          description: "Run holdfast doctor there."
      - alert: HoldfastNoQuorum
        expr: holdfast_cluster_quorum == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no quorum and runs no groups"
          description: "Run holdfast quorum show there."
      - alert: HoldfastServiceDown
        expr: >-
          max by (job) (holdfast_cluster_health{state="failed"}
          and on (job, instance) holdfast_cluster_quorum == 1) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A group of {{ $labels.job }} should run and does not"
          description: "Run holdfast status."
      - alert: HoldfastGroupNotOnline
        expr: max by (job, group, state) (holdfast_group_state{state!~"online|offline"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} stays {{ $labels.state }}"
          description: "Run holdfast explain group {{ $labels.group }}."
      - alert: HoldfastGroupFaultedOnNode
        expr: holdfast_group_faulted_here == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} cannot fail over to {{ $labels.instance }}"
          description: "Repair the cause, and run holdfast group clear {{ $labels.group }}."
      - alert: HoldfastGroupFrozen
        expr: max by (job, group) (holdfast_group_frozen) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is frozen and will not fail over"
          description: "When the work is done, run holdfast group unfreeze {{ $labels.group }}."
      - alert: HoldfastResourceRestarting
        expr: holdfast_resource_restarts > 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.resource }} restarts repeatedly on {{ $labels.instance }}"
          description: "Run holdfast explain resource {{ $labels.resource }}."
      - alert: HoldfastNodeDown
        expr: max by (job, node) (holdfast_node_state{state="running"}) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} is not in the cluster"
          description: "Run holdfast explain node {{ $labels.node }}."
      - alert: HoldfastNoFailureTolerated
        expr: max by (job) (holdfast_cluster_tolerated_failures) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The next node failure stops all groups of {{ $labels.job }}"
          description: "Run holdfast quorum show."
      - alert: HoldfastPointDown
        expr: holdfast_point_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use coordination point {{ $labels.point }}"
          description: "Run holdfast quorum show there."
      - alert: HoldfastLinkDown
        expr: holdfast_link_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} from {{ $labels.instance }} to {{ $labels.peer }} is down"
          description: "Run holdfast link list there."
      - alert: HoldfastLinkLossy
        expr: rate(holdfast_link_lost_heartbeats_total[5m]) > 0.01 * rate(holdfast_link_received_heartbeats_total[5m])
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} from {{ $labels.peer }} to {{ $labels.instance }} loses heartbeats"
          description: "Check the cable and the switch, and run holdfast link list."
      - alert: HoldfastCondition
        expr: >-
          max by (job, node, code) (holdfast_cluster_conditions{severity!="information", code!="group-frozen"}
          unless holdfast_cluster_conditions == holdfast_cluster_quiet_conditions) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} reports {{ $labels.code }} {{ $labels.node }}"
          description: "Run holdfast status."
      - alert: HoldfastCertificateExpires
        expr: holdfast_certificate_expiry_timestamp_seconds - time() < 21 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate on {{ $labels.instance }} ends within three weeks"
          description: "Run holdfast cluster security."
      - alert: HoldfastNotifierStuck
        expr: min by (job, notifier) (holdfast_notifier_pending_events) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Notifier {{ $labels.notifier }} does not deliver"
          description: "Run holdfast notifier list."
      - alert: HoldfastVolumeFailed
        expr: holdfast_volume_state{state="failed"} == 1
        labels: {severity: critical}
        annotations:
          summary: "Volume {{ $labels.volume }} has no complete copy"
          description: "Run holdfast volume show {{ $labels.volume }}."
      - alert: HoldfastBlocksLost
        expr: holdfast_volume_lost_blocks > 0
        labels: {severity: critical}
        annotations:
          summary: "Volume {{ $labels.volume }} has blocks of which no copy is right"
          description: "Run holdfast volume show {{ $labels.volume }}, and restore the data from a backup."
      - alert: HoldfastVolumeDegraded
        expr: holdfast_volume_state{state="degraded"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.volume }} lacks a copy"
          description: "Run holdfast volume show {{ $labels.volume }}."
      - alert: HoldfastSnapshotBroken
        expr: holdfast_snapshot_broken == 1
        labels: {severity: warning}
        annotations:
          summary: "Snapshot {{ $labels.snapshot }} has lost its content"
          description: "Run holdfast snapshot list."
      - alert: HoldfastSnapshotCacheFull
        expr: holdfast_snapshot_cache_used_bytes > 0.7 * holdfast_snapshot_cache_size_bytes
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Cache {{ $labels.cache }} is filling up, and does not grow"
          description: "Run holdfast snapshot cache list."
      - alert: HoldfastSnapshotsMissed
        expr: holdfast_snapshot_schedule_failing == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Schedule {{ $labels.schedule }} takes no snapshots"
          description: "Run holdfast snapshot schedule list."
      - alert: HoldfastBlocksRepaired
        expr: increase(holdfast_volume_repaired_blocks_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A disk of volume {{ $labels.volume }} returned wrong data"
          description: "Run holdfast volume scrub {{ $labels.volume }}, and check its disks."
      - alert: HoldfastDiskMissing
        expr: holdfast_disk_group_missing_disks > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Disk group {{ $labels.disk_group }} misses a disk"
          description: "Run holdfast dg show {{ $labels.disk_group }}."
      - alert: HoldfastDiskErrors
        expr: increase(holdfast_disk_errors_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Requests to {{ $labels.disk }} fail on {{ $labels.instance }}"
          description: "Run holdfast disk list there."
      - alert: HoldfastTaskStalled
        expr: changes(holdfast_task_done_bytes[15m]) == 0 and holdfast_task_paused == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} of {{ $labels.volume }} makes no progress"
          description: "Run holdfast task list."
      - alert: HoldfastFileSystemWaiting
        expr: max by (job, volume) (holdfast_fs_waiting) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Programs on all nodes wait for the file system {{ $labels.volume }}"
          description: "Run holdfast fs show {{ $labels.volume }} and holdfast volume show {{ $labels.volume }}."
      - alert: HoldfastFileSystemImpaired
        expr: holdfast_fs_impaired_here == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The mount of {{ $labels.volume }} on {{ $labels.instance }} is impaired"
          description: "Run holdfast fs show {{ $labels.volume }}."
      - alert: HoldfastReplicaFailed
        expr: holdfast_replica_failed == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The copy of {{ $labels.replica }} on {{ $labels.instance }} does not work"
          description: "Run holdfast replica status {{ $labels.replica }}."
      - alert: HoldfastReplicaTwoPrimaries
        expr: holdfast_replica_link_state{state="conflict"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.replica }} has another Primary at {{ $labels.site }}"
          description: "Run holdfast explain replica {{ $labels.replica }}."
      - alert: HoldfastReplicaDiffers
        expr: holdfast_replica_link_differs == 1
        labels: {severity: critical}
        annotations:
          summary: "The copy of {{ $labels.replica }} at {{ $labels.site }} differs"
          description: "Run holdfast replica verify {{ $labels.replica }} --site {{ $labels.site }}."
      - alert: HoldfastReplicaHoldsWrites
        expr: holdfast_replica_throttled == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes to {{ $labels.replica }} wait or fail"
          description: "Run holdfast explain replica {{ $labels.replica }}."
      - alert: HoldfastReplicaLinkDown
        expr: holdfast_replica_link_state{state=~"disconnected|stale"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The link of {{ $labels.replica }} to {{ $labels.site }} is {{ $labels.state }}"
          description: "Run holdfast explain replica {{ $labels.replica }}."
      - alert: HoldfastReplicaNotUsable
        expr: holdfast_replica_link_usable == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.site }} has no current usable copy of {{ $labels.replica }}"
          description: "Run holdfast explain replica {{ $labels.replica }}."
      - alert: HoldfastReplicaNotSynchronous
        expr: holdfast_replica_link_synchronous < holdfast_replica_link_synchronous_wanted
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A takeover of {{ $labels.replica }} may lose flushed writes"
          description: "Run holdfast explain replica {{ $labels.replica }}."
      - alert: HoldfastReplicaBehind
        expr: holdfast_replica_link_behind_seconds > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.site }} is more than five minutes behind with {{ $labels.replica }}"
          description: "Run holdfast replica advise {{ $labels.replica }}."
      - alert: HoldfastReplicaLogFilling
        expr: >-
          holdfast_replica_log_used_bytes > 0.8 * holdfast_replica_log_size_bytes
          or holdfast_replica_log_full_in_seconds < 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The log of {{ $labels.replica }} is filling up"
          description: "Run holdfast replica status {{ $labels.replica }}."
