# For promtool test rules. Each alert must fire for the instance "bad" and stay quiet for "good".
rule_files: [../../etc/prometheus/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="cantle",instance="bad"}', values: 0x90}
      - {series: 'up{job="cantle",instance="good"}', values: 1x90}
    alert_rule_test:
      - alertname: CantleDaemonDown
        eval_time: 33m
        exp_alerts:
          - exp_labels: {job: cantle, instance: bad, severity: critical}
            exp_annotations:
              summary: bad cannot be scraped
              description: Run zkctl status -x and read the daemon's log.

  - interval: 1m
    input_series:
      - {series: 'cantle_ready{instance="bad"}', values: 0x90}
      - {series: 'cantle_ready{instance="good"}', values: 1x90}
    alert_rule_test:
      - alertname: CantleNotReady
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: bad is not ready
              description: Run zkctl explain SERVER to see what it is waiting for.

  - interval: 1m
    input_series:
      - {series: 'cantle_coordination_connected{instance="bad"}', values: 0x90}
      - {series: 'cantle_coordination_connected{instance="good"}', values: 1x90}
    alert_rule_test:
      - alertname: CantleCoordinationUnreachable
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical}
            exp_annotations:
              summary: bad cannot reach the coordination service
              description: Elections and map changes need it. Check ZooKeeper and the network.

  - interval: 1m
    input_series:
      - {series: 'cantle_unfit{instance="bad",reason="cut-off"}', values: 1x90}
      - {series: 'cantle_unfit{instance="good",reason="cut-off"}', values: 0x90}
    alert_rule_test:
      - alertname: CantleCutOff
        eval_time: 33m
        exp_alerts:
          - exp_labels: {reason: cut-off, instance: bad, severity: critical}
            exp_annotations:
              summary: bad is cut off from the other servers
              description: Check the network between the servers; zkctl status -x names the peers.

  - interval: 1m
    input_series:
      - {series: 'cantle_unreachable_peers{instance="bad"}', values: 1x90}
      - {series: 'cantle_unreachable_peers{instance="good"}', values: 0x90}
      - {series: 'cantle_unfit{instance="good",reason="cut-off"}', values: 0x90}
    alert_rule_test:
      - alertname: CantleBrokenLink
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: bad cannot reach every running server
              description: Run zkctl status -x to find the link, and check the network.

  - interval: 1m
    input_series:
      - {series: 'cantle_conditions{instance="bad",kind="slow"}', values: 1x90}
      - {series: 'cantle_conditions{instance="good",kind="slow"}', values: 0x32 1 0x50}
    alert_rule_test:
      - alertname: CantleSlowServer
        eval_time: 33m
        exp_alerts:
          - exp_labels: {kind: slow, instance: bad, severity: warning}
            exp_annotations:
              summary: bad is much slower than the other servers, or its disk hangs
              description: Run zkctl status -x for the cause.

  - interval: 1m
    input_series:
      - {series: 'cantle_conditions{instance="bad",kind="memory-short"}', values: 1x90}
      - {series: 'cantle_conditions{instance="good",kind="memory-short"}', values: 0x32 1 0x50}
    alert_rule_test:
      - alertname: CantleMemoryShort
        eval_time: 33m
        exp_alerts:
          - exp_labels: {kind: memory-short, instance: bad, severity: warning}
            exp_annotations:
              summary: bad slows or refuses requests for lack of memory
              description: Run zkctl status -x for the fix.

  - interval: 1m
    input_series:
      - {series: 'cantle_conditions{instance="bad",kind="merges-behind"}', values: 1x90}
      - {series: 'cantle_conditions{instance="good",kind="blocking-reads"}', values: 0x32 1 0x50}
    alert_rule_test:
      - alertname: CantleSlowIndex
        eval_time: 33m
        exp_alerts:
          - exp_labels: {kind: merges-behind, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad has a slow index: merges-behind"
              description: Run zkctl status -x for the fix.

  - interval: 1m
    input_series:
      - {series: 'cantle_conditions{instance="bad",kind="readers-waiting"}', values: 1x90}
      - {series: 'cantle_conditions{instance="good",kind="readers-waiting"}', values: 0x32 1 0x50}
    alert_rule_test:
      - alertname: CantleReadersWaiting
        eval_time: 33m
        exp_alerts:
          - exp_labels: {kind: readers-waiting, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad has no room for the snapshots of scans and counts"
              description: Run zkctl status -x for the fix.

  - interval: 1m
    input_series:
      - {series: 'cantle_unfit{instance="bad",reason="clock-wrong"}', values: 1x90}
      - {series: 'cantle_unfit{instance="good",reason="clock-unconfirmed"}', values: 0x32 1 0x50}
      - {series: 'cantle_unfit{instance="good",reason="disk-full"}', values: 1x90}
    alert_rule_test:
      - alertname: CantleClockUnfit
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical}
            exp_annotations:
              summary: The clock of bad is wrong or unconfirmed
              description: Check time synchronization and run zkctl status -x.

  - interval: 1m
    input_series:
      - {series: 'cantle_map_copies_missing{instance="m1",table="bad"}', values: 1x90}
      - {series: 'cantle_map_copies_missing{instance="m1",table="good"}', values: 0x90}
    alert_rule_test:
      - alertname: CantleMapCopiesMissing
        eval_time: 33m
        exp_alerts:
          - exp_labels: {table: bad, severity: warning}
            exp_annotations:
              summary: The partition map of bad has lost a copy
              description: Start or replace the mdserver that zkctl status -x names.

  # One alert for each cluster. A table with one replica neither raises nor hides it, and a restart is too short.
  - interval: 1m
    input_series:
      - {series: 'cantle_host_failures_tolerated{job="bad",kind="zookeeper"}', values: 1x90}
      - {series: 'cantle_host_failures_designed{job="bad",kind="zookeeper"}', values: 2x90}
      - {series: 'cantle_host_failures_tolerated{job="bad",kind="map",table="t"}', values: 1x90}
      - {series: 'cantle_host_failures_designed{job="bad",kind="map",table="t"}', values: 2x90}
      - {series: 'cantle_host_failures_tolerated{job="bad",kind="partitions",table="single"}', values: 0x90}
      - {series: 'cantle_host_failures_designed{job="bad",kind="partitions",table="single"}', values: 0x90}
      - {series: 'cantle_host_failures_tolerated{job="good",kind="partitions",table="single"}', values: 0x90}
      - {series: 'cantle_host_failures_designed{job="good",kind="partitions",table="single"}', values: 0x90}
      - {series: 'cantle_host_failures_tolerated{job="good",kind="zookeeper"}', values: 1x30 0x3 1x50}
      - {series: 'cantle_host_failures_designed{job="good",kind="zookeeper"}', values: 1x90}
    alert_rule_test:
      - alertname: CantleHostToleranceReduced
        eval_time: 33m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations:
              summary: "Host failures tolerated: 1, fewer than the cluster was designed for"
              description: Run zkctl status -x for the cause, and zkctl wait --can-stop HOST before stopping a host.

  - interval: 1m
    input_series:
      - {series: 'cantle_roles_checksum{job="bad",instance="p1"}', values: 0x90}
      - {series: 'cantle_roles_checksum{job="bad",instance="p2"}', values: 7x90}
      - {series: 'cantle_roles_checksum{job="good",instance="p3"}', values: 7x90}
      - {series: 'cantle_roles_checksum{job="good",instance="p4"}', values: 7x90}
    alert_rule_test:
      - alertname: CantleRolesDiffer
        eval_time: 33m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations:
              summary: The servers have different roles files
              description: Run zkctl roles status, copy one file to every server and reload.

  - interval: 1m
    input_series:
      - {series: 'cantle_leaderless_replicas{instance="bad",table="t"}', values: 1x90}
      - {series: 'cantle_leaderless_replicas{instance="isolated",table="t"}', values: 1x90}
      - {series: 'cantle_unfit{instance="isolated",reason="cut-off"}', values: 1x90}
      - {series: 'cantle_leaderless_replicas{instance="good",table="t"}', values: 0x90}
    alert_rule_test:
      - alertname: CantleNoLeader
        eval_time: 33m
        exp_alerts:
          - exp_labels: {table: t, instance: bad, severity: critical}
            exp_annotations:
              summary: Replicas of t on bad have no leader
              description: Run zkctl explain TABLE and start the missing servers.

  - interval: 1m
    input_series:
      - {series: 'cantle_elections_total{instance="bad"}', values: 0+1x90}
      - {series: 'cantle_elections_total{instance="good"}', values: 0x20 4000x70}
    alert_rule_test:
      - alertname: CantleFrequentElections
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: bad keeps holding elections
              description: Unless a rebalance is running, check for slow disks, CPU starvation and packet loss.

  - interval: 1m
    input_series:
      - {series: 'cantle_lagging_followers{instance="bad",table="t"}', values: 1x90}
      - {series: 'cantle_lagging_followers{instance="good",table="t"}', values: 0x90}
    alert_rule_test:
      - alertname: CantleFollowerBehind
        eval_time: 33m
        exp_alerts:
          - exp_labels: {table: t, instance: bad, severity: warning}
            exp_annotations:
              summary: Followers of bad in t are down or catching up
              description: Run zkctl explain TABLE to find the replicas.

  - interval: 1m
    input_series:
      - {series: 'cantle_replication_lag_entries{instance="bad",table="t"}', values: 600000x90}
      - {series: 'cantle_replication_lag_entries{instance="good",table="t"}', values: 1000x90}
    alert_rule_test:
      - alertname: CantleReplicationLag
        eval_time: 33m
        exp_alerts:
          - exp_labels: {table: t, instance: bad, severity: warning}
            exp_annotations:
              summary: A replica of t lags behind bad
              description: Run zkctl explain TABLE; for a push table, also replpush list --waiting.

  - interval: 1m
    input_series:
      - {series: 'cantle_replpush_missing{instance="bad"}', values: 1x90}
      - {series: 'cantle_replpush_missing{instance="good"}', values: 0x90}
    alert_rule_test:
      - alertname: CantleReplpushMissing
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: The replpush of bad is not connected
              description: Lagging push replicas cannot catch up from this server. Start replpush.

  - interval: 1m
    input_series:
      - {series: 'cantle_request_errors_total{instance="bad",method="get",code="NO_QUORUM"}', values: 0+10x90}
      - {series: 'cantle_request_errors_total{instance="bad",method="get",code="NOT_FOUND"}', values: 0x90}
      - {series: 'cantle_request_duration_seconds_count{instance="bad",method="get"}', values: 0+100x90}
      - {series: 'cantle_request_errors_total{instance="good",method="get",code="NO_QUORUM"}', values: 0+1x90}
      - {series: 'cantle_request_errors_total{instance="good",method="get",code="NOT_FOUND"}', values: 0+90x90}
      - {series: 'cantle_request_duration_seconds_count{instance="good",method="get"}', values: 0+100x90}
      # Successful requests of another kind do not hide them.
      - {series: 'cantle_request_duration_seconds_count{instance="bad",method="put"}', values: 0+100000x90}
      - {series: 'cantle_request_errors_total{instance="bad",method="txn",code="READ_ONLY"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_count{instance="bad",method="txn"}', values: 0+10x90}
      - {series: 'cantle_request_errors_total{instance="bad",method="future",code="FUTURE"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_count{instance="bad",method="future"}', values: 0+10x90}
      - {series: 'cantle_request_errors_total{instance="redis",method="hset",code="TRYAGAIN"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_count{instance="redis",method="hset"}', values: 0+10x90}
      - {series: 'cantle_request_errors_total{instance="http",method="multi_get",code="503"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_count{instance="http",method="multi_get"}', values: 0+10x90}
      - {series: 'cantle_request_errors_total{instance="http",method="txn",code="429"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_count{instance="http",method="txn"}', values: 0+10x90}
      - {series: 'cantle_request_errors_total{instance="good",method="lpush",code="WRONGTYPE"}', values: 0+10x90}
      - {series: 'cantle_request_errors_total{instance="good",method="lpush",code="ERR"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_count{instance="good",method="lpush"}', values: 0+20x90}
      - {series: 'cantle_request_errors_total{instance="good",method="put",code="412"}', values: 0+10x90}
      - {series: 'cantle_request_errors_total{instance="good",method="put",code="422"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_count{instance="good",method="put"}', values: 0+20x90}
      - {series: 'cantle_request_errors_total{instance="good",method="bulk.block",code="OVERLOADED"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_count{instance="good",method="bulk.block"}', values: 0+10x90}
      # One failure of a rare request.
      - {series: 'cantle_request_errors_total{instance="good",method="fence",code="UNAVAILABLE"}', values: 0x28 1x60}
      - {series: 'cantle_request_duration_seconds_count{instance="good",method="fence"}', values: 0x28 1x60}
    alert_rule_test:
      - alertname: CantleRequestErrors
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, method: get, severity: warning}
            exp_annotations:
              summary: More than 5% of the get requests to bad fail
              description: Check the codes in cantle_request_errors_total and run zkctl status -x.
          - exp_labels: {instance: bad, method: txn, severity: warning}
            exp_annotations:
              summary: More than 5% of the txn requests to bad fail
              description: Check the codes in cantle_request_errors_total and run zkctl status -x.
          - exp_labels: {instance: bad, method: future, severity: warning}
            exp_annotations:
              summary: More than 5% of the future requests to bad fail
              description: Check the codes in cantle_request_errors_total and run zkctl status -x.
          - exp_labels: {instance: redis, method: hset, severity: warning}
            exp_annotations:
              summary: More than 5% of the hset requests to redis fail
              description: Check the codes in cantle_request_errors_total and run zkctl status -x.
          - exp_labels: {instance: http, method: multi_get, severity: warning}
            exp_annotations:
              summary: More than 5% of the multi_get requests to http fail
              description: Check the codes in cantle_request_errors_total and run zkctl status -x.
          - exp_labels: {instance: http, method: txn, severity: warning}
            exp_annotations:
              summary: More than 5% of the txn requests to http fail
              description: Check the codes in cantle_request_errors_total and run zkctl status -x.

  - interval: 1m
    input_series:
      - {series: 'cantle_request_duration_seconds_bucket{instance="bad",method="put",le="0.5"}', values: 0+90x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="bad",method="put",le="+Inf"}', values: 0+100x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="bad",method="put",le="5"}', values: 0+100x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="good",method="put",le="0.5"}', values: 0+100x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="good",method="put",le="+Inf"}', values: 0+100x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="good",method="put",le="5"}', values: 0+100x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="bad",method="txn",le="0.5"}', values: 0x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="bad",method="txn",le="5"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="bad",method="txn",le="+Inf"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="bad",method="future",le="0.5"}', values: 0x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="bad",method="future",le="5"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="bad",method="future",le="+Inf"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="good",method="watch",le="0.5"}', values: 0x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="good",method="watch",le="5"}', values: 0+10x90}
      - {series: 'cantle_request_duration_seconds_bucket{instance="good",method="watch",le="+Inf"}', values: 0+10x90}
    alert_rule_test:
      - alertname: CantleSlowRequests
        eval_time: 33m
        exp_alerts:
          - exp_labels: {method: txn, instance: bad, severity: warning}
            exp_annotations:
              summary: The p99 latency of txn on bad is above 500 ms
              description: Read the slow-request log and run partc top.
          - exp_labels: {method: future, instance: bad, severity: warning}
            exp_annotations:
              summary: The p99 latency of future on bad is above 500 ms
              description: Read the slow-request log and run partc top.
          - exp_labels: {method: put, instance: bad, severity: warning}
            exp_annotations:
              summary: The p99 latency of put on bad is above 500 ms
              description: Read the slow-request log and run partc top.

  - interval: 1m
    input_series:
      - {series: 'cantle_journal_sync_duration_seconds_bucket{instance="bad",le="0.25"}', values: 0+90x90}
      - {series: 'cantle_journal_sync_duration_seconds_bucket{instance="bad",le="+Inf"}', values: 0+100x90}
      - {series: 'cantle_journal_sync_duration_seconds_bucket{instance="bad",le="5"}', values: 0+100x90}
      - {series: 'cantle_journal_sync_duration_seconds_bucket{instance="good",le="0.25"}', values: 0+100x90}
      - {series: 'cantle_journal_sync_duration_seconds_bucket{instance="good",le="+Inf"}', values: 0+100x90}
      - {series: 'cantle_journal_sync_duration_seconds_bucket{instance="good",le="5"}', values: 0+100x90}
    alert_rule_test:
      - alertname: CantleSlowJournalSync
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: The p99 journal sync time on bad is above 250 ms
              description: Check the disk for faults and for other heavy writers.

  - interval: 1m
    input_series:
      - {series: 'cantle_disk_free_bytes{instance="bad"}', values: 9x90}
      - {series: 'cantle_disk_size_bytes{instance="bad"}', values: 100x90}
      - {series: 'cantle_disk_free_bytes{instance="good"}', values: 11x90}
      - {series: 'cantle_disk_size_bytes{instance="good"}', values: 100x90}
    alert_rule_test:
      - alertname: CantleDiskLow
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: bad has less than 10% free disk space
              description: Free space or add a server; see cantle-operations(7).

  - interval: 1m
    input_series:
      - {series: 'cantle_index_limit_bytes{instance="bad"}', values: 100x90}
      - {series: 'cantle_index_bytes{instance="bad"}', values: 95x90}
      - {series: 'cantle_index_free_bytes{instance="bad"}', values: 0x90}
      - {series: 'cantle_index_limit_bytes{instance="good"}', values: 100x90}
      - {series: 'cantle_index_bytes{instance="good"}', values: 95x90}
      - {series: 'cantle_index_free_bytes{instance="good"}', values: 50x90}
      - {series: 'cantle_index_disk_bytes{instance="good"}', values: 95x90}
      - {series: 'cantle_index_disk_free_bytes{instance="good"}', values: 1x90}
      # Its free pages were returned to the file system, which is now full.
      - {series: 'cantle_index_bytes{instance="compacted"}', values: 95x90}
      - {series: 'cantle_index_free_bytes{instance="compacted"}', values: 50x90}
      - {series: 'cantle_index_disk_bytes{instance="compacted"}', values: 45x90}
      - {series: 'cantle_index_disk_free_bytes{instance="compacted"}', values: 1x90}
    alert_rule_test:
      - alertname: CantleIndexSpaceLow
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: compacted, severity: warning}
            exp_annotations:
              summary: The index of compacted can grow by less than 10%
              description: Raise --index-map-mib or free space on the index disk.
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: The index of bad can grow by less than 10%
              description: Raise --index-map-mib or free space on the index disk.

  - interval: 1m
    input_series:
      - {series: 'cantle_read_only{instance="bad"}', values: 1x90}
      - {series: 'cantle_read_only{instance="good"}', values: 0x90}
    alert_rule_test:
      - alertname: CantleReadOnly
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical}
            exp_annotations:
              summary: bad refuses writes
              description: Run zkctl status -x for the reason.

  - interval: 1m
    input_series:
      - {series: 'cantle_conditions{instance="bad",kind="damaged"}', values: 1x90}
      - {series: 'cantle_conditions{instance="bad",kind="rebuilding"}', values: 0x90}
      - {series: 'cantle_conditions{instance="good",kind="damaged"}', values: 0x90}
      - {series: 'cantle_conditions{instance="good",kind="rebuilding"}', values: 1x90}
      - {series: 'cantle_conditions{instance="good",kind="slow"}', values: 1x90}
    alert_rule_test:
      - alertname: CantleDataCondition
        eval_time: 33m
        exp_alerts:
          - exp_labels: {kind: damaged, instance: bad, severity: critical}
            exp_annotations:
              summary: bad reports the condition damaged
              description: Run zkctl status -x for the fix.

  - interval: 1m
    input_series:
      - {series: 'cantle_damaged_ranges_total{instance="bad"}', values: 0x5 1x85}
      - {series: 'cantle_damaged_ranges_total{instance="good"}', values: 3x90}
    alert_rule_test:
      - alertname: CantleDamageFound
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: bad found damaged data in the last hour
              description: Repair is automatic, but check the server's disk and memory.

  - interval: 1m
    input_series:
      - {series: 'cantle_map_outdated{instance="bad",table="t"}', values: 1x90}
      - {series: 'cantle_map_outdated{instance="good",table="t"}', values: 0x90}
    alert_rule_test:
      - alertname: CantleMapOutdated
        eval_time: 33m
        exp_alerts:
          - exp_labels: {table: t, instance: bad, severity: warning}
            exp_annotations:
              summary: bad has no current partition map for t
              description: Run zkctl fsck and read the mdserver's log.

  - interval: 1m
    input_series:
      - {series: 'cantle_operations{instance="bad",table="t",kind="move"}', values: 1x90}
      - {series: 'cantle_map_version{instance="bad",table="t"}', values: 7x90}
      - {series: 'cantle_operations{instance="good",table="t",kind="move"}', values: 1x90}
      - {series: 'cantle_map_version{instance="good",table="t"}', values: 7+1x90}
    alert_rule_test:
      - alertname: CantleOperationStalled
        eval_time: 60m
        exp_alerts:
          - exp_labels: {table: t, kind: move, instance: bad, severity: warning}
            exp_annotations:
              summary: A move in t has not completed a step for about an hour
              description: Run zkctl status, then zkctl explain with the operation ID.

  - interval: 1m
    input_series:
      - {series: 'cantle_controller_failures_total{instance="bad"}', values: 0+1x90}
      - {series: 'cantle_controller_failures_total{instance="good"}', values: 0x20 1x70}
    alert_rule_test:
      - alertname: CantleControllerFailing
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: Automatic splitting or rebalancing on bad keeps failing
              description: Read the warnings in the daemon's log.

  - interval: 1m
    input_series:
      - {series: 'cantle_txn_oldest_lock_seconds{instance="bad"}', values: 0+60x90}
      - {series: 'cantle_txn_oldest_lock_seconds{instance="good"}', values: 0.2x90}
    alert_rule_test:
      - alertname: CantleOldLock
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: A transaction keeps a key locked on bad
              description: Run zkctl status; the transaction's home partition does not answer.

  - interval: 1m
    input_series:
      - {series: 'cantle_clock_offset_seconds{instance="bad"}', values: -1x90}
      - {series: 'cantle_clock_offset_seconds{instance="good"}', values: 0.01x90}
    alert_rule_test:
      - alertname: CantleClockSkew
        eval_time: 33m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: The clock of bad differs from its peers by more than 250 ms
              description: Check time synchronization.

  - interval: 1m
    input_series:
      - {series: 'cantle_certificate_expiry_timestamp_seconds{instance="bad",certificate="own"}', values: 1000000x90}
      - {series: 'cantle_certificate_expiry_timestamp_seconds{instance="good",certificate="own"}', values: 2000000x90}
    alert_rule_test:
      - alertname: CantleCertificateExpiring
        eval_time: 33m
        exp_alerts:
          - exp_labels: {certificate: own, instance: bad, severity: warning}
            exp_annotations:
              summary: The certificate (own) of bad expires within 14 days
              description: Replace the file and reload the daemon; see cantle-security(7).

  - interval: 1m
    input_series:
      - {series: 'cantle_job_instant_timestamp_seconds{instance="p1",name="bad",kind="mirror"}', values: 60x90}
      - {series: 'cantle_job_instant_timestamp_seconds{instance="p2",name="bad",kind="mirror"}', values: 60x90}
      - {series: 'cantle_job_instant_timestamp_seconds{instance="p1",name="good",kind="mirror"}', values: 0+60x90}
      - {series: 'cantle_job_max_age_seconds{instance="p1",name="bad",kind="mirror"}', values: 60x90}
      - {series: 'cantle_job_max_age_seconds{instance="p1",name="good",kind="mirror"}', values: 60x90}
      - {series: 'cantle_job_failing{instance="p1",name="bad",kind="backup"}', values: 1x90}
      - {series: 'cantle_job_failing{instance="p1",name="good",kind="backup"}', values: 0x90}
      - {series: 'cantle_job_gap_timestamp_seconds{instance="p1",name="bad",kind="archive"}', values: 600x90}
      - {series: 'cantle_job_gap_timestamp_seconds{instance="p1",name="good",kind="archive"}', values: 0x90}
    alert_rule_test:
      - alertname: CantleJobOverdue
        eval_time: 33m
        exp_alerts:
          - exp_labels: {name: bad, kind: mirror, severity: critical}
            exp_annotations:
              summary: The newest state of mirror bad is too old
              description: Run zkctl status and read the job's log.
      - alertname: CantleJobFailing
        eval_time: 33m
        exp_alerts:
          - exp_labels: {name: bad, kind: backup, severity: warning}
            exp_annotations:
              summary: The backup job bad is failing
              description: zkctl status shows the error.
      - alertname: CantleJobGap
        eval_time: 33m
        exp_alerts:
          - exp_labels: {name: bad, kind: archive, severity: warning}
            exp_annotations:
              summary: The archive job bad lost changes and had to copy a table again
              description: Keep the job running; partc archive --list shows the restorable periods.

  - interval: 1m
    input_series:
      - {series: 'cantle_table_fenced{instance="p1",table="bad",mirrored="false"}', values: 1x90}
      - {series: 'cantle_table_fenced{instance="p2",table="bad",mirrored="false"}', values: 0x90}
      - {series: 'cantle_table_fenced{instance="p1",table="standby",mirrored="true"}', values: 1x90}
      - {series: 'cantle_table_fenced{instance="p1",table="open",mirrored="false"}', values: 0x90}
    alert_rule_test:
      - alertname: CantleTableFenced
        eval_time: 33m
        exp_alerts:
          - exp_labels: {table: bad, severity: warning}
            exp_annotations:
              summary: Table bad refuses writes, and no mirror job keeps it current
              description: This may be an old primary or an unfinished restore; zkctl status shows the fix.

  - interval: 1m
    input_series:
      - {series: 'cantle_redis_refusals_total{instance="bad"}', values: 0+1x20}
      - {series: 'cantle_redis_refusals_total{instance="once"}', values: 0x5 9x15}
    alert_rule_test:
      - alertname: CantleRedisRefusals
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: bad keeps refusing Redis commands
              description: A queue may have stopped. Search the gateway's log for command_refused.
