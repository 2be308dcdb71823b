# Alert rules for Prometheus. docs/monitoring.md says how to install them.
#
# Every node reports the voldfs_cluster_ series of the whole cluster. The rules merge these views, so that a fault gives
# one alert. The label "job" tells clusters apart.
groups:
  - name: voldfs-nodes
    rules:
      - alert: VoldfsScrapeFailed
        expr: up{job=~"voldfs.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
          description: >-
            Check that voldmgmt is running there, and that Prometheus uses this cluster's token and certificate.

      - alert: VoldfsNodeDown
        expr: max by (job, host) (voldfs_cluster_peer_up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.host }} does not respond.
          description: Start the node, or voldmgmt on it. Bricks that are still running there continue to serve files.

      - alert: VoldfsNodeUnreachable
        expr: min by (job, host) (voldfs_cluster_peer_up) < max by (job, host) (voldfs_cluster_peer_up)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.host }} is running, but some other nodes cannot reach it.
          description: Check the network and the firewalls. Run voldctl doctor on each node.

      - alert: VoldfsQuorumLost
        expr: max by (job) (voldfs_mgmt_quorum) == 0 or max by (job) (up{job=~"voldfs.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node reports contact with a majority of the cluster.
          description: >-
            The cluster configuration cannot be changed. Bring the nodes back online. If they are permanently lost, run
            voldctl peer recover.

      - alert: VoldfsWebhookFailing
        expr: sum by (job, webhook) (increase(voldfs_mgmt_webhook_failures_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Events could not be posted to {{ $labels.webhook }}.
          description: Check the log of voldmgmt for the cause. The events are still listed by voldctl events.

  - name: voldfs-bricks
    rules:
      - alert: VoldfsBrickDown
        expr: max by (job, volume, host, path) (voldfs_cluster_brick_up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Brick {{ $labels.host }}:{{ $labels.path }} of volume {{ $labels.volume }} is offline.
          description: >-
            If the brick has no replicas, its files are unavailable. Run voldctl volume status, and check the brick's
            log.

      - alert: VoldfsDiskFaulty
        expr: max by (job, volume, host, path) (voldfs_cluster_brick_disk_faulty) == 1
        labels: {severity: critical}
        annotations:
          summary: The disk of brick {{ $labels.host }}:{{ $labels.path }} of volume {{ $labels.volume }} is faulty.
          description: The file system is read-only or has failed. Check the kernel log, and repair or replace it.

      - alert: VoldfsBrickDamaged
        expr: max by (job, volume, host, path) (voldfs_cluster_brick_unreadable_paths) > 0
        labels: {severity: critical}
        annotations:
          summary: Brick {{ $labels.host }}:{{ $labels.path }} of volume {{ $labels.volume }} cannot read some files.
          description: >-
            Run voldctl doctor or read the brick's log to find the files. Stop the brick, and repair its file system.

      - alert: VoldfsBrickSpaceLow
        expr: |
          max by (job, volume, host, path) (voldfs_cluster_brick_free_bytes / voldfs_cluster_brick_size_bytes) < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Brick {{ $labels.host }}:{{ $labels.path }} of volume {{ $labels.volume }} has
            {{ $value | humanizePercentage }} of its space left.
          description: >-
            A file cannot grow beyond the free space of its brick. Remove files, or add a brick and rebalance.

      - alert: VoldfsBrickInodesLow
        expr: |
          max by (job, volume, host, path) (voldfs_cluster_brick_free_inodes / (voldfs_cluster_brick_inodes > 0)) < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Brick {{ $labels.host }}:{{ $labels.path }} of volume {{ $labels.volume }} has
            {{ $value | humanizePercentage }} of its inodes left.
          description: >-
            When a brick has no free inodes, creating a name that hashes to it fails with ENOSPC, even if other bricks
            have free inodes.
            Remove files, enlarge its file system, or lower its weight (voldctl volume set-weight) and rebalance.

      - alert: VoldfsBrickFillingUp
        expr: |
          max by (job, volume, host, path) (
            predict_linear(voldfs_cluster_brick_free_bytes[6h], 24 * 3600) < 0
            and voldfs_cluster_brick_free_bytes / voldfs_cluster_brick_size_bytes < 0.4
          )
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            Brick {{ $labels.host }}:{{ $labels.path }} of volume {{ $labels.volume }} will be full within a day.
          description: Run voldctl top to see which clients are writing. Remove files, or add a brick and rebalance.

      - alert: VoldfsBrickFull
        expr: |
          max by (job, brick, volume, host, path) (voldfs_cluster_brick_info)
          and on (job, brick) (
            voldfs_brick_reserve_bytes < voldfs_brick_reserve_target_bytes
            or voldfs_brick_reserve_inodes < voldfs_brick_reserve_target_inodes
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            Brick {{ $labels.host }}:{{ $labels.path }} of volume {{ $labels.volume }} is full, and is using its
            reserved space.
          description: When the reserve runs out, names that hash to this brick cannot be created. Remove files from it.

  - name: voldfs-replicas
    rules:
      - alert: VoldfsReplicaSetDown
        expr: |
          max by (job, volume, ordinal) (voldfs_cluster_set_serving) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Replica set {{ $labels.ordinal }} of volume {{ $labels.volume }} is down.
          description: >-
            Its files are unavailable. Bring its replicas back online. To list them, run
            voldctl volume heal VOLUME info.

      - alert: VoldfsReplicaSetDegraded
        expr: |
          max by (job, volume, ordinal) (voldfs_cluster_set_in_sync > 0)
          < max by (job, volume, ordinal) (voldfs_cluster_set_data_replicas)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Replica set {{ $labels.ordinal }} of volume {{ $labels.volume }} has too few copies in sync.
          description: Do not stop another server. Run voldctl volume heal VOLUME info to see the progress of the heal.

      - alert: VoldfsBrickSlow
        # A slow replica returns whenever the load ends, so the gauge comes and goes.
        expr: max by (job, volume, host, path) (avg_over_time(voldfs_cluster_brick_slow[10m])) > 0.2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Brick {{ $labels.host }}:{{ $labels.path }} of volume {{ $labels.volume }} is slow.
          description: >-
            Run voldctl doctor to see whether clients are waiting for it, and whether its network or its disk is slow.

      - alert: VoldfsPrimaryUnreachable
        expr: max by (job, volume, ordinal) (voldfs_cluster_set_cut_off_hosts) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Some mounts cannot reach the primary of set {{ $labels.ordinal }} of volume {{ $labels.volume }}.
          description: Run voldctl doctor to see the affected clients and the port that they cannot reach.

      - alert: VoldfsHealFailing
        expr: |
          max by (job, volume, ordinal) (
            voldfs_cluster_brick_info and on (job, brick) voldfs_replica_heal_failing > 0
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A heal in set {{ $labels.ordinal }} of volume {{ $labels.volume }} keeps failing.
          description: Run voldctl volume heal VOLUME info to see the error.

      - alert: VoldfsReplicasDiffer
        expr: |
          max by (job, volume, ordinal) (
            voldfs_cluster_brick_info and on (job, brick) voldfs_replica_verification_differences > 0
          )
        labels: {severity: critical}
        annotations:
          summary: The copies in set {{ $labels.ordinal }} of volume {{ $labels.volume }} differ.
          description: >-
            Run voldctl volume heal VOLUME info to list the files. To choose the correct copy, run
            voldctl volume heal VOLUME verify source BRICK.

      - alert: VoldfsReplicaDamaged
        expr: |
          max by (job, volume, ordinal) (
            voldfs_cluster_brick_info and on (job, brick) voldfs_replica_quarantine_disputed > 0
          )
        labels: {severity: warning}
        annotations:
          summary: A replica in set {{ $labels.ordinal }} of volume {{ $labels.volume }} has found damage.
          description: >-
            Run voldctl volume quarantine VOLUME to list the files. Check them and the disk, and restore what you need
            before you discard an entry.

      - alert: VoldfsVerificationFailing
        expr: |
          max by (job, volume, ordinal) (
            voldfs_cluster_brick_info and on (job, brick) voldfs_replica_verification_failing > 0
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The copies in set {{ $labels.ordinal }} of volume {{ $labels.volume }} cannot be compared.
          description: Run voldctl doctor to find the cause. Fix it, and then run voldctl volume heal VOLUME verify.

      - alert: VoldfsVerificationOverdue
        expr: |
          max by (job, volume, ordinal) (
            voldfs_cluster_brick_info and on (job, brick) (
              time() - max by (job, brick) (voldfs_replica_verified_timestamp_seconds) > 40 * 86400
              or time() - max by (job, brick) (voldfs_replica_swept_timestamp_seconds) > 7 * 86400
            )
          )
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            Set {{ $labels.ordinal }} of volume {{ $labels.volume }} has had no verification for 40 days, or no metadata
            sweep for 7 days.
          description: Damage to a copy would go unnoticed. Run voldctl volume heal VOLUME verify.

      - alert: VoldfsPrimaryFlapping
        expr: |
          max by (job, volume, ordinal) (
            voldfs_cluster_brick_info and on (job, brick) sum by (job, brick) (
              max by (job, brick, replica) (increase(voldfs_replica_elections_total[15m]))
            ) > 5
          )
        labels: {severity: warning}
        annotations:
          summary: The primary of set {{ $labels.ordinal }} of volume {{ $labels.volume }} keeps changing.
          description: Each failover pauses the clients. Check the network, the disks and the replicas' logs.

  - name: voldfs-tasks
    rules:
      - alert: VoldfsTaskBlocked
        expr: max by (job, volume) (voldfs_cluster_task_waiting_files) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The task of volume {{ $labels.volume }} cannot move {{ $value }} files.
          description: Run voldctl doctor to see which files are waiting, and why.

      - alert: VoldfsRemovalNotCommitted
        expr: max by (job, volume) (voldfs_cluster_task_awaits_commit) == 1
        for: 1h
        labels: {severity: info}
        annotations:
          summary: The bricks that are being removed from volume {{ $labels.volume }} are empty.
          description: Finish the removal with voldctl volume remove-brick ... commit.

  - name: voldfs-clients
    rules:
      - alert: VoldfsMountStuck
        expr: max by (job, volume, host, directory) (voldfs_cluster_mount_stuck_seconds) >= 30
        labels: {severity: critical}
        annotations:
          summary: >-
            A system call has hung for {{ $value }} s on the mount at {{ $labels.directory }} on {{ $labels.host }}.
          description: Run voldctl status. If it shows no cause, read the mount's log and check that host's network.

      - alert: VoldfsMountFailing
        expr: max by (job, volume, host, directory) (max_over_time(voldfs_cluster_mount_failures[5m])) > 0
        labels: {severity: critical}
        annotations:
          summary: System calls have failed on the mount at {{ $labels.directory }} on {{ $labels.host }}.
          description: Programs got errors such as EIO or ENOSPC. Run voldctl status, and read the mount's log.

      - alert: VoldfsMountBroken
        expr: voldfs_mgmt_mount_broken == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The mount at {{ $labels.directory }} on {{ $labels.instance }} is broken ({{ $labels.state }}).
          description: Programs that use the mount hang or get errors. Run voldctl status to see what to do.

      - alert: VoldfsMountDisconnected
        expr: |
          (voldfs_mount_brick_up == 0) * on (job, volume, ordinal) group_left (host, path)
          topk by (job, volume, ordinal) (1, voldfs_cluster_brick_info)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            The mount at {{ $labels.directory }} on {{ $labels.instance }} cannot reach brick
            {{ $labels.host }}:{{ $labels.path }}.
          description: If the brick is online, check the network and the mount's log.

      - alert: VoldfsClientExpired
        expr: |
          max by (job, volume) (
            voldfs_cluster_brick_info and on (job, brick) increase(voldfs_brick_sessions_expired_total[15m]) > 0
          )
        labels: {severity: info}
        annotations:
          summary: A client of volume {{ $labels.volume }} stopped responding, and has lost its locks.
          description: The client has crashed or lost its network connection. The brick logs identify it.

  - name: voldfs-quotas
    rules:
      - alert: VoldfsQuotaSoftLimitExceeded
        expr: |
          max by (job, volume, path) (
            voldfs_cluster_quota_used_bytes > voldfs_cluster_quota_soft_limit_bytes
            or voldfs_cluster_quota_used_objects > voldfs_cluster_quota_soft_limit_objects
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Directory {{ $labels.path }} of volume {{ $labels.volume }} is above its soft limit.
          description: Writes fail at the hard limit. Remove files, or raise the limit with voldctl volume quota.

  - name: voldfs-snapshots
    rules:
      - alert: VoldfsSnapshotMissed
        expr: max by (job, volume) (voldfs_cluster_snapshot_schedule_missed) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Volume {{ $labels.volume }} has missed a scheduled snapshot.
          description: >-
            A snapshot requires every brick to be online, and a volume can have at most 256 snapshots.
            Run voldctl doctor.

      - alert: VoldfsSnapshotBroken
        expr: max by (job, volume) (voldfs_cluster_snapshots_broken) > 0
        labels: {severity: critical}
        annotations:
          summary: Volume {{ $labels.volume }} has broken snapshots.
          description: >-
            A disk was full, damaged or lost. Take a new snapshot, and delete the broken ones (see voldctl doctor).

  - name: voldfs-mirrors
    rules:
      - alert: VoldfsMirrorLate
        expr: max by (job, volume) (voldfs_cluster_mirror_late) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Mirror {{ $labels.volume }} is more than three snapshot periods behind its source.
          description: If the source is lost now, so are its newer changes. For the cause, run voldctl mirror status.

      - alert: VoldfsFollowerLate
        expr: max by (job, volume, key) (voldfs_cluster_follower_late) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Mirror {{ $labels.key }} of volume {{ $labels.volume }} is more than three snapshot periods behind.
          description: >-
            For the cause, run voldctl mirror status. If the mirror no longer exists, revoke its key with
            voldctl volume key.

      - alert: VoldfsMirrorStopped
        expr: max by (job, volume) (voldfs_cluster_mirror_state{state="stopped"}) == 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: Mirror {{ $labels.volume }} has been stopped for a day.
          description: It does not follow its source. Run voldctl mirror start, or voldctl mirror delete.
