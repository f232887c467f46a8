# Alert rules for cantle; see cantle-monitoring(7).
groups:
  - name: cantle
    rules:
      - alert: CantleDaemonDown
        expr: up{job=~"cantle.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: "Run zkctl status -x and read the daemon's log."

      - alert: CantleNotReady
        expr: cantle_ready == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "Run zkctl explain SERVER to see what it is waiting for."

      - alert: CantleCoordinationUnreachable
        expr: cantle_coordination_connected == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach the coordination service"
          description: "Elections and map changes need it. Check ZooKeeper and the network."

      - alert: CantleCutOff
        expr: cantle_unfit{reason="cut-off"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is cut off from the other servers"
          description: "Check the network between the servers; zkctl status -x names the peers."

      - alert: CantleBrokenLink
        expr: cantle_unreachable_peers > 0 unless on () cantle_unfit{reason="cut-off"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach every running server"
          description: "Run zkctl status -x to find the link, and check the network."

      - alert: CantleSlowServer
        expr: cantle_conditions{kind="slow"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is much slower than the other servers, or its disk hangs"
          description: "Run zkctl status -x for the cause."

      - alert: CantleMemoryShort
        expr: cantle_conditions{kind="memory-short"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} slows or refuses requests for lack of memory"
          description: "Run zkctl status -x for the fix."

      - alert: CantleSlowIndex
        expr: cantle_conditions{kind=~"merges-behind|blocking-reads"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a slow index: {{ $labels.kind }}"
          description: "Run zkctl status -x for the fix."

      - alert: CantleReadersWaiting
        expr: cantle_conditions{kind="readers-waiting"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no room for the snapshots of scans and counts"
          description: "Run zkctl status -x for the fix."

      - alert: CantleClockUnfit
        expr: sum without (reason) (cantle_unfit{reason=~"clock-.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The clock of {{ $labels.instance }} is wrong or unconfirmed"
          description: "Check time synchronization and run zkctl status -x."

      - alert: CantleMapCopiesMissing
        expr: max by (table) (cantle_map_copies_missing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The partition map of {{ $labels.table }} has lost a copy"
          description: "Start or replace the mdserver that zkctl status -x names."

      - alert: CantleHostToleranceReduced
        expr: min by (job) (cantle_host_failures_tolerated < cantle_host_failures_designed)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Host failures tolerated: {{ $value }}, fewer than the cluster was designed for"
          description: "Run zkctl status -x for the cause, and zkctl wait --can-stop HOST before stopping a host."

      - alert: CantleRolesDiffer
        expr: max by (job) (cantle_roles_checksum) != min by (job) (cantle_roles_checksum)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The servers have different roles files"
          description: "Run zkctl roles status, copy one file to every server and reload."

      - alert: CantleNoLeader
        expr: cantle_leaderless_replicas > 0 unless on (instance) cantle_unfit{reason="cut-off"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Replicas of {{ $labels.table }} on {{ $labels.instance }} have no leader"
          description: "Run zkctl explain TABLE and start the missing servers."

      - alert: CantleFrequentElections
        expr: changes(cantle_elections_total[15m]) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps holding elections"
          description: "Unless a rebalance is running, check for slow disks, CPU starvation and packet loss."

      - alert: CantleFollowerBehind
        expr: cantle_lagging_followers > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Followers of {{ $labels.instance }} in {{ $labels.table }} are down or catching up"
          description: "Run zkctl explain TABLE to find the replicas."

      - alert: CantleReplicationLag
        expr: cantle_replication_lag_entries > 500000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A replica of {{ $labels.table }} lags behind {{ $labels.instance }}"
          description: "Run zkctl explain TABLE; for a push table, also replpush list --waiting."

      - alert: CantleReplpushMissing
        expr: cantle_replpush_missing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The replpush of {{ $labels.instance }} is not connected"
          description: "Lagging push replicas cannot catch up from this server. Start replpush."

      - alert: CantleRequestErrors
        # Both request alerts list what they ignore, so they cover a new method, command or error code.
        # This one ignores answers such as NOT_FOUND, redirects, mistakes of the caller, and replication.
        expr: |
          sum without (code) (rate(cantle_request_errors_total{
            code!~"NOT_FOUND|CONDITION_FAILED|CONFLICT|EXISTS|STALE_ROUTE|NOT_LEADER|CATCHING_UP|FEED_LOST",
            code!~"MALFORMED|INVALID|TOO_LARGE|NO_SUCH_TABLE|DENIED|4([^2].|2[^9])",
            code!~"ERR|WRONGTYPE|NOSCRIPT|EXECABORT|NOAUTH|WRONGPASS|NOPERM|UNBLOCKED|NOGROUP|BUSYGROUP|BUSYKEY",
            method!~"(bulk|horizon|pipe|push|quorum|repair)[.].*|digest|drop|epochs"}[5m]))
          / rate(cantle_request_duration_seconds_count[5m]) > 0.05
        for: 6m
        labels: {severity: warning}
        annotations:
          summary: "More than 5% of the {{ $labels.method }} requests to {{ $labels.instance }} fail"
          description: "Check the codes in cantle_request_errors_total and run zkctl status -x."

      - alert: CantleSlowRequests
        # It ignores requests that wait by design or work through a whole range, and replication.
        expr: |
          histogram_quantile(0.99, rate(cantle_request_duration_seconds_bucket{
            method!~"watch|txn[.](add|drain)|mark([.]step)?|fence|drain|link[.]check|table[.](create|drop)",
            method!~"count|delete_prefix|hash|sample|(storage|trash)[.].*",
            method!~"(bulk|horizon|pipe|push|quorum|repair)[.].*|digest|drop|epochs"}[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 latency of {{ $labels.method }} on {{ $labels.instance }} is above 500 ms"
          description: "Read the slow-request log and run partc top."

      - alert: CantleSlowJournalSync
        expr: histogram_quantile(0.99, rate(cantle_journal_sync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 journal sync time on {{ $labels.instance }} is above 250 ms"
          description: "Check the disk for faults and for other heavy writers."

      - alert: CantleDiskLow
        expr: cantle_disk_free_bytes / cantle_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than 10% free disk space"
          description: "Free space or add a server; see cantle-operations(7)."

      - alert: CantleIndexSpaceLow
        expr: |
          cantle_index_limit_bytes - cantle_index_bytes + cantle_index_free_bytes < 0.1 * cantle_index_bytes
          or cantle_index_disk_free_bytes + clamp_min(cantle_index_disk_bytes - (cantle_index_bytes - cantle_index_free_bytes), 0)
            < 0.1 * (cantle_index_bytes - cantle_index_free_bytes)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The index of {{ $labels.instance }} can grow by less than 10%"
          description: "Raise --index-map-mib or free space on the index disk."

      - alert: CantleReadOnly
        expr: cantle_read_only == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes"
          description: "Run zkctl status -x for the reason."

      - alert: CantleDataCondition
        expr: cantle_conditions{kind!~"rebuilding|clock|cut-off|slow|merges-behind|blocking-reads|memory-short|readers-waiting"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports the condition {{ $labels.kind }}"
          description: "Run zkctl status -x for the fix."

      - alert: CantleDamageFound
        expr: increase(cantle_damaged_ranges_total[1h]) > 0 or increase(cantle_repaired_blocks_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found damaged data in the last hour"
          description: "Repair is automatic, but check the server's disk and memory."

      - alert: CantleMapOutdated
        expr: cantle_map_outdated > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no current partition map for {{ $labels.table }}"
          description: "Run zkctl fsck and read the mdserver's log."

      - alert: CantleOperationStalled
        expr: cantle_operations > 0 and ignoring (kind) changes(cantle_map_version[10m]) == 0
        for: 50m
        labels: {severity: warning}
        annotations:
          summary: "A {{ $labels.kind }} in {{ $labels.table }} has not completed a step for about an hour"
          description: "Run zkctl status, then zkctl explain with the operation ID."

      - alert: CantleControllerFailing
        expr: increase(cantle_controller_failures_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Automatic splitting or rebalancing on {{ $labels.instance }} keeps failing"
          description: "Read the warnings in the daemon's log."

      - alert: CantleOldLock
        expr: cantle_txn_oldest_lock_seconds > 35
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A transaction keeps a key locked on {{ $labels.instance }}"
          description: "Run zkctl status; the transaction's home partition does not answer."

      - alert: CantleClockSkew
        expr: abs(cantle_clock_offset_seconds) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from its peers by more than 250 ms"
          description: "Check time synchronization."

      - alert: CantleCertificateExpiring
        expr: cantle_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate ({{ $labels.certificate }}) of {{ $labels.instance }} expires within 14 days"
          description: "Replace the file and reload the daemon; see cantle-security(7)."

      - alert: CantleJobOverdue
        expr: >
          time() - max without (instance) (cantle_job_instant_timestamp_seconds)
          > max without (instance) (cantle_job_max_age_seconds)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The newest state of {{ $labels.kind }} {{ $labels.name }} is too old"
          description: "Run zkctl status and read the job's log."

      - alert: CantleJobFailing
        expr: max without (instance) (cantle_job_failing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} job {{ $labels.name }} is failing"
          description: "zkctl status shows the error."

      - alert: CantleJobGap
        expr: time() - max without (instance) (cantle_job_gap_timestamp_seconds > 0) < 86400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} job {{ $labels.name }} lost changes and had to copy a table again"
          description: "Keep the job running; partc archive --list shows the restorable periods."

      - alert: CantleTableFenced
        expr: max without (instance, mirrored) (cantle_table_fenced{mirrored="false"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Table {{ $labels.table }} refuses writes, and no mirror job keeps it current"
          description: "This may be an old primary or an unfinished restore; zkctl status shows the fix."

      - alert: CantleRedisRefusals
        expr: increase(cantle_redis_refusals_total[5m]) > 0
        for: 6m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps refusing Redis commands"
          description: "A queue may have stopped. Search the gateway's log for command_refused."
