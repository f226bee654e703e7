# Unit tests of the alerts: promtool test rules creto.rules_test.yaml
# The first time of each is one at which it must be quiet, the second one at which it must fire.
rule_files: [creto.rules.yaml]
evaluation_interval: 15s
tests:
  - name: nobody leads
    interval: 15s
    input_series:
      - series: 'creto_consensus_leading{job="creto", cluster="c", instance="n1"}'
        values: '1x40 0x40'
      - series: 'creto_consensus_leading{job="creto", cluster="c", instance="n2"}'
        values: '0x80'
    alert_rule_test:
      - {alertname: CretoNoLeader, eval_time: 9m}
      - alertname: CretoNoLeader
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c}
            exp_annotations:
              summary: "c: no leader; writes are unavailable"
              runbook_url: docs/runbooks/no-leader.md
  - name: no node answers
    interval: 15s
    input_series:
      - series: 'up{job="creto", cluster="c", instance="n1"}'
        values: '1x40 0x40'
      - series: 'up{job="creto", cluster="c", instance="n2"}'
        values: '1x40 0x40'
    alert_rule_test:
      - {alertname: CretoNoLeader, eval_time: 9m}
      - alertname: CretoNoLeader
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c}
            exp_annotations:
              summary: "c: no leader; writes are unavailable"
              runbook_url: docs/runbooks/no-leader.md
  - name: one node is gone
    interval: 15s
    input_series:
      - series: 'up{job="creto", cluster="c", instance="n1"}'
        values: '1x40 0x40'
      - series: 'up{job="creto", cluster="c", instance="n2"}'
        values: '1x80'
    alert_rule_test:
      - {alertname: CretoNodeDown, eval_time: 11m}
      - alertname: CretoNodeDown
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: n1 is unreachable"
              runbook_url: docs/runbooks/node-down.md
  - name: a node knows no leader
    interval: 15s
    input_series:
      - series: 'creto_ready{job="creto", cluster="c", instance="n1"}'
        values: '1x40 0x40'
    alert_rule_test:
      - {alertname: CretoNodeNotReady, eval_time: 10m}
      - alertname: CretoNodeNotReady
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: n1 is running but not ready"
              runbook_url: docs/runbooks/node-not-ready.md
  - name: two of three are ready
    interval: 15s
    input_series:
      - series: 'up{job="creto", cluster="c", instance="n1"}'
        values: '1x120'
      - series: 'up{job="creto", cluster="c", instance="n2"}'
        values: '1x120'
      - series: 'up{job="creto", cluster="c", instance="n3"}'
        values: '1x40 0x80'
      - series: 'creto_ready{job="creto", cluster="c", instance="n1"}'
        values: '1x120'
      - series: 'creto_ready{job="creto", cluster="c", instance="n2"}'
        values: '1x120'
      - series: 'creto_ready{job="creto", cluster="c", instance="n3"}'
        values: '1x40 stale'
    alert_rule_test:
      - {alertname: CretoNoNodeToSpare, eval_time: 9m}
      - alertname: CretoNoNodeToSpare
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: "c: one more node failure will stop writes"
              runbook_url: docs/runbooks/no-node-to-spare.md
  - name: a cluster of one node
    interval: 15s
    input_series:
      - series: 'up{job="creto", cluster="c", instance="n1"}'
        values: '1x120'
      - series: 'creto_ready{job="creto", cluster="c", instance="n1"}'
        values: '1x120'
    alert_rule_test:
      - {alertname: CretoNoNodeToSpare, eval_time: 20m}
  - name: four of five are ready
    interval: 15s
    input_series:
      - series: 'up{job="creto", cluster="c", instance="n1"}'
        values: '1x120'
      - series: 'up{job="creto", cluster="c", instance="n2"}'
        values: '1x120'
      - series: 'up{job="creto", cluster="c", instance="n3"}'
        values: '1x120'
      - series: 'up{job="creto", cluster="c", instance="n4"}'
        values: '1x120'
      - series: 'up{job="creto", cluster="c", instance="n5"}'
        values: '0x120'
      - series: 'creto_ready{job="creto", cluster="c", instance="n1"}'
        values: '1x120'
      - series: 'creto_ready{job="creto", cluster="c", instance="n2"}'
        values: '1x120'
      - series: 'creto_ready{job="creto", cluster="c", instance="n3"}'
        values: '1x120'
      - series: 'creto_ready{job="creto", cluster="c", instance="n4"}'
        values: '1x120'
    alert_rule_test:
      - {alertname: CretoNoNodeToSpare, eval_time: 20m}
  - name: the leader changes every minute
    interval: 15s
    input_series:
      - series: 'creto_consensus_leader_changes_total{job="creto", cluster="c", instance="n1"}'
        values: '1x60 1+0.25x60'
    alert_rule_test:
      - {alertname: CretoLeaderChanges, eval_time: 15m}
      - alertname: CretoLeaderChanges
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: "c: 13.75 leader changes in 15 minutes"
              runbook_url: docs/runbooks/leader-changes.md
  - name: a follower falls behind
    interval: 15s
    input_series:
      - series: 'creto_consensus_commit_index{job="creto", cluster="c", instance="n1"}'
        values: '0+1000x60'
      - series: 'creto_consensus_applied_index{job="creto", cluster="c", instance="n1"}'
        values: '0+1000x60'
      - series: 'creto_consensus_applied_index{job="creto", cluster="c", instance="n2"}'
        values: '0+10x60'
    alert_rule_test:
      - {alertname: CretoNodeBehind, eval_time: 2m}
      - alertname: CretoNodeBehind
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n2, job: creto}
            exp_annotations:
              summary: "c: n2 is 39.6k entries behind"
              runbook_url: docs/runbooks/node-behind.md
  - name: nothing is published while epochs are sealed
    interval: 15s
    input_series:
      - series: 'creto_published_lag{job="creto", cluster="c", instance="n1"}'
        values: '0x40 8x60'
      - series: 'creto_published_size{job="creto", cluster="c", instance="n1"}'
        values: '0+4x40 164x60'
    alert_rule_test:
      - {alertname: CretoPublishingStalled, eval_time: 11m}
      - alertname: CretoPublishingStalled
        eval_time: 24m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: n1 has sealed 8 epochs that no quorum of nodes has cosigned"
              runbook_url: docs/runbooks/publishing-stalled.md
  - name: an idle cluster
    interval: 15s
    input_series:
      - series: 'creto_published_lag{job="creto", cluster="c", instance="n1"}'
        values: '0x100'
      - series: 'creto_published_size{job="creto", cluster="c", instance="n1"}'
        values: '9x100'
    alert_rule_test:
      - {alertname: CretoPublishingStalled, eval_time: 24m}
  - name: time is certified no more
    interval: 15s
    input_series:
      - series: 'creto_time_ceiling_seconds{job="creto", cluster="c", instance="n1"}'
        values: '5x20 5-15x20'
      - series: 'creto_time_ceiling_seconds{job="creto", cluster="c", instance="n2"}'
        values: '5x20 5-15x20'
      - series: 'creto_time_ceiling_seconds{job="creto", cluster="c", instance="n3"}'
        values: '3600x40'
    alert_rule_test:
      - {alertname: CretoTimeNotCertified, eval_time: 5m}
      - alertname: CretoTimeNotCertified
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c}
            exp_annotations:
              summary: "c: time is not certified by a majority of clocks; votes and claims are rejected"
              runbook_url: docs/runbooks/time-not-certified.md
  - name: an authority contradicts
    interval: 15s
    input_series:
      - series: 'creto_time_tainted{job="creto", cluster="c", instance="n1"}'
        values: '0x20 1x20'
      - series: 'creto_time_anchor_failures_total{job="creto", cluster="c", instance="n1"}'
        values: '0x20 0+1x40'
    alert_rule_test:
      - {alertname: CretoTimeTainted, eval_time: 4m}
      - {alertname: CretoAnchorsFail, eval_time: 6m}
      - alertname: CretoTimeTainted
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c}
            exp_annotations:
              summary: "c: a timestamp authority contradicts the ledger's time; votes and claims are rejected"
              runbook_url: docs/runbooks/time-tainted.md
      - alertname: CretoAnchorsFail
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: "c: timestamp authorities are unreachable or return invalid tokens"
              runbook_url: docs/runbooks/time-tainted.md
  - name: one clock disagrees
    interval: 15s
    input_series:
      - series: 'creto_time_own_clock_agrees{job="creto", cluster="c", instance="n1"}'
        values: '1x20 0x30'
      - series: 'creto_time_ceiling_seconds{job="creto", cluster="c", instance="n1"}'
        values: '5x20 -3595x30'
      - series: 'creto_time_ceiling_seconds{job="creto", cluster="c", instance="n2"}'
        values: '5x50'
      - series: 'creto_time_ceiling_seconds{job="creto", cluster="c", instance="n3"}'
        values: '5x50'
    alert_rule_test:
      - {alertname: CretoClockDisagrees, eval_time: 9m}
      - {alertname: CretoTimeNotCertified, eval_time: 12m}
      - alertname: CretoClockDisagrees
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: the clock of n1 is unreliable or disagrees with the majority"
              runbook_url: docs/runbooks/clock-disagrees.md
  - name: the reserve is reached
    interval: 15s
    input_series:
      - series: 'creto_consensus_disk_full{job="creto", cluster="c", instance="n1"}'
        values: '0x20 1x20'
    alert_rule_test:
      - {alertname: CretoDiskFull, eval_time: 4m}
      - alertname: CretoDiskFull
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: the disk of n1 is nearly full; writes stop if no other voter has space"
              runbook_url: docs/runbooks/disk-full.md
  - name: a day of room
    interval: 15s
    input_series:
      - series: 'creto_consensus_disk_free_bytes{job="creto", cluster="c", instance="n1"}'
        values: '100e9-1e8x400'
      - series: 'creto_consensus_disk_reserve_bytes{job="creto", cluster="c", instance="n1"}'
        values: '8e9x400'
    alert_rule_test:
      - {alertname: CretoDiskFilling, eval_time: 59m} # a trend of less than an hour says nothing
      - alertname: CretoDiskFilling
        eval_time: 75m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: the disk of n1 will be full within a day or is close to its reserve"
              runbook_url: docs/runbooks/disk-filling.md
  - name: little more than the reserve
    interval: 15s
    input_series:
      - series: 'creto_consensus_disk_free_bytes{job="creto", cluster="c", instance="n1"}'
        values: '15e9x100'
      - series: 'creto_consensus_disk_reserve_bytes{job="creto", cluster="c", instance="n1"}'
        values: '8e9x100'
    alert_rule_test:
      - {alertname: CretoDiskFilling, eval_time: 9m}
      - alertname: CretoDiskFilling
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: the disk of n1 will be full within a day or is close to its reserve"
              runbook_url: docs/runbooks/disk-filling.md
  - name: a disk with room
    interval: 15s
    input_series:
      - series: 'creto_consensus_disk_free_bytes{job="creto", cluster="c", instance="n1"}'
        values: '90e9x100'
      - series: 'creto_consensus_disk_reserve_bytes{job="creto", cluster="c", instance="n1"}'
        values: '8e9x100'
    alert_rule_test:
      - {alertname: CretoDiskFilling, eval_time: 20m}
  - name: one slow write
    interval: 15s
    input_series:
      - series: 'creto_consensus_storage_late_total{job="creto", cluster="c", instance="n1"}'
        values: '0x40 1x80'
    alert_rule_test:
      - {alertname: CretoDiskSlow, eval_time: 9m}
      - alertname: CretoDiskSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: the disk of n1 took more than 2 s for a write"
              runbook_url: docs/runbooks/disk-slow.md
  - name: an entry was not read
    interval: 15s
    input_series:
      - series: 'creto_consensus_log_read_errors_total{job="creto", cluster="c", instance="n1"}'
        values: '0x40 1x80'
    alert_rule_test:
      - {alertname: CretoDiskReadErrors, eval_time: 9m}
      - alertname: CretoDiskReadErrors
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: the disk of n1 has read errors"
              runbook_url: docs/runbooks/disk-slow.md
  - name: a range arrived damaged
    interval: 15s
    input_series:
      - series: 'creto_consensus_log_verify_failures_total{job="creto", cluster="c", instance="n1", where="flight"}'
        values: '0x40 1x80'
    alert_rule_test:
      - {alertname: CretoLogDamaged, eval_time: 9m}
      - alertname: CretoLogDamaged
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, instance: n1, job: creto, where: flight}
            exp_annotations:
              summary: "c: the Raft log of n1 differs from what the leader wrote (flight)"
              runbook_url: docs/runbooks/log-damaged.md
  - name: six days are left
    interval: 15s
    input_series:
      - series: 'creto_svid_expires_seconds{job="creto", cluster="c", instance="n1"}'
        values: '522000x400'
    alert_rule_test:
      - {alertname: CretoCertificateExpires, eval_time: 50m}
      - alertname: CretoCertificateExpires
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: the certificate of n1 was not renewed and expires in 5d 23h 55m 0s"
              runbook_url: docs/runbooks/certificate-expires.md
  - name: twenty days are left
    interval: 15s
    input_series:
      - series: 'creto_svid_expires_seconds{job="creto", cluster="c", instance="n1"}'
        values: '1728000x400'
    alert_rule_test:
      - {alertname: CretoCertificateExpires, eval_time: 65m}
  - name: twenty-three hours are left
    interval: 15s
    input_series:
      - series: 'creto_svid_expires_seconds{job="creto", cluster="c", instance="n1"}'
        values: '86700x400'
    alert_rule_test:
      - {alertname: CretoCertificateExpiresToday, eval_time: 1m}
      - alertname: CretoCertificateExpiresToday
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: the certificate of n1 expires in 23h 55m 0s"
              runbook_url: docs/runbooks/certificate-expires.md
  - name: the signature audit is behind on all followers, or on a single node
    interval: 1m
    input_series:
      - series: 'creto_consensus_leading{job="creto", cluster="c", instance="n1"}'
        values: '1x60'
      - series: 'creto_audit_lag{job="creto", cluster="c", instance="n1"}'
        values: '0x60'
      - series: 'creto_consensus_leading{job="creto", cluster="c", instance="n2"}'
        values: '0x60'
      - series: 'creto_audit_lag{job="creto", cluster="c", instance="n2"}'
        values: '5000x60'
      - series: 'creto_consensus_leading{job="creto", cluster="c", instance="n3"}'
        values: '0x60'
      - series: 'creto_audit_lag{job="creto", cluster="c", instance="n3"}'
        values: '2x4 3000x15 2x40'
      - series: 'creto_consensus_leading{job="creto", cluster="single", instance="n1"}'
        values: '1x60'
      - series: 'creto_audit_lag{job="creto", cluster="single", instance="n1"}'
        values: '2x4 2000x15 2x40'
    alert_rule_test:
      - {alertname: CretoAuditBehind, eval_time: 14m}
      - alertname: CretoAuditBehind
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: "c: the signature audit is 3000 epochs behind"
              runbook_url: docs/runbooks/audit-behind.md
          - exp_labels: {severity: warning, cluster: single}
            exp_annotations:
              summary: "single: the signature audit is 2000 epochs behind"
              runbook_url: docs/runbooks/audit-behind.md
      - {alertname: CretoAuditBehind, eval_time: 22m}
  - name: calls are turned away
    interval: 15s
    input_series:
      - series: 'creto_calls_total{job="creto", cluster="c", instance="n1", method="/creto.v1.EventService/Submit", code="ResourceExhausted"}'
        values: '0x40 0+30x100'
    alert_rule_test:
      - {alertname: CretoPushback, eval_time: 10m}
      - alertname: CretoPushback
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1}
            exp_annotations:
              summary: "c: n1 is throttling 2 calls per second"
              runbook_url: docs/runbooks/pushback.md
  - name: submissions take half a second and more
    interval: 15s
    input_series:
      - series: 'creto_submit_seconds_bucket{job="creto", cluster="c", instance="n1", le="0.512"}'
        values: '0+5x100'
      - series: 'creto_submit_seconds_bucket{job="creto", cluster="c", instance="n1", le="1.024"}'
        values: '0+10x100'
      - series: 'creto_submit_seconds_bucket{job="creto", cluster="c", instance="n1", le="+Inf"}'
        values: '0+10x100'
    alert_rule_test:
      - {alertname: CretoSubmitSlow, eval_time: 5m}
      - alertname: CretoSubmitSlow
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: "c: p99 submission latency is 1.014s"
              runbook_url: docs/runbooks/submit-slow.md
  - name: submissions are answered at once
    interval: 15s
    input_series:
      - series: 'creto_submit_seconds_bucket{job="creto", cluster="c", instance="n1", le="0.008"}'
        values: '0+10x100'
      - series: 'creto_submit_seconds_bucket{job="creto", cluster="c", instance="n1", le="+Inf"}'
        values: '0+10x100'
    alert_rule_test:
      - {alertname: CretoSubmitSlow, eval_time: 20m}
  - name: one internal error
    interval: 15s
    input_series:
      - series: 'creto_calls_total{job="creto", cluster="c", instance="n1", method="/creto.v1.EventService/GetEvent", code="Internal"}'
        values: '0x40 1x80'
    alert_rule_test:
      - {alertname: CretoInternalErrors, eval_time: 9m}
      - alertname: CretoInternalErrors
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, method: /creto.v1.EventService/GetEvent}
            exp_annotations:
              summary: "c: n1 failed /creto.v1.EventService/GetEvent with an internal error"
              runbook_url: docs/runbooks/internal-errors.md
  - name: a stranger knocks
    interval: 15s
    input_series:
      - series: 'creto_consensus_peers_refused_total{job="creto", cluster="c", instance="n1"}'
        values: '0x40 0+1x80'
    alert_rule_test:
      - {alertname: CretoPeersRefused, eval_time: 9m}
      - alertname: CretoPeersRefused
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: n1 rejected or closed 59 peer connections in 15 minutes"
              runbook_url: docs/runbooks/peers-refused.md
  - name: nobody reads the log
    interval: 15s
    input_series:
      - series: 'creto_consensus_log_records_dropped{job="creto", cluster="c", instance="n1"}'
        values: '0x40 0+10x80'
    alert_rule_test:
      - {alertname: CretoLogRecordsDropped, eval_time: 9m}
      - alertname: CretoLogRecordsDropped
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: n1 is dropping log messages"
              runbook_url: docs/runbooks/log-records-dropped.md
  - name: connections pile up
    interval: 15s
    input_series:
      - series: 'process_open_fds{job="creto", cluster="c", instance="n1"}'
        values: '100x40 900x80'
      - series: 'process_max_fds{job="creto", cluster="c", instance="n1"}'
        values: '1000x120'
    alert_rule_test:
      - {alertname: CretoFilesRunOut, eval_time: 10m}
      - alertname: CretoFilesRunOut
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: n1 is using 90% of its file descriptors"
              runbook_url: docs/runbooks/files-run-out.md
  - name: a witness knows more than the ledger
    interval: 15s
    input_series:
      - series: 'creto_publishing_held{job="creto", cluster="c", instance="n1"}'
        values: '0x40 1x40'
    alert_rule_test:
      - {alertname: CretoPublishingHeld, eval_time: 9m}
      - alertname: CretoPublishingHeld
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: a witness is ahead of n1; sealing and signing are paused"
              runbook_url: docs/runbooks/publishing-held.md
  - name: a witness does not answer
    interval: 15s
    input_series:
      - series: 'creto_witness_failures{job="creto", cluster="c", instance="n1"}'
        values: '0x40 8x80'
    alert_rule_test:
      - {alertname: CretoWitnessFails, eval_time: 11m}
      - alertname: CretoWitnessFails
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: a witness has failed 8 times in a row"
              runbook_url: docs/runbooks/witness-fails.md
  - name: a voter has signed two heads
    interval: 15s
    input_series:
      - series: 'creto_equivocations{job="creto", cluster="c", instance="n1"}'
        values: '0x40 1x40'
    alert_rule_test:
      - {alertname: CretoEquivocation, eval_time: 9m}
      - alertname: CretoEquivocation
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: n1 has evidence that 1 voters signed a conflicting head"
              runbook_url: docs/runbooks/equivocation.md
  - name: state that was taken over is not confirmed
    interval: 15s
    input_series:
      - series: 'creto_state_unproven{job="creto", cluster="c", instance="n1"}'
        values: '0x40 1x120'
    alert_rule_test:
      - {alertname: CretoStateUnproven, eval_time: 20m}
      - alertname: CretoStateUnproven
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: n1, job: creto}
            exp_annotations:
              summary: "c: n1 has transferred state that no quorum has confirmed"
              runbook_url: docs/runbooks/state-unproven.md
  - name: an erasure is not complete by the day that was promised
    interval: 1m
    input_series:
      - series: 'creto_erasures_overdue{job="creto", cluster="c", instance="n1"}'
        values: '0x60'
      - series: 'creto_erasures_overdue{job="creto", cluster="c", instance="n2"}'
        values: '0x30 2x30'
    alert_rule_test:
      - {alertname: CretoErasureOverdue, eval_time: 32m}
      - alertname: CretoErasureOverdue
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c}
            exp_annotations:
              summary: "c: 2 erasures are overdue on at least one node"
              runbook_url: docs/runbooks/erasure-overdue.md
  - name: one node stops taking hourly backups, one continues and one has no schedule
    interval: 1m
    input_series:
      - series: 'creto_backup_interval_seconds{job="creto", cluster="c", instance="n1"}'
        values: '3600x180'
      - series: 'creto_backup_last_success_seconds{job="creto", cluster="c", instance="n1"}'
        values: '60x180'
      - series: 'creto_backup_interval_seconds{job="creto", cluster="c", instance="n2"}'
        values: '3600x180'
      - series: 'creto_backup_last_success_seconds{job="creto", cluster="c", instance="n2"}'
        values: '60x60 3660x59 7260x59'
      - series: 'creto_backup_interval_seconds{job="creto", cluster="c", instance="n3"}'
        values: '0x180'
      - series: 'creto_backup_last_success_seconds{job="creto", cluster="c", instance="n3"}'
        values: '0x180'
    alert_rule_test:
      - {alertname: CretoBackupOld, eval_time: 115m}
      - alertname: CretoBackupOld
        eval_time: 125m
        exp_alerts:
          - exp_labels: {severity: warning, job: creto, cluster: c, instance: n1}
            exp_annotations:
              summary: "c: n1 has no recent verified backup"
              runbook_url: docs/runbooks/backup-old.md
  - name: remote backups stop, and a follower reports nothing
    interval: 1m
    input_series:
      - series: 'creto_remote_backup_interval_seconds{job="creto", cluster="c", instance="n1"}'
        values: '3600x180'
      - series: 'creto_remote_backup_last_success_seconds{job="creto", cluster="c", instance="n1"}'
        values: '60x180'
      - series: 'creto_remote_backup_interval_seconds{job="creto", cluster="c", instance="n2"}'
        values: '0x180'
      - series: 'creto_remote_backup_last_success_seconds{job="creto", cluster="c", instance="n2"}'
        values: '0x180'
    alert_rule_test:
      - {alertname: CretoRemoteBackupOld, eval_time: 115m}
      - alertname: CretoRemoteBackupOld
        eval_time: 125m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: "c has no recent remote backup"
              runbook_url: docs/runbooks/backup-old.md
  - name: a hold stands for more than a year
    interval: 1m
    input_series:
      - series: 'creto_legal_hold_age_seconds{job="creto", cluster="c", instance="n1"}'
        values: '0x10 31535400+60x20'
    alert_rule_test:
      - {alertname: CretoHoldOld, eval_time: 9m}
      - {alertname: CretoHoldOld, eval_time: 15m}
      - alertname: CretoHoldOld
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: "c: a legal hold has been active for 365d 0h 4m 0s"
              runbook_url: docs/runbooks/hold-old.md
  - name: agents near their end, expire and are renewed; an expired read token only warns
    interval: 1m
    input_series:
      - series: 'creto_access_expiring{job="creto", cluster="c", instance="n1", kind="agent", stage="30d"}'
        values: '0x4 3x14 0x30'
      - series: 'creto_access_expiring{job="creto", cluster="c", instance="n2", kind="agent", stage="30d"}'
        values: '0x4 3x14 0x30'
      - series: 'creto_access_expiring{job="creto", cluster="c", instance="n1", kind="agent", stage="7d"}'
        values: '0x4 2x14 0x30'
      - series: 'creto_access_expiring{job="creto", cluster="c", instance="n1", kind="agent", stage="expired"}'
        values: '0x19 5x14 0x15'
      - series: 'creto_access_expiring{job="creto", cluster="c", instance="n1", kind="read_token", stage="expired"}'
        values: '0x34 1x15'
    alert_rule_test:
      - {alertname: CretoAccessExpires, eval_time: 4m}
      - {alertname: CretoAccessExpires, eval_time: 10m}
      - alertname: CretoAccessExpires
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, kind: agent}
            exp_annotations:
              summary: "c: 5 agent credentials are due for renewal"
              runbook_url: docs/runbooks/access-expires.md
      - {alertname: CretoAccessExpiresToday, eval_time: 18m}
      - {alertname: CretoAccessExpires, eval_time: 33m}
      - alertname: CretoAccessExpiresToday
        eval_time: 33m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, kind: agent}
            exp_annotations:
              summary: "c: 5 agent credentials expire within a day or have expired"
              runbook_url: docs/runbooks/access-expires.md
      - alertname: CretoAccessExpires
        eval_time: 48m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, kind: read_token}
            exp_annotations:
              summary: "c: 1 read_token credentials are due for renewal"
              runbook_url: docs/runbooks/access-expires.md
      - {alertname: CretoAccessExpiresToday, eval_time: 48m}
  - name: a Vault token ends and is replaced; a short outage and a node without Vault are quiet
    interval: 1m
    input_series:
      - series: 'creto_vault_token_problems{job="creto", cluster="c", instance="n1"}'
        values: '0x4 1x19 0x10'
      - series: 'creto_vault_token_expires_seconds{job="creto", cluster="c", instance="n1"}'
        values: '1200x24 604800x10'
      - series: 'creto_vault_token_problems{job="creto", cluster="c", instance="n2"}'
        values: '0x8 1x3 0x22'
      - series: 'creto_vault_token_expires_seconds{job="creto", cluster="c", instance="n2"}'
        values: '300+60x35'
      - series: 'creto_vault_token_expires_seconds{job="creto", cluster="c", instance="n3"}'
        values: '0x35'
    alert_rule_test:
      - {alertname: CretoVaultTokenExpires, eval_time: 9m}
      - alertname: CretoVaultTokenExpires
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: creto, cluster: c, instance: n1}
            exp_annotations:
              summary: "n1: a Vault token is near its end or is not being renewed"
              runbook_url: docs/runbooks/vault-token.md
      - {alertname: CretoVaultTokenExpired, eval_time: 19m}
      - alertname: CretoVaultTokenExpired
        eval_time: 23m
        exp_alerts:
          - exp_labels: {severity: critical, job: creto, cluster: c, instance: n1}
            exp_annotations:
              summary: "n1: a Vault token has expired"
              runbook_url: docs/runbooks/vault-token.md
      - {alertname: CretoVaultTokenExpires, eval_time: 26m}
      - {alertname: CretoVaultTokenExpired, eval_time: 26m}
  - name: the archive fails across a leader change and recovers; a short outage is quiet
    interval: 1m
    input_series:
      - series: 'creto_archive_failing{job="creto", cluster="c", instance="n1"}'
        values: '1x9 0x20'
      - series: 'creto_archive_failing{job="creto", cluster="c", instance="n2"}'
        values: '0x9 1x9 0x10'
      - series: 'creto_archive_lag_seconds{job="creto", cluster="c", instance="n1"}'
        values: '14400x9 0x20'
      - series: 'creto_archive_lag_seconds{job="creto", cluster="c", instance="n2"}'
        values: '0x9 14400x9 3600x10'
      - series: 'creto_archive_failing{job="creto", cluster="d", instance="n3"}'
        values: '0x9 1x9 0x10'
    alert_rule_test:
      - {alertname: CretoArchiveFailing, eval_time: 14m}
      - alertname: CretoArchiveFailing
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: "c: the leader cannot write, verify or delete archive objects"
              runbook_url: docs/runbooks/archive.md
      - alertname: CretoArchiveBehind
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: "c: an event has waited 4h 0m 0s for the archive"
              runbook_url: docs/runbooks/archive.md
      - {alertname: CretoArchiveFailing, eval_time: 26m}
      - {alertname: CretoArchiveBehind, eval_time: 26m}
  - name: a gateway has each fault
    interval: 1m
    input_series:
      - series: 'up{job="creto-gateway", cluster="c", instance="g1"}'
        values: '1x10 0x10'
      - series: 'creto_inference_ready{job="creto-gateway", cluster="c", instance="g1"}'
        values: '1x10 0x10'
      - series: 'creto_inference_token_expiry_seconds{job="creto-gateway", cluster="c", instance="g1"}'
        values: '2592900x20'
      - series: 'creto_inference_last_reload_successful{job="creto-gateway", cluster="c", instance="g1"}'
        values: '1x10 0x10'
      - series: 'creto_inference_unresolved_calls{job="creto-gateway", cluster="c", instance="g1"}'
        values: '0x10 7x10'
      - series: 'creto_inference_unchecked_tool_calls_total{job="creto-gateway", cluster="c", instance="g1"}'
        values: '0x10 1x10'
      - series: 'creto_inference_fallback_price_calls_total{job="creto-gateway", cluster="c", instance="g1"}'
        values: '0x10 1x10'
    alert_rule_test:
      - {alertname: CretoGatewayFallbackPrice, eval_time: 10m}
      - alertname: CretoGatewayFallbackPrice
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: "c: a new model is charged an estimated price; add its real price with creto price add-model"
              runbook_url: docs/runbooks/gateway.md
      - {alertname: CretoGatewayUncheckedToolCall, eval_time: 10m}
      - alertname: CretoGatewayUncheckedToolCall
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: creto-gateway, cluster: c, instance: g1}
            exp_annotations:
              summary: "c: a supervised agent ran a tool without its hook; the log of gateway g1 names it"
              runbook_url: docs/runbooks/gateway.md
      - {alertname: CretoGatewayDown, eval_time: 12m}
      - alertname: CretoGatewayDown
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, job: creto-gateway, cluster: c, instance: g1}
            exp_annotations:
              summary: "c: gateway g1 is unreachable"
              runbook_url: docs/runbooks/gateway.md
      - {alertname: CretoGatewayNotReady, eval_time: 12m}
      - alertname: CretoGatewayNotReady
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: critical, job: creto-gateway, cluster: c, instance: g1}
            exp_annotations:
              summary: "c: gateway g1 cannot serve model calls; its /readyz names the cause"
              runbook_url: docs/runbooks/gateway.md
      - {alertname: CretoGatewayTokenExpires, eval_time: 12m}
      - alertname: CretoGatewayTokenExpires
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, job: creto-gateway, cluster: c, instance: g1}
            exp_annotations:
              summary: "c: the token of gateway g1 has less than 30 days left"
              runbook_url: docs/runbooks/gateway.md
      - {alertname: CretoGatewayReloadFailed, eval_time: 12m}
      - alertname: CretoGatewayReloadFailed
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, job: creto-gateway, cluster: c, instance: g1}
            exp_annotations:
              summary: "c: gateway g1 could not reload its configuration"
              runbook_url: docs/runbooks/gateway.md
      - {alertname: CretoGatewayUnresolvedCalls, eval_time: 12m}
      - alertname: CretoGatewayUnresolvedCalls
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: "c: 7 unresolved model calls hold budgets"
              runbook_url: docs/runbooks/gateway.md
