# Prometheus alert rules for HexHub; rule_files: [alerts.yaml]. The job is called hexhub.
groups:
  - name: hexhub
    rules:
      - alert: HexHubDown
        expr: up{job="hexhub"} == 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "{{ $labels.instance }} is down"}
      - alert: HexHubNotScraped
        expr: absent(up{job="hexhub"})
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "No target has the job label hexhub, so no other HexHub alert can fire"}
      - alert: HexHubCannotDownload
        # One voter that reports a yes is enough, because an isolated one knows only its own state.
        expr: >-
          max by (namespace, hub) (hexhub_can_download{job="hexhub"}
          unless on (instance) hexhub_raft_role{job="hexhub",role="replica"} == 1) == 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "Clients cannot download through the voters: run hexhub status"}
      - alert: HexHubReplicaCannotDownload
        expr: >-
          hexhub_can_download{job="hexhub"} == 0
          and on (instance) hexhub_raft_role{job="hexhub",role="replica"} == 1
        for: 1m
        labels: {severity: page}
        annotations: {summary: "Clients cannot download through the read replica {{ $labels.instance }}: run hexhub status there"}
      - alert: HexHubCannotPublish
        expr: >-
          max by (namespace, hub) (hexhub_can_publish{job="hexhub"}
          unless on (instance) hexhub_raft_role{job="hexhub",role="replica"} == 1) == 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "Clients cannot publish through the voters: run hexhub status"}
      - alert: HexHubReplicaCannotPublish
        expr: >-
          hexhub_can_publish{job="hexhub"} == 0
          and on (instance) hexhub_raft_role{job="hexhub",role="replica"} == 1
        for: 1m
        labels: {severity: page}
        annotations: {summary: "Clients cannot publish through the read replica {{ $labels.instance }}: run hexhub status there"}
      - alert: HexHubNoLeader
        expr: sum by (namespace, hub) (hexhub_raft_is_leader{job="hexhub"}) < 1
        for: 30s
        labels: {severity: page}
        annotations: {summary: "The cluster has no leader and rejects writes: see docs/operations/cluster-recovery.md#quorum-loss"}
      - alert: HexHubNoQuorumHere
        expr: >-
          hexhub_raft_has_quorum{job="hexhub"} == 0
          unless on (instance) hexhub_raft_role{job="hexhub",role="replica"} == 1
        for: 1m
        labels: {severity: page}
        annotations: {summary: "{{ $labels.instance }} has no quorum"}
      - alert: HexHubMemberAway
        expr: hexhub_raft_members_reachable{job="hexhub"} < hexhub_raft_members{job="hexhub"}
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot reach every member"}
      - alert: HexHubMemberBehind
        expr: max by (namespace, hub, member) (hexhub_raft_lag_entries{job="hexhub"}) > 1000
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.member }} is {{ $value }} entries behind"}
      - alert: HexHubReplicaStale
        expr: >-
          hexhub_raft_stale_seconds{job="hexhub"} > 60
          and on (instance) hexhub_raft_role{job="hexhub",role="replica"} == 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is out of sync: see docs/operations/read-replicas.md#disconnected-replicas"}
      - alert: HexHubErrors
        expr: >-
          sum by (namespace, hub, route) (rate(hexhub_http_requests_total{job="hexhub",route!~"/health.*",status=~"5.."}[5m]))
          / sum by (namespace, hub, route) (rate(hexhub_http_requests_total{job="hexhub"}[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $value | humanizePercentage }} of {{ $labels.route }} fail"}
      - alert: HexHubSlow
        expr: >-
          histogram_quantile(0.99,
          sum by (namespace, hub, le) (rate(hexhub_http_request_duration_seconds_bucket{job="hexhub"}[5m]))) > 2.5
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "p99 request latency is {{ $value }} s"}
      - alert: HexHubDiskNearlyFull
        expr: max by (namespace, hub, member) (hexhub_findings{job="hexhub",check="disk",level="bad"}) > 0
        for: 5m
        labels: {severity: page}
        annotations: {summary: "A volume of {{ $labels.member }} is nearly full: see docs/operations/storage.md#disk-full"}
      - alert: HexHubTablesDiffer
        expr: hexhub_tables_differing_members{job="hexhub"} > 0
        labels: {severity: page}
        annotations: {summary: "{{ $labels.instance }} found members with different rows: see docs/operations/storage-verification.md#members-with-different-rows"}
      - alert: HexHubTablesUnchecked
        expr: >-
          hexhub_tables_unchecked_members{job="hexhub"} > 0
          unless on (instance) hexhub_raft_role{job="hexhub",role="replica"} == 1
        for: 1d
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot check the tables of every member: run hexhub tables check"}
      - alert: HexHubTablesRebuilt
        expr: time() - hexhub_tables_rebuild_timestamp_seconds{job="hexhub"} < 86400
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} rebuilt its damaged tables: check its disk"}
      - alert: HexHubSnapshotTransferFailing
        expr: hexhub_snapshot_transfer_failing{job="hexhub"} == 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot receive a snapshot: run hexhub doctor"}
      - alert: HexHubDamagedObjects
        expr: hexhub_storage_damaged{job="hexhub"} > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} found {{ $value }} missing or corrupt objects: run hexhub storage verify --repair"}
      - alert: HexHubObjectsLost
        expr: hexhub_storage_missing{job="hexhub"} > 0
        for: 15m
        labels: {severity: page}
        annotations: {summary: "{{ $labels.instance }} cannot repair {{ $value }} missing objects: run hexhub storage verify"}
      - alert: HexHubStorageNotWritable
        expr: hexhub_storage_writable{job="hexhub"} == 0
        for: 2m
        labels: {severity: page}
        annotations: {summary: "{{ $labels.instance }} cannot write to its storage"}
      - alert: HexHubStorageSecondWriter
        expr: hexhub_storage_other_writers{job="hexhub"} > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} shares its storage with another cluster: run hexhub doctor"}
      - alert: HexHubGarbageCollectionDisabled
        expr: hexhub_storage_gc_enabled{job="hexhub"} == 0
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} may not delete objects: run hexhub doctor"}
      - alert: HexHubGarbageCollectionHalted
        expr: hexhub_storage_gc_halted{job="hexhub"} == 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} stopped a sweep that would delete most objects: review hexhub storage sweep --dry-run"}
      - alert: HexHubObjectsMissing
        expr: hexhub_storage_behind{job="hexhub"} > 0
        for: 30m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot fetch {{ $value }} objects"}
      - alert: HexHubUpstreamAway
        # During an outage, the circuit alternates between open and half-open.
        expr: sum without (state) (hexhub_mirror_circuit{job="hexhub",state!="closed"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "The upstream is unavailable: serving cached files"}
      - alert: HexHubMirrorFillStopped
        expr: max by (namespace, hub) (hexhub_mirror_complete_stopped{job="hexhub"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Space, the quota or failures have stopped the complete mirror's fill: run hexhub mirror complete status"}
      - alert: HexHubUpstreamSignatureFailure
        expr: hexhub_upstream_signature_failures{job="hexhub"} > 0
        labels: {severity: page}
        annotations: {summary: "The upstream {{ $labels.upstream }} has a bad signature, so new releases and advisories do not arrive: run hexhub doctor, which names the failed check"}
      - alert: HexHubBackupOld
        expr: time() - max without (instance, pod, service) (hexhub_backup_last_success_timestamp_seconds{job="hexhub"}) > 172800
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "The newest scheduled backup is older than two days"}
      - alert: HexHubBackupsSuspended
        expr: hexhub_backup_suspended{job="hexhub"} == 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} does not own its backup destination: run hexhub doctor"}
      - alert: HexHubMailsWait
        expr: >-
          hexhub_mails_waiting{job="hexhub"} > 50
          unless on (namespace, hub) max by (namespace, hub) (hexhub_smtp_configured{job="hexhub"}) == 0
        for: 30m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} emails are queued: check SMTP_URL"}
      - alert: HexHubDiskSlow
        expr: >-
          histogram_quantile(0.99, sum by (le, instance)
          (rate(hexhub_log_fsync_duration_seconds_bucket{job="hexhub"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "The disk of {{ $labels.instance }} takes {{ $value }} s for a write"}
      - alert: HexHubWritesWait
        expr: hexhub_queue_length{job="hexhub",queue="proposals"} > 1000
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} writes are queued on {{ $labels.instance }}"}
      - alert: HexHubDescriptors
        expr: process_open_fds{job="hexhub"} / process_max_fds{job="hexhub"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is running out of file descriptors"}
      - alert: HexHubTaskFailing
        expr: hexhub_task_consecutive_failures{job="hexhub"} > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Task {{ $labels.task }} fails on {{ $labels.instance }}: run hexhub doctor"}
      - alert: HexHubMemberBroken
        expr: max by (namespace, hub, member, work) (hexhub_member_broken{job="hexhub"}) > 0
        for: 3m
        labels: {severity: warning}
        annotations: {summary: "The {{ $labels.work }} check fails on {{ $labels.member }}: run hexhub doctor"}
      - alert: HexHubProblem
        expr: max by (namespace, hub, check, member) (hexhub_conditions{job="hexhub",impact="problem"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The {{ $labels.check }} check reports a problem: open /admin, or run hexhub doctor"}
      - alert: HexHubCopyOrRollback
        expr: hexhub_node_suspended{job="hexhub"} + hexhub_node_set_aside{job="hexhub"} + hexhub_raft_duplicates{job="hexhub"} + hexhub_raft_conflicts{job="hexhub"} > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} detected a copied member or replaced its tables: run hexhub doctor"}
      - alert: HexHubStartedStale
        expr: hexhub_node_started_stale{job="hexhub"} == 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} started as a stale copy and sends no email or webhooks: if it is production, stop every copy and run hexhub takeover"}
      - alert: HexHubSettingsDiffer
        expr: hexhub_settings_conflicts{job="hexhub"} > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} reports members with different settings: run hexhub doctor"}
      - alert: HexHubNodeInactive
        expr: hexhub_node_state{job="hexhub", state=~"unjoined|copy|superseded|unmigrated"} == 1 unless ignoring (state) hexhub_node_former_member{job="hexhub"} == 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is not part of the live hub ({{ $labels.state }}): run hexhub cluster status"}
      - alert: HexHubNodeOutOfService
        expr: hexhub_node_drained{job="hexhub"} + hexhub_node_former_member{job="hexhub"} > 0
        for: 2h
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is drained or no longer a cluster member"}
      - alert: HexHubVersionDiffersFromChart
        expr: >-
          hexhub_build_info{job="hexhub",chart_version!=""}
          unless label_replace(hexhub_build_info{job="hexhub"}, "chart_version", "$1", "version", "(.*)")
        for: 30m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} runs {{ $labels.version }} with chart {{ $labels.chart_version }}: set image.tag"}
