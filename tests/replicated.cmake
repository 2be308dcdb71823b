# The mount tests run once more on replica 3 (docs/testing.md). The lists hold GoogleTest's patterns.
set(excluded
  # These have replicas of their own, or no volume.
  "Replica*" "ArbiterCheck.*" "RegisterHistory.*" "*/SnapshotRandom*" "SnapshotCases*"
  "RestoreCases*" "RestoreRandom*" "*/SnapshotDisks*" "*/Reflinks*" "SharedBlocks*"
  # Longer runs of the others, and the sizes of a plain brick's process.
  "*AgreementSlow.*" "CrashFaultSlow.*" "*ObservedChangesSlow.*" "*TwoMountsSlow.*" "ScaleSlow.*" "*.Brick_*StaysSmall"
  # A replicated volume has no passthrough.
  "*Passthrough*" "*/Parity*Daemon" "DirectIoLocal.*"
  # Replicas write O_DIRECT data through their page caches.
  "*/DirectIoAtBrick.*Aligned_*" "*/DirectIoAtBrick.FlagIs*"
  # These change, fill or replace the disk of one brick by hand.
  "*Plain*Harm*" "*BrickBackup*" "*BrickDamage*" "*DamageNotice*" "*RefusedDisk*" "*ReserveFault*" "*VolumeSize*"
  "FullDisk.*" "FullDiskFault.BrickBelow*" "FullDiskFault.Fallocate*" "FullDiskFault.Mapping*" "FullDiskFault.*User*"
  "*/NoIoUring.*" "SharedDescriptorsFault.*")
set(quick "*/BrickRestartFault.Locks*Tcp" "All/Stress.*/Tcp")

list(JOIN excluded : excluded)
list(JOIN quick : quick)
voldfs_discover_kind(mount_tests "${quick}" mount.replicated 180
  VARIANT replicated PROPERTIES ENVIRONMENT VOLDFS_TEST_REPLICAS=3)
voldfs_discover_kind(mount_tests "-${quick}:${excluded}" mount.replicated.slow 1800
  VARIANT replicated PROPERTIES ENVIRONMENT VOLDFS_TEST_REPLICAS=3)

# And on btrfs, with the replicas' own tests of power cuts and full disks.
set(on_btrfs "VOLDFS_TEST_FILE_SYSTEM=btrfs")
# These need a disk that is too small for btrfs, or ext4's own limits of sizes, times and extended attributes, or its
# errors for inode flags and descriptors.
string(JOIN : ext4_only "*/DirectIoAtBrick.*" "FailedDirectWrite.*" "FullDiskFault.*" "*.DirectWrite_ThatFails_*"
  "*/LargestFiles*" "*/TimesContent*" "*/TimesExtreme*" "*/XattrMany*" "*/XattrSizes*" "*/OpenErrors*"
  "*/OpenInodeFlags*" "Sizes.SparseFile_*")
voldfs_discover_kind(mount_tests "-${excluded}:${ext4_only}" mount.btrfs.slow 1800
  VARIANT btrfs PROPERTIES ENVIRONMENT ${on_btrfs} ENVIRONMENT_MODIFICATION VOLDFS_TEST_REPLICAS=set:3)
voldfs_discover_kind(mount_tests "Replica*Power*:Replica*Full*:Replica*FillUp*" mount.btrfs.slow 1800
  VARIANT btrfs PROPERTIES ENVIRONMENT ${on_btrfs})
