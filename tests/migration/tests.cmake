# Imports from real GlusterFS volumes, and exports to them. They install the Debian packages that they need.
foreach(scenario round-trip way-back defects faults memory)
  add_test(NAME migration.${scenario} COMMAND ${CMAKE_CURRENT_LIST_DIR}/check_migration.py ${CMAKE_BINARY_DIR} ${scenario})
  set_tests_properties(migration.${scenario} PROPERTIES LABELS gluster.slow TIMEOUT 1800 RESOURCE_LOCK apt)
endforeach()
add_test(NAME migration.adoption COMMAND ${CMAKE_CURRENT_LIST_DIR}/check_adoption.py ${CMAKE_BINARY_DIR})
set_tests_properties(migration.adoption PROPERTIES LABELS gluster TIMEOUT 300)
# The stored imports finish on servers whose clock is behind the birth times of their files.
add_test(NAME migration.clock-set-back COMMAND ${CMAKE_SOURCE_DIR}/tests/stored/check_stored.py ${CMAKE_BINARY_DIR}
  ${CMAKE_SOURCE_DIR}/tests/stored/0.5.0-imports.tar.xz --days-back=3650)
set_tests_properties(migration.clock-set-back PROPERTIES LABELS mount.managed.slow TIMEOUT 300)
