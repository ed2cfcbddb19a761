# Alert rules for Redis and Valkey, as a cluster or with Sentinels. Load this file with rule_files in prometheus.yml.
# The rules need the labels of `shardwright targets`, and job_name: redis in prometheus.yml.
# On Kubernetes, they also go by namespace: clusters in two namespaces may have the same name.
groups:
  - name: shardwright
    rules:
      # Also fires if cluster-require-full-coverage is off. The state of the cluster is ok then, although slots are missing.
      - alert: RedisSlotsNotServed
        expr: min by (namespace, cluster) (redis_cluster_slots_ok{shard!=""}) < 16384
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: only {{ $value }} of 16384 slots are served"
          action: shardwright verify

      # For each shard: a cluster has one primary in each.
      - alert: RedisTwoPrimaries
        expr: count by (namespace, cluster, shard) (redis_instance_info{role="master", shard!=""}) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }} {{ $labels.shard }}: {{ $value }} servers say that they are the primary"
          action: shardwright verify

      # If only the exporter of the primary is down, its replicas still have a link to it.
      - alert: RedisNoPrimary
        expr: >-
          count by (namespace, cluster, shard) (up{job="redis", shard!=""})
          unless on (namespace, cluster, shard) redis_instance_info{role="master"}
          unless on (namespace, cluster, shard) redis_master_link_up == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }} {{ $labels.shard }}: no server says that it is the primary"
          action: shardwright verify

      # Shards that have only one server in cluster.yml are left out.
      - alert: RedisNoReplicaInSync
        expr: >-
          count by (namespace, cluster, shard) (up{job="redis", shard!=""}) > 1
          and on (namespace, cluster, shard) redis_instance_info{role="master"}
          unless on (namespace, cluster, shard) redis_connected_slave_lag_seconds{slave_state="online"} < 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }} {{ $labels.shard }}: no replica has the latest data"
          action: shardwright verify

      # A pod that is Pending or deleted is no target, so it is not even down. But the others still know it.
      # They also know the spares that redirect clients. Those have no shard, and know other nodes, or did until they went down.
      - alert: RedisMemberMissing
        expr: >-
          max by (namespace, cluster) (redis_cluster_known_nodes{shard!=""} or redis_sentinel_master_slaves + 1)
          - count by (namespace, cluster) (
            up{job="redis", shard!=""}
            or up{job="redis"} and on (namespace, instance) last_over_time(redis_cluster_known_nodes{shard=""}[1d]) > 1
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} of its servers are not among the targets of Prometheus"
          action: shardwright status

      # In a cluster, Valkey 9 also counts errors when it loads old slot moves. There, a command with data must have failed, too.
      # Each Valkey gives the redis_version 7.2.4. Older exporters have no valkey_version.
      - alert: RedisReplicaDiffers
        expr: >-
          redis_unexpected_error_replies > 0
          and on (namespace, instance) redis_instance_info{role="slave"}
          unless on (namespace, instance) (
          redis_instance_info{redis_version="7.2.4", valkey_version!~"[78][.].*"}
          and on (namespace, instance) redis_cluster_enabled == 1
          unless on (namespace, instance)
          redis_commands_failed_calls_total{cmd=~"[a-z]*(add|claim|decr|del|flush|incr|insert|merge|move|pop|push|rem|rename|set|store|trim)[a-z-]*|append|bitfield|bitop|copy|georadius(bymember)?|h?getex|h?p?expire(at)?|h?persist|select|sort|swapdb|unlink|xack|xgroup.*|function.(delete|flush|load|restore)|.*[.].*"} > 0
          )
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} could not run commands of its primary, so it has other data"
          action: shardwright verify

      - alert: RedisNodesDisagree
        expr: >-
          max by (namespace, cluster) (redis_cluster_known_nodes{shard!=""})
          != min by (namespace, cluster) (redis_cluster_known_nodes{shard!=""})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the nodes do not all know each other"
          action: shardwright verify

      - alert: SentinelsDisagree
        expr: >-
          count by (namespace, cluster, master_name)
          (count by (namespace, cluster, master_name, master_address) (redis_sentinel_master_status)) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: the Sentinels name {{ $value }} different primaries"
          action: shardwright verify

      - alert: SentinelsCannotFailOver
        expr: min by (namespace, cluster, master_name) (redis_sentinel_master_ckquorum_status) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: a Sentinel reaches too few others to replace the primary"
          action: shardwright verify

      # The server does not answer its exporter.
      - alert: RedisDown
        expr: redis_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the server or Sentinel behind {{ $labels.instance }} does not answer"
          action: shardwright status

      # Nothing is known about the server.
      - alert: RedisExporterDown
        expr: up{job="redis"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the exporter {{ $labels.instance }} does not answer"
          action: shardwright deploy

      # Only if the server evicts nothing: else it is normal that its memory is full. Without maxmemory, there is no limit.
      - alert: RedisMemoryAlmostFull
        expr: >-
          redis_memory_used_bytes / (redis_memory_max_bytes > 0) > 0.9
          and on (namespace, instance) redis_instance_info{maxmemory_policy="noeviction"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxmemory"
          action: shardwright status

      - alert: RedisNotSaving
        expr: redis_rdb_last_bgsave_status == 0 or redis_aof_last_write_status == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: the server behind {{ $labels.instance }} can't write its data to disk"
          action: look at its log and its disk

      # Under any policy. Writes that wait in a pause are not counted.
      - alert: RedisRefusesWrites
        expr: >-
          sum without (err) (increase(redis_errors_total{err=~"OOM|MISCONF|NOREPLICAS"}[2m])) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} refuses writes"
          action: shardwright status

      # The following rules warn while clients are still served. A read with CLIENT TRACKING takes roughly 40 bytes.
      - alert: RedisMemoryHeld
        expr: >-
          (redis_mem_clients_normal + redis_memory_used_scripts_bytes) / (redis_memory_max_bytes > 0) > 0.25
          or redis_tracking_total_items * 40 / (redis_memory_max_bytes > 0) > 0.25
          or redis_mem_cluster_links_bytes / (redis_memory_max_bytes > 0) > 0.25
          or (redis_repl_backlog_history_bytes > 2^24) / (redis_memory_max_bytes > 0) > 0.25
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} uses over a quarter of maxmemory for other things than keys"
          action: shardwright status

      # If the exporter does not report the limit, this assumes the default of 10,000.
      - alert: RedisClientsNearLimit
        expr: >-
          redis_connected_clients / redis_max_clients > 0.9
          or (redis_connected_clients > 9000 <= 10000 unless redis_max_clients)
          or increase(redis_rejected_connections_total[5m]) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} is at or near maxclients"
          action: shardwright status

      # The append-only file grows until the disk is full.
      - alert: RedisRewriteFails
        expr: >-
          redis_aof_last_bgrewrite_status == 0 and redis_aof_enabled == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} can't rewrite its append-only file"
          action: shardwright status

      # It allows 5 minutes, and a second for each 10 MB.
      - alert: RedisSaveStuck
        expr: >-
          redis_rdb_current_bgsave_duration_sec > 300 + redis_memory_used_bytes / 1e7
          or redis_aof_current_rewrite_duration_sec > 300 + redis_memory_used_bytes / 1e7
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} has been saving for {{ $value | humanizeDuration }}"
          action: shardwright status

      - alert: RedisStalls
        expr: >-
          max without (event_name) (redis_latency_spike_duration_seconds >= 0.5 and time() - redis_latency_spike_last < 240)
          or increase(redis_aof_delayed_fsync[4m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} keeps waiting for slow commands or its disk"
          action: shardwright status

      # The time of a script also counts for its commands, so this takes the largest, not the sum.
      - alert: RedisBusy
        expr: >-
          max without (cmd) (rate(redis_commands_duration_seconds_total[3m])) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} spends over half of its time in one kind of command"
          action: shardwright status

      # The uptime goes by the wall clock. A restart changes it too, but also the run_id.
      - alert: RedisClockStepped
        expr: >-
          abs(delta(((timestamp(redis_uptime_in_seconds) - redis_uptime_in_seconds)
          * on (namespace, job, instance) group_left (run_id) redis_instance_info)[15m:15s])) > 60
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} has had a step of its clock, which delays failovers or expires keys"
          action: shardwright status

      # A healthy cache evicts all the time, but keeps about as many keys.
      - alert: RedisMassEviction
        expr: >-
          sum without (db) (redis_db_keys) < sum without (db) (max_over_time(redis_db_keys[10m])) / 2
          and increase(redis_evicted_keys_total[10m]) > sum without (db) (max_over_time(redis_db_keys[10m])) / 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} has evicted over half of its keys"
          action: shardwright status

      # Older exporters lack this metric.
      - alert: RedisClientsEvicted
        expr: >-
          increase(redis_evicted_clients_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} has disconnected clients because of maxmemory-clients"
          action: shardwright status

      # The next three need no action at night. This one is for fragmentation, Lua, and writes that wait for replicas.
      - alert: RedisMemoryOverhead
        expr: >-
          redis_memory_used_rss_bytes - redis_memory_used_bytes + redis_mem_clients_slaves
          > clamp_min(redis_memory_used_bytes / 2, 2^26)
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} takes {{ $value | humanize1024 }}B that maxmemory does not count"
          action: shardwright status

      - alert: RedisHotShard
        expr: >-
          (rate(redis_commands_processed_total[3m]) and on (namespace, instance) redis_instance_info{role="master"}) > 2000
          > on (namespace, cluster) group_left () 5 * quantile by (namespace, cluster)
          (0.5, rate(redis_commands_processed_total[3m]) and on (namespace, instance) redis_instance_info{role="master"})
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} gets five times the commands of other primaries"
          action: shardwright status

      - alert: RedisConnectionStorm
        expr: >-
          rate(redis_connections_received_total[3m]) > 500
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} gets {{ $value | humanize }} new connections a second"
          action: shardwright status

      # These two need the metrics of `shardwright backup schedule --metrics FILE`.
      - alert: RedisBackupTooOld
        expr: time() - shardwright_backup_last_success_timestamp_seconds > shardwright_backup_max_age_seconds
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: the newest backup is {{ $value | humanizeDuration }} old"
          action: read the log of the scheduled backup

      - alert: RedisBackupNotProved
        expr: >-
          time() - shardwright_backup_drill_last_success_timestamp_seconds > shardwright_backup_drill_max_age_seconds
          or shardwright_backup_drill_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the latest drill failed, or the last good one is too old"
          action: shardwright backup drill

      # The rest need the metrics of the reconciler, on Kubernetes.
      - alert: RedisReconcilerBlocked
        expr: max by (namespace, cluster) (shardwright_reconcile_phase{phase="Blocked"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the reconciler changes and heals nothing until you decide or correct something"
          action: "kubectl -n {{ $labels.namespace }} describe configmap {{ $labels.cluster }}-status"

      - alert: RedisReconcilerFailed
        expr: max by (namespace, cluster) (shardwright_reconcile_phase{phase="Failed"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the deploys of the reconciler keep failing"
          action: "kubectl -n {{ $labels.namespace }} describe configmap {{ $labels.cluster }}-status"

      # Nothing says which reconcilers should exist, so this misses one for a day. The rule of the chart knows its own.
      - alert: RedisReconcilerAbsent
        expr: >-
          count by (namespace, cluster) (last_over_time(shardwright_reconcile_proved[1d]))
          unless on (namespace, cluster) shardwright_reconcile_proved
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: no reconciler answers, so its status may be old and nothing heals it"
          action: "kubectl -n {{ $labels.namespace }} describe pods -l shardwright/manages={{ $labels.cluster }}"

      # It needs no exporters, and also fires while the reconciler is paused.
      - alert: RedisMembersDown
        expr: max by (namespace, cluster) (shardwright_reconcile_members_down) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} of its members are down"
          action: "kubectl -n {{ $labels.namespace }} describe configmap {{ $labels.cluster }}-status"
