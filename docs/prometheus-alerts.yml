# Alert rules for Prometheus. They expect the job name "tallyfs": see monitor.md.
groups:
  - name: tallyfs
    rules:
      - alert: TallyfsDown
        expr: up{job="tallyfs"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not answer. See journalctl -t tallyfs there."

      - alert: TallyfsNoLeader
        expr: tallyfs_raft_has_leader == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} has no leader, so calls fail there.
            Start the other nodes, or repair the network.

      - alert: TallyfsUnhealthy
        expr: tallyfs_healthy == 0 unless tallyfs_raft_has_leader == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is not healthy. The line health in @status tells why."

      # A daemon can drop a save as it starts, so a counter that is new counts too.
      - alert: TallyfsSaveDropped
        expr: >-
          increase(tallyfs_dropped_saves_total[1h]) > 0
          or (tallyfs_dropped_saves_total > 0 unless tallyfs_dropped_saves_total offset 1h)
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} has dropped a save ({{ $labels.reason }}).
            Find the file in journalctl -t tallyfs there, and write it again.

      - alert: TallyfsMemberSilent
        expr: tallyfs_raft_peer_heard == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} gets no messages from {{ $labels.peer }}.
            Start or replace that member.

      - alert: TallyfsAlone
        expr: tallyfs_alone == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} stores changes on one disk only. Start its partner."

      - alert: TallyfsMemberBehind
        expr: >-
          tallyfs_raft_commit_index
          - ignoring (peer) group_right () tallyfs_raft_peer_match_index > 1000
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} is far ahead of {{ $labels.peer }}.
            Check the disk and network of that member.

      - alert: TallyfsLeaderChangesOften
        expr: increase(tallyfs_raft_leader_changes_total[15m]) > 5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} sees many elections.
            Check the network, or raise election=.

      - alert: TallyfsQuotaNearlyReached
        expr: tallyfs_store_live_bytes / tallyfs_store_quota_bytes > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} uses over 80 % of its quota.
            Delete files, or raise quota=.

      # The history of a young or compacted store is short too, so its age alone proves nothing.
      - alert: TallyfsHistoryShort
        expr: tallyfs_history_seconds and tallyfs_history_short == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The history of {{ $labels.instance }} reaches back only
            {{ $value | humanizeDuration }}, less than retain=. Run tallyctl doctor there.

      - alert: TallyfsMemberFull
        expr: tallyfs_member_full == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} knows of a member whose disk is full.
            Run tallyctl doctor there.

      - alert: TallyfsSlowDisk
        expr: histogram_quantile(0.99, rate(tallyfs_wal_sync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} needs over half a second to sync its log.
            Check its disk.

      - alert: TallyfsWrongKey
        expr: rate(tallyfs_peer_frames_refused_total{reason=~"forged|unsealed"}[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} gets messages without its key.
            Compare secret= on all nodes.

      - alert: TallyfsCertificateExpires
        expr: (tallyfs_certificate_expiry_timestamp_seconds > 0) - time() < 30 * 86400
        labels:
          severity: warning
        annotations:
          summary: >-
            A certificate of {{ $labels.instance }} expires within 30 days.
            Renew the files in etcd_tls=.

      - alert: TallyfsCopyFailed
        expr: >-
          max without (state) (tallyfs_copy_state{state=~"failed|conflict|stopped|missing"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} does not load changes of {{ $labels.copy }}.
            tallyctl status shows why.

      - alert: TallyfsCopyEdited
        expr: max without (state) (tallyfs_copy_state{state=~"drift|differs"}) == 1
        for: 15m
        labels:
          severity: info
        annotations:
          summary: >-
            {{ $labels.copy }} has unpublished edits or options on {{ $labels.instance }}.

      - alert: TallyfsMirrorCopyProblem
        expr: tallyfs_mirrors_sync_problems > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            A mirror of {{ $labels.instance }} has not loaded a change,
            or has local edits. tallyctl status tells which, and why.

      - alert: TallyfsMirrorStale
        expr: tallyfs_mirror_seconds_since_current > 60
        for: 4m
        labels:
          severity: warning
        annotations:
          summary: >-
            The mirror {{ $labels.instance }} may serve old files.
            The line health in @status tells why.
