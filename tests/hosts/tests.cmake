# What hosts' settings and file systems do to real processes.
foreach(name leases xfs xfs_replicas crypto_policies)
  add_test(NAME hosts.${name} COMMAND ${CMAKE_CURRENT_LIST_DIR}/check_hosts.py ${CMAKE_BINARY_DIR} ${name})
  set_tests_properties(hosts.${name} PROPERTIES LABELS mount.managed TIMEOUT 600)
endforeach()
