# For `promtool test rules`: the alerts that wait for more than a minute fire, once, and not before their time.
rule_files: [../../tools/monitoring/voldfs-alerts.yml]
tests:
  - name: A node that one peer cannot reach
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_peer_up{host="a",instance="1"}', values: 1+0x9}
      - {series: 'voldfs_cluster_peer_up{host="a",instance="2"}', values: 0+0x9}
      - {series: 'voldfs_cluster_peer_up{host="b",instance="1"}', values: 1+0x9}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: count by (alertname, host) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="VoldfsNodeUnreachable",host="a"}', value: 1}

  - name: Little space, as two nodes report it
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_brick_free_bytes{path="/a",instance="1"}', values: 9+0x9}
      - {series: 'voldfs_cluster_brick_size_bytes{path="/a",instance="1"}', values: 100+0x9}
      - {series: 'voldfs_cluster_brick_free_bytes{path="/a",instance="2"}', values: 8+0x9}
      - {series: 'voldfs_cluster_brick_size_bytes{path="/a",instance="2"}', values: 100+0x9}
      - {series: 'voldfs_cluster_brick_free_bytes{path="/b",instance="1"}', values: 11+0x9}
      - {series: 'voldfs_cluster_brick_size_bytes{path="/b",instance="1"}', values: 100+0x9}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: count by (alertname, path) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="VoldfsBrickSpaceLow",path="/a"}', value: 1}

  - name: A brick that cannot read a file
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_brick_unreadable_paths{path="/a"}', values: 0 2}
      - {series: 'voldfs_cluster_brick_unreadable_paths{path="/b"}', values: 0 0}
    promql_expr_test:
      - expr: count by (alertname, path) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="VoldfsBrickDamaged",path="/a"}', value: 1}

  - name: Few inodes, and a file system without a fixed number
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_brick_free_inodes{path="/a"}', values: 9+0x9}
      - {series: 'voldfs_cluster_brick_inodes{path="/a"}', values: 100+0x9}
      - {series: 'voldfs_cluster_brick_free_inodes{path="/btrfs"}', values: 0+0x9}
      - {series: 'voldfs_cluster_brick_inodes{path="/btrfs"}', values: 0+0x9}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: count by (alertname, path) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="VoldfsBrickInodesLow",path="/a"}', value: 1}

  - name: A brick that fills within a day, and one that takes weeks
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_brick_free_bytes{path="/a"}', values: 30000-30x70}
      - {series: 'voldfs_cluster_brick_size_bytes{path="/a"}', values: 100000+0x70}
      - {series: 'voldfs_cluster_brick_free_bytes{path="/b"}', values: 30000-1x70}
      - {series: 'voldfs_cluster_brick_size_bytes{path="/b"}', values: 100000+0x70}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 55m, exp_samples: []}
      - expr: count by (alertname, path) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="VoldfsBrickFillingUp",path="/a"}', value: 1}

  - name: A reserve of space or of inodes in use
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_brick_info{brick="a",path="/a"}', values: 1+0x9}
      - {series: 'voldfs_brick_reserve_bytes{brick="a"}', values: 7+0x9}
      - {series: 'voldfs_brick_reserve_target_bytes{brick="a"}', values: 8+0x9}
      - {series: 'voldfs_cluster_brick_info{brick="b",path="/b"}', values: 1+0x9}
      - {series: 'voldfs_brick_reserve_inodes{brick="b"}', values: 7+0x9}
      - {series: 'voldfs_brick_reserve_target_inodes{brick="b"}', values: 8+0x9}
      - {series: 'voldfs_cluster_brick_info{brick="c",path="/c"}', values: 1+0x9}
      - {series: 'voldfs_brick_reserve_bytes{brick="c"}', values: 8+0x9}
      - {series: 'voldfs_brick_reserve_target_bytes{brick="c"}', values: 8+0x9}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: count by (alertname, path) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="VoldfsBrickFull",path="/a"}', value: 1}
          - {labels: '{alertname="VoldfsBrickFull",path="/b"}', value: 1}

  - name: Tasks that wait for an hour, and one that goes on
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_task_waiting_files{volume="a"}', values: 3+0x70}
      - {series: 'voldfs_cluster_task_waiting_files{volume="b"}', values: 3+0x30 0+0x40}
      - {series: 'voldfs_cluster_task_awaits_commit{volume="c"}', values: 1+0x70}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 55m, exp_samples: []}
      - expr: count by (alertname, volume) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="VoldfsTaskBlocked",volume="a"}', value: 1}
          - {labels: '{alertname="VoldfsRemovalNotCommitted",volume="c"}', value: 1}

  - name: Every voldmgmt is dead
    interval: 1m
    input_series:
      - {series: 'up{job="voldfs"}', values: 0+0x9}
      - {series: 'up{job="other"}', values: 0+0x9}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="VoldfsQuorumLost",job="voldfs"}', value: 1}

  - name: Replica sets that are down, degraded, and out of one node's reach
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_set_serving{ordinal="1"}', values: 0+0x20}
      - {series: 'voldfs_cluster_set_in_sync{ordinal="1"}', values: 0+0x20}
      - {series: 'voldfs_cluster_set_data_replicas{ordinal="1"}', values: 3+0x20}
      - {series: 'voldfs_cluster_set_in_sync{ordinal="2"}', values: 2+0x20}
      - {series: 'voldfs_cluster_set_data_replicas{ordinal="2"}', values: 3+0x20}
      - {series: 'voldfs_cluster_set_serving{ordinal="3",instance="1"}', values: 0+0x20}
      - {series: 'voldfs_cluster_set_serving{ordinal="3",instance="2"}', values: 1+0x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing",ordinal="2"}', eval_time: 14m, exp_samples: []}
      - expr: count by (alertname, ordinal) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="VoldfsReplicaSetDown",ordinal="1"}', value: 1}
          - {labels: '{alertname="VoldfsReplicaSetDegraded",ordinal="2"}', value: 1}

  - name: Clients wait although every process runs
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_brick_slow{volume="often",host="a",path="/b"}', values: 0 0 0 0 0 1 0 1 1 0 1}
      - {series: 'voldfs_cluster_brick_slow{volume="once",host="a",path="/c"}', values: 0 0 0 0 0 0 0 0 1 0 0}
      - {series: 'voldfs_cluster_set_cut_off_hosts{volume="cut",ordinal="1"}', values: 0+0x7 1+0x2}
    promql_expr_test:
      - expr: count by (alertname, volume) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="VoldfsBrickSlow",volume="often"}', value: 1}
          - {labels: '{alertname="VoldfsPrimaryUnreachable",volume="cut"}', value: 1}

  - name: What replicas report of their set
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_brick_info{brick="a",volume="vol",ordinal="1"}', values: 1+0x9}
      - {series: 'voldfs_cluster_brick_info{brick="b",volume="vol",ordinal="2"}', values: 1+0x9}
      - {series: 'voldfs_replica_heal_failing{brick="a",volume="id"}', values: 1+0x9}
      - {series: 'voldfs_replica_heal_failing{brick="b",volume="id"}', values: 0+0x9}
      - {series: 'voldfs_replica_verification_differences{brick="b",volume="id"}', values: 0 0 2+0x7}
      - {series: 'voldfs_replica_quarantine_disputed{brick="a",volume="id"}', values: 0 0 1+0x7}
      - {series: 'voldfs_replica_quarantine_disputed{brick="b",volume="id"}', values: 0+0x9}
      - {series: 'voldfs_replica_elections_total{brick="a",replica="x"}', values: 0+1x9}
      - {series: 'voldfs_replica_elections_total{brick="b",replica="y"}', values: 0 1+0x8}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1m, exp_samples: []}
      - expr: count by (alertname, ordinal) (ALERTS{alertstate="firing",volume="vol"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="VoldfsHealFailing",ordinal="1"}', value: 1}
          - {labels: '{alertname="VoldfsPrimaryFlapping",ordinal="1"}', value: 1}
          - {labels: '{alertname="VoldfsReplicaDamaged",ordinal="1"}', value: 1}
          - {labels: '{alertname="VoldfsReplicasDiffer",ordinal="2"}', value: 1}

  - name: Verifications that fail or are overdue
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_brick_info{brick="a",volume="vol",ordinal="1"}', values: 1+0x70}
      - {series: 'voldfs_cluster_brick_info{brick="b",volume="vol",ordinal="2"}', values: 1+0x70}
      - {series: 'voldfs_cluster_brick_info{brick="c",volume="vol",ordinal="3"}', values: 1+0x70}
      - {series: 'voldfs_replica_verification_failing{brick="a"}', values: 1+0x70}
      - {series: 'voldfs_replica_verification_failing{brick="b"}', values: 0+0x70}
      - {series: 'voldfs_replica_verified_timestamp_seconds{brick="a",replica="x"}', values: -9000000+0x70}
      - {series: 'voldfs_replica_verified_timestamp_seconds{brick="a",replica="y"}', values: -3400000+0x70}
      - {series: 'voldfs_replica_verified_timestamp_seconds{brick="b",replica="z"}', values: -3500000+0x70}
      - {series: 'voldfs_replica_swept_timestamp_seconds{brick="a",replica="x"}', values: -500000+0x70}
      - {series: 'voldfs_replica_swept_timestamp_seconds{brick="c",replica="w"}', values: -700000+0x70}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: count by (alertname, ordinal) (ALERTS{alertstate="firing",volume="vol"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="VoldfsVerificationFailing",ordinal="1"}', value: 1}
          - {labels: '{alertname="VoldfsVerificationOverdue",ordinal="2"}', value: 1}
          - {labels: '{alertname="VoldfsVerificationOverdue",ordinal="3"}', value: 1}

  - name: Quotas above their soft limits
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_quota_used_bytes{path="/a",instance="1"}', values: 81+0x9}
      - {series: 'voldfs_cluster_quota_soft_limit_bytes{path="/a",instance="1"}', values: 80+0x9}
      - {series: 'voldfs_cluster_quota_used_bytes{path="/a",instance="2"}', values: 82+0x9}
      - {series: 'voldfs_cluster_quota_soft_limit_bytes{path="/a",instance="2"}', values: 80+0x9}
      - {series: 'voldfs_cluster_quota_used_bytes{path="/b",instance="1"}', values: 80+0x9}
      - {series: 'voldfs_cluster_quota_soft_limit_bytes{path="/b",instance="1"}', values: 80+0x9}
      - {series: 'voldfs_cluster_quota_used_objects{path="/c",instance="1"}', values: 81+0x9}
      - {series: 'voldfs_cluster_quota_soft_limit_objects{path="/c",instance="1"}', values: 80+0x9}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: count by (alertname, path) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="VoldfsQuotaSoftLimitExceeded",path="/a"}', value: 1}
          - {labels: '{alertname="VoldfsQuotaSoftLimitExceeded",path="/c"}', value: 1}

  - name: Snapshots that are missed or broken
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_snapshot_schedule_missed{volume="a",instance="1"}', values: 1+0x7 0 0}
      - {series: 'voldfs_cluster_snapshot_schedule_missed{volume="a",instance="2"}', values: 1+0x7 0 0}
      - {series: 'voldfs_cluster_snapshot_schedule_missed{volume="b",instance="1"}', values: 1 1 0+0x7}
      - {series: 'voldfs_cluster_snapshots_broken{volume="a",instance="1"}', values: 0+0x9}
      - {series: 'voldfs_cluster_snapshots_broken{volume="b",instance="1"}', values: 0+0x5 3 3 0 0}
      - {series: 'voldfs_cluster_snapshots_broken{volume="b",instance="2"}', values: 0+0x5 3 3 0 0}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: count by (alertname, volume) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="VoldfsSnapshotMissed",volume="a"}', value: 1}
          - {labels: '{alertname="VoldfsSnapshotBroken",volume="b"}', value: 1}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9m, exp_samples: []}

  - name: Mirrors that are late, at both sites
    interval: 1m
    input_series:
      - {series: 'voldfs_cluster_mirror_late{volume="a",instance="1"}', values: 1+0x7 0 0}
      - {series: 'voldfs_cluster_mirror_late{volume="a",instance="2"}', values: 1+0x7 0 0}
      - {series: 'voldfs_cluster_mirror_late{volume="b",instance="1"}', values: 1 1 0+0x7}
      - {series: 'voldfs_cluster_follower_late{volume="c",key="x",instance="1"}', values: 1+0x7 0 0}
      - {series: 'voldfs_cluster_follower_late{volume="c",key="x",instance="2"}', values: 1+0x7 0 0}
      - {series: 'voldfs_cluster_follower_late{volume="c",key="y",instance="1"}', values: 0+0x9}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: count by (alertname, volume, key) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="VoldfsMirrorLate",volume="a"}', value: 1}
          - {labels: '{alertname="VoldfsFollowerLate",volume="c",key="x"}', value: 1}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9m, exp_samples: []}

  - name: A mirror that stays stopped
    interval: 4m
    input_series:
      - {series: 'voldfs_cluster_mirror_state{volume="a",state="stopped"}', values: 1+0x380}
      - {series: 'voldfs_cluster_mirror_state{volume="b",state="stopped"}', values: 0+0x380}
      - {series: 'voldfs_cluster_mirror_state{volume="b",state="promoted"}', values: 1+0x380}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 23h, exp_samples: []}
      - expr: count by (alertname, volume) (ALERTS{alertstate="firing"})
        eval_time: 25h
        exp_samples:
          - {labels: '{alertname="VoldfsMirrorStopped",volume="a"}', value: 1}
