# Gives the label "slow" to tests whose suite does not end in Slow. `tools/test --quick` leaves them out, and `tools/test` samples
# some. ctest reads this file each time that it has listed tests into `discovered`. The patterns are regular expressions.

# Further seeds and variants of long tests. At least one of each test stays quick.
set(slow
  "ClusterStateRandomTest\\..*/[2-7]$"
  "/Agreement(Fault)?\\..*/(Local|Tcp)$"  # EachKind has both kinds of mount
  "/Stress\\..*/(LocalAndTcp|Ten)$"
  "/StressFault\\..*/(TwoWithLocal|Ten)$")

# Tests that take much longer under a sanitizer. They are quick without one.
if(NOT "@VOLDFS_SANITIZE@" STREQUAL "")
  list(APPEND slow
    "ClusterStateRandomTest\\..*/1$"
    "ClusterStateTest\\.FullMap_"
    "ClientThatTakesNoNotifications_.*/Sockets$"
    "DirectoryPaths\\.Rename_IntoAVeryDeepTree"
    "LossPointsFault\\..*/(ExchangeOfDirectories|RenameDirectory).*_(OthersSettle|SessionEnds)After$")
endif()

# The second run of the mount tests, over io_uring, is slow except where the transport can make a difference.
set(transport_matters
  # Each operation, and requests and replies of each size.
  "\\.(All|Content)/Parity\\..*Tcp$" "\\.Sizes\\." "/DirectIo(End)?\\..*/Tcp$" "\\.CopyRange\\."
  # Interrupts, replies that come late, and workers that run out.
  "SignalFault\\." "\\.WaitingCallFault\\." "\\.Limits(Fault)?\\." "\\.LockAnswers\\." "/TwoMountsLocks\\..*/LocalAndTcp$"
  # The order of notifications and replies.
  "\\.NameRecall(Fault)?\\." "/TwoMounts\\..*/LocalAndTcp$" "/NeverOlder\\..*Tcp$" "/PageCoherence\\..*/Tcp$"
  "/Stress\\..*/DaemonLocalAndTcp$"
  # The workers of the rings, and a kernel that offers FUSE over io_uring to a mount that cannot make rings.
  "\\.WakeUps\\." "/NoIoUring\\."
  # The start and the end of a mount.
  "\\.(Mount(Command|Options)(Fault)?|MountEnding|(Stuck|Killed)ClientFault|StoppedMountFault|OldKernel|Passthrough)\\.")

foreach(test ${discovered})
  set(is_slow FALSE)
  if(test MATCHES "^mount_tests\\.io_uring\\.")
    set(is_slow TRUE)
    foreach(pattern ${transport_matters})
      if(test MATCHES "${pattern}")
        set(is_slow FALSE)
      endif()
    endforeach()
  endif()
  foreach(pattern ${slow})
    if(test MATCHES "${pattern}")
      set(is_slow TRUE)
    endif()
  endforeach()
  if(is_slow)
    set_tests_properties("${test}" PROPERTIES LABELS slow)  # ctest adds it to the others
  endif()
  # Long tests start first, so that none runs alone at the end. A fresh build has no record of their times.
  if(is_slow OR test MATCHES "Slow\\.|^mount_tests\\.(replicated|rebalancing)\\.")
    set_tests_properties("${test}" PROPERTIES COST 30)
  elseif(test MATCHES "^(mount|managed)_tests\\.")
    set_tests_properties("${test}" PROPERTIES COST 3)
  endif()
endforeach()
unset(discovered)
