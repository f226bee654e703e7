# Creto alerts. They need the labels job="creto" and cluster, as set in prometheus.yaml.
# critical: writes are failing, or data will be lost without action.
# warning: another fault could cause an outage.
# Each alert has a runbook in docs/runbooks.
groups:
  - name: creto
    rules:
      - alert: CretoNoLeader
        expr: (max by (cluster) (creto_consensus_leading) or max by (cluster) (up{job="creto"})) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: no leader; writes are unavailable"
          runbook_url: docs/runbooks/no-leader.md

      - alert: CretoNodeDown
        expr: up{job="creto"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} is unreachable"
          runbook_url: docs/runbooks/node-down.md

      - alert: CretoNodeNotReady
        expr: creto_ready == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} is running but not ready"
          runbook_url: docs/runbooks/node-not-ready.md

      - alert: CretoNoNodeToSpare
        expr: |
          count by (cluster) (up{job="creto"}) > 2
          and
          count by (cluster) (creto_ready == 1) - floor(count by (cluster) (up{job="creto"}) / 2) - 1 == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: one more node failure will stop writes"
          runbook_url: docs/runbooks/no-node-to-spare.md

      - alert: CretoLeaderChanges
        expr: max by (cluster) (increase(creto_consensus_leader_changes_total[15m])) > 4
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value | humanize }} leader changes in 15 minutes"
          runbook_url: docs/runbooks/leader-changes.md

      - alert: CretoNodeBehind
        expr: max by (cluster) (creto_consensus_commit_index) - on (cluster) group_right () creto_consensus_applied_index > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} is {{ $value | humanize }} entries behind"
          runbook_url: docs/runbooks/node-behind.md

      - alert: CretoStateUnproven
        expr: creto_state_unproven == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} has transferred state that no quorum has confirmed"
          runbook_url: docs/runbooks/state-unproven.md

      - alert: CretoPublishingStalled
        expr: creto_published_lag > 0 and changes(creto_published_size[5m]) == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} has sealed {{ $value }} epochs that no quorum of nodes has cosigned"
          runbook_url: docs/runbooks/publishing-stalled.md

      - alert: CretoPublishingHeld
        expr: creto_publishing_held == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: a witness is ahead of {{ $labels.instance }}; sealing and signing are paused"
          runbook_url: docs/runbooks/publishing-held.md

      - alert: CretoWitnessFails
        expr: creto_witness_failures >= 5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: a witness has failed {{ $value }} times in a row"
          runbook_url: docs/runbooks/witness-fails.md

      - alert: CretoEquivocation
        expr: creto_equivocations > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} has evidence that {{ $value }} voters signed a conflicting head"
          runbook_url: docs/runbooks/equivocation.md

      - alert: CretoTimeNotCertified
        expr: |
          count by (cluster) (creto_time_ceiling_seconds <= 0)
          > on (cluster)
          count by (cluster) (creto_time_ceiling_seconds) / 2
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: time is not certified by a majority of clocks; votes and claims are rejected"
          runbook_url: docs/runbooks/time-not-certified.md

      - alert: CretoClockDisagrees
        expr: creto_time_own_clock_agrees == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the clock of {{ $labels.instance }} is unreliable or disagrees with the majority"
          runbook_url: docs/runbooks/clock-disagrees.md

      - alert: CretoTimeTainted
        expr: max by (cluster) (creto_time_tainted) == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: a timestamp authority contradicts the ledger's time; votes and claims are rejected"
          runbook_url: docs/runbooks/time-tainted.md

      - alert: CretoAnchorsFail
        expr: sum by (cluster) (increase(creto_time_anchor_failures_total[30m])) > 20
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: timestamp authorities are unreachable or return invalid tokens"
          runbook_url: docs/runbooks/time-tainted.md

      - alert: CretoDiskFull
        expr: creto_consensus_disk_full == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: the disk of {{ $labels.instance }} is nearly full; writes stop if no other voter has space"
          runbook_url: docs/runbooks/disk-full.md

      - alert: CretoDiskFilling
        expr: |
          creto_consensus_disk_free_bytes < 2 * creto_consensus_disk_reserve_bytes
          or
          predict_linear(creto_consensus_disk_free_bytes[6h], 86400) < creto_consensus_disk_reserve_bytes
          and creto_consensus_disk_free_bytes offset 1h
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the disk of {{ $labels.instance }} will be full within a day or is close to its reserve"
          runbook_url: docs/runbooks/disk-filling.md

      - alert: CretoDiskSlow
        expr: increase(creto_consensus_storage_late_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the disk of {{ $labels.instance }} took more than 2 s for a write"
          runbook_url: docs/runbooks/disk-slow.md

      - alert: CretoDiskReadErrors
        expr: increase(creto_consensus_log_read_errors_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the disk of {{ $labels.instance }} has read errors"
          runbook_url: docs/runbooks/disk-slow.md

      - alert: CretoLogDamaged
        expr: increase(creto_consensus_log_verify_failures_total[1h]) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: the Raft log of {{ $labels.instance }} differs from what the leader wrote ({{ $labels.where }})"
          runbook_url: docs/runbooks/log-damaged.md

      - alert: CretoCertificateExpires
        expr: creto_svid_expires_seconds - time() < 7 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the certificate of {{ $labels.instance }} was not renewed and expires in {{ $value | humanizeDuration }}"
          runbook_url: docs/runbooks/certificate-expires.md

      - alert: CretoCertificateExpiresToday
        expr: creto_svid_expires_seconds - time() < 86400
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: the certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook_url: docs/runbooks/certificate-expires.md

      - alert: CretoPushback
        expr: sum by (cluster, instance) (rate(creto_calls_total{code="ResourceExhausted"}[5m])) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} is throttling {{ $value | humanize }} calls per second"
          runbook_url: docs/runbooks/pushback.md

      - alert: CretoSubmitSlow
        expr: histogram_quantile(0.99, sum by (cluster, le) (rate(creto_submit_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: p99 submission latency is {{ $value | humanizeDuration }}"
          runbook_url: docs/runbooks/submit-slow.md

      - alert: CretoInternalErrors
        expr: sum by (cluster, instance, method) (increase(creto_calls_total{code="Internal"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} failed {{ $labels.method }} with an internal error"
          runbook_url: docs/runbooks/internal-errors.md

      - alert: CretoPeersRefused
        expr: increase(creto_consensus_peers_refused_total[15m]) > 10
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} rejected or closed {{ $value | humanize }} peer connections in 15 minutes"
          runbook_url: docs/runbooks/peers-refused.md

      - alert: CretoLogRecordsDropped
        expr: delta(creto_consensus_log_records_dropped[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} is dropping log messages"
          runbook_url: docs/runbooks/log-records-dropped.md

      - alert: CretoFilesRunOut
        expr: process_open_fds{job="creto"} / process_max_fds{job="creto"} > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} is using {{ $value | humanizePercentage }} of its file descriptors"
          runbook_url: docs/runbooks/files-run-out.md

      - alert: CretoBadSignature
        expr: |
          creto_audit_disputed > 0
          or
          max_over_time(creto_audit_bad[1d]) - min_over_time(creto_audit_bad[1d]) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} has found {{ $value }} leaves with invalid signatures"
          runbook_url: docs/runbooks/bad-signature.md

      # One follower's audit is enough. The leader's counts only if there is no follower.
      - alert: CretoAuditBehind
        expr: |
          (
            min by (cluster) (creto_audit_lag unless creto_consensus_leading == 1)
            or
            min by (cluster) (creto_audit_lag)
          ) > 1200
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the signature audit is {{ $value }} epochs behind"
          runbook_url: docs/runbooks/audit-behind.md

      - alert: CretoErasureOverdue
        expr: max by (cluster) (creto_erasures_overdue) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} erasures are overdue on at least one node"
          runbook_url: docs/runbooks/erasure-overdue.md

      # A backup's time is its start, so half an interval is left for writing and verifying the next.
      - alert: CretoBackupOld
        expr: |
          time() - creto_backup_last_success_seconds > 1.5 * (creto_backup_interval_seconds > 0)
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} has no recent verified backup"
          runbook_url: docs/runbooks/backup-old.md

      # Only the leader reports these.
      - alert: CretoRemoteBackupOld
        expr: |
          time() - max by (cluster) (creto_remote_backup_last_success_seconds)
          > 1.5 * (max by (cluster) (creto_remote_backup_interval_seconds) > 0)
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }} has no recent remote backup"
          runbook_url: docs/runbooks/backup-old.md

      - alert: CretoPruningStuck
        expr: |
          min by (cluster, class) (creto_retention_due_tenants) > 0
          and
          max by (cluster, class) (changes(creto_retention_pruned_leaves[2h])) == 0
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: leaves of class {{ $labels.class }} are past retention in {{ $value }} tenants and pruning is stalled"
          runbook_url: docs/runbooks/pruning-stuck.md

      # Only the leader reports these two.
      - alert: CretoArchiveFailing
        expr: max by (cluster) (creto_archive_failing) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the leader cannot write, verify or delete archive objects"
          runbook_url: docs/runbooks/archive.md

      # An event normally waits for up to an hour.
      - alert: CretoArchiveBehind
        expr: max by (cluster) (creto_archive_lag_seconds) > 3 * 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: an event has waited {{ $value | humanizeDuration }} for the archive"
          runbook_url: docs/runbooks/archive.md

      # A hold is somebody's decision: after a year somebody should look whether it still is.
      - alert: CretoHoldOld
        expr: max by (cluster) (creto_legal_hold_age_seconds) > 365 * 86400
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: a legal hold has been active for {{ $value | humanizeDuration }}"
          runbook_url: docs/runbooks/hold-old.md

      # Every node counts the same credentials. A restarted node can be out of date for five minutes.
      - alert: CretoAccessExpires
        expr: |
          sum by (cluster, kind) (max by (cluster, kind, stage) (
            creto_access_expiring{stage=~"30d|7d"} or creto_access_expiring{kind="read_token"}
          )) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} {{ $labels.kind }} credentials are due for renewal"
          runbook_url: docs/runbooks/access-expires.md

      - alert: CretoAccessExpiresToday
        expr: |
          sum by (cluster, kind) (max by (cluster, kind, stage) (
            creto_access_expiring{stage=~"1d|expired", kind!="read_token"}
          )) > 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} {{ $labels.kind }} credentials expire within a day or have expired"
          runbook_url: docs/runbooks/access-expires.md

      # A healthy token can have a short TTL, so the node decides whether its end is near.
      - alert: CretoVaultTokenExpires
        expr: creto_vault_token_problems > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: a Vault token is near its end or is not being renewed"
          runbook_url: docs/runbooks/vault-token.md

      - alert: CretoVaultTokenExpired
        expr: (creto_vault_token_expires_seconds > 0) < time()
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: a Vault token has expired"
          runbook_url: docs/runbooks/vault-token.md

      # Usage is summed for at most an hour before it is sent, and a request that is unanswered for 23
      # hours needs manual review. A node without a key blocks nothing until it becomes the leader.
      - alert: CretoStripeBehind
        expr: |
          max by (cluster) (creto_stripe_lag_seconds) > 2 * 3600
          or
          max by (cluster) (creto_stripe_failures) >= 5
          or
          max by (cluster) (creto_stripe_keyless_tenants) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: a tenant's usage is not reaching Stripe, or a node lacks its Stripe key"
          runbook_url: docs/runbooks/stripe.md

      # Stripe finalizes invoices after the grace period, one hour by default. Healthy delivery uses
      # at most a quarter of it.
      - alert: CretoStripeGraceEnding
        expr: max by (cluster) (creto_stripe_grace_used_ratio) > 0.5
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: usage has waited for more than half of Stripe's grace period and may miss its invoice"
          runbook_url: docs/runbooks/stripe.md

      - alert: CretoStripeProblems
        expr: max by (cluster) (creto_stripe_problems) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: Stripe rejected or did not confirm usage: {{ $value }} problems need manual resolution"
          runbook_url: docs/runbooks/stripe.md

  # Inference gateways. They need the labels job="creto-gateway" and cluster.
  - name: creto-gateway
    rules:
      - alert: CretoGatewayDown
        expr: up{job="creto-gateway"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: gateway {{ $labels.instance }} is unreachable"
          runbook_url: docs/runbooks/gateway.md

      - alert: CretoGatewayNotReady
        expr: creto_inference_ready == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: gateway {{ $labels.instance }} cannot serve model calls; its /readyz names the cause"
          runbook_url: docs/runbooks/gateway.md

      - alert: CretoGatewayTokenExpires
        expr: (creto_inference_token_expiry_seconds > 0) - time() < 30 * 86400
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the token of gateway {{ $labels.instance }} has less than 30 days left"
          runbook_url: docs/runbooks/gateway.md

      - alert: CretoGatewayReloadFailed
        expr: creto_inference_last_reload_successful == 0 or creto_mcp_config_ok == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: gateway {{ $labels.instance }} could not reload its configuration"
          runbook_url: docs/runbooks/gateway.md

      - alert: CretoGatewayUncheckedToolCall
        expr: increase(creto_inference_unchecked_tool_calls_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: a supervised agent ran a tool without its hook; the log of gateway {{ $labels.instance }} names it"
          runbook_url: docs/runbooks/gateway.md

      # The long window makes this one notification, not one for each working session.
      - alert: CretoGatewayFallbackPrice
        expr: sum by (cluster) (increase(creto_inference_fallback_price_calls_total[3d])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: a new model is charged an estimated price; add its real price with creto price add-model"
          runbook_url: docs/runbooks/gateway.md

      # Every gateway of a tenant reports the same calls.
      - alert: CretoGatewayUnresolvedCalls
        expr: max by (cluster) (creto_inference_unresolved_calls) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} unresolved model calls hold budgets"
          runbook_url: docs/runbooks/gateway.md
