# Named keys on real processes. To mount with the programs of an earlier release, run a check by hand with --old-build.
foreach(what commands full_key snapshots_key replicas restore state_loss)
  add_test(NAME keys.${what} COMMAND ${CMAKE_CURRENT_LIST_DIR}/check_keys.py ${CMAKE_BINARY_DIR} ${what})
  set_tests_properties(keys.${what} PROPERTIES LABELS mount.managed.fault TIMEOUT 600 COST 20)
endforeach()
