# The mount tests that run once more during an endless rebalance (docs/testing.md), as GoogleTest's patterns.
set(included "All/Parity.*Tcp" "Content/Parity.*Tcp" "All/Stress.*/Tcp" "All/Stress.*/DaemonLocalAndTcp"
  "All/Stress.*/TwoWithReaders" "All/StressFault.*Killed*/Two" "All/LockStress.*" "All/TwoMounts.*/LocalAndTcp"
  "All/TwoMountsLocks.*/LocalAndTcp" "All/PageCoherence.*/Tcp" "All/Listing.ReadOn_*" "All/Replaced.*" "CrashFault.*")
# A move empties caches, and a flip outdates the positions of a finished listing.
set(excluded "*IsTheKernelsUntil*" "*AreNotAskedFor*" "*SeekInDirectory*")

list(JOIN included : included)
list(JOIN excluded : excluded)
voldfs_discover_kind(mount_tests "${included}-${excluded}" mount.rebalancing.slow 600
  VARIANT rebalancing PROPERTIES ENVIRONMENT VOLDFS_TEST_REBALANCE=1)
