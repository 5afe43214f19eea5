# Example alert rules for peerq; see monitoring.md. Adjust the limits to your traffic.
# They assume that the scrape job is named peerq and has the peers of one cluster.
groups:
  - name: peerq-peers
    rules:
      - alert: PeerqDown
        expr: up{job="peerq"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes"
      - alert: PeerqNotReady
        expr: peerq_ready == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot serve requests; its /readyz says why"
      - alert: PeerqShardStopped
        expr: peerq_shard_stopped == 1
        labels: {severity: critical}
        annotations:
          summary: "Shard {{ $labels.shard }} has stopped on {{ $labels.instance }}; see its log"
      - alert: PeerqShardWithoutLeader
        expr: max by (job, shard) (peerq_shard_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No peer leads shard {{ $labels.shard }}"
      - alert: PeerqSpreadShardMissing
        # A shard whose peers are all down has no series of its own.
        expr: >-
          max by (job) (peerq_spread_shards)
          > (count by (job) (count by (job, shard) (peerq_shard_leader{shard=~"data-.+"}))
             or 0 * max by (job) (peerq_spread_shards))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No replica of a spread shard runs; see peerq cluster status"
      - alert: PeerqSurvivesNoLoss
        # A peer that is cut off reports 0, so the best view counts.
        expr: max by (job) (peerq_tolerated_failures) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The cluster survives no loss of a voter; run at least three, and see peerq cluster status"
      - alert: PeerqLinkCut
        expr: peerq_peer_connected == 0 and on (job, peer) max by (job, peer) (peerq_peer_connected) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connection to peer {{ $labels.peer }}, which others reach"
      - alert: PeerqCertificateExpiring
        expr: peerq_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A TLS certificate of {{ $labels.instance }} expires within 14 days"
      - alert: PeerqDiskSlow
        expr: peerq_disk_slow == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes to the disk of {{ $labels.instance }} take 100 ms or more"
      - alert: PeerqDiskRefusesSends
        expr: peerq_disk_low == 1 or increase(peerq_disk_refusals_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has refused requests for lack of disk space"
      - alert: PeerqFrequentElections
        expr: increase(peerq_shard_elections_total[15m]) > 4
        labels: {severity: warning}
        annotations:
          summary: "Shard {{ $labels.shard }} keeps changing its leader; check the network and the disks"
      - alert: PeerqReplicaBehind
        # A standby that has been silent for 10 minutes no longer counts, so keep `for` at least that long.
        expr: peerq_shard_follower_lag_entries > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A replica of shard {{ $labels.shard }} lacks {{ $value }} entries"
      - alert: PeerqDiskFillsUp
        expr: >-
          predict_linear(peerq_disk_send_room_bytes[1h], 4 * 3600) < 0
          or peerq_disk_send_room_bytes < 0.1 * peerq_disk_used_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will soon refuse sends for lack of disk space"
      - alert: PeerqSlowCommits
        expr: histogram_quantile(0.99, rate(peerq_commit_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One commit in 100 on {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
      # A stall delays too few sends to move a quantile, so this counts them.
      - alert: PeerqSlowSends
        expr: >-
          increase(peerq_send_duration_seconds_count[5m])
          - ignoring (le) increase(peerq_send_duration_seconds_bucket{le=~"1|1.0"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Sends at {{ $labels.instance }} have waited over 1 s for the disk, a leader or a full queue"
      - alert: PeerqSendsFail
        expr: rate(peerq_send_failures_total[5m]) > 0.01 * rate(peerq_send_duration_seconds_count[5m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "More than 1 % of the sends at {{ $labels.instance }} fail"

  - name: peerq-queues
    rules:
      - alert: PeerqOldMessages
        expr: max by (job, queue) (peerq_queue_oldest_age_seconds and peerq_queue_leader == 1) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A message has waited in {{ $labels.queue }} for {{ $value | humanizeDuration }}"
      - alert: PeerqOldMessagesInOmittedQueue
        expr: peerq_oldest_age_seconds > 900 unless on (instance) peerq_queue_oldest_age_seconds > 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A queue without series of its own has an old message; run peerq stats"
      - alert: PeerqDeadLetters
        expr: max by (job, queue) (increase(peerq_queue_removed_total{reason="dead_lettered"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.queue }} were dead-lettered"
      - alert: PeerqParkedMessages
        expr: >-
          max by (job, queue) (peerq_queue_messages{state="parked"}) > 0
          or max by (job, queue) (peerq_queue_parked_groups) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Messages or groups in {{ $labels.queue }} wait for an operator"
      - alert: PeerqMessagesDiscarded
        expr: >-
          max by (job, queue, reason) (increase(peerq_queue_removed_total{reason=~"dropped|expired"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.queue }} were {{ $labels.reason }}"
      - alert: PeerqManyRedeliveries
        expr: >-
          max by (job, queue)
            (rate(peerq_queue_redelivered_total[10m]) > 0.5 * rate(peerq_queue_received_total[10m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Most deliveries of {{ $labels.queue }} are repeats; its consumers fail or are too slow"
      - alert: PeerqBridgeUnhealthy
        expr: peerq_bridges_unhealthy > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A bridge of {{ $labels.instance }} is not forwarding; the dashboard and its log say why"
