# One seed of the test of a whole site, and every list of actions that has ever failed.
#
# A site keeps a core busy, and tools/test runs three tests for each core, so a site counts as three. With more sites at
# once, their probes and daemons starve the actions, and the same tests take longer in all.
add_test(NAME site.seed COMMAND ${CMAKE_CURRENT_LIST_DIR}/run ${CMAKE_BINARY_DIR})
set_tests_properties(site.seed PROPERTIES LABELS mount.managed.fault.slow PROCESSORS 3 TIMEOUT 1260 COST 300)

file(GLOB lists CONFIGURE_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/failed/*)
foreach(list ${lists})
  cmake_path(GET list STEM name)
  file(SIZE ${list} size)  # Long lists start first.
  add_test(NAME site.${name} COMMAND ${CMAKE_CURRENT_LIST_DIR}/run ${CMAKE_BINARY_DIR} --replay=${list})
  set_tests_properties(site.${name} PROPERTIES LABELS mount.managed.fault PROCESSORS 3 TIMEOUT 1260 COST ${size})
endforeach()

# Shared blocks: a seed and each list of reflinks/ on xfs, on btrfs, and with a server that cannot clone.
foreach(fs xfs btrfs mixed)
  set(run ${CMAKE_CURRENT_LIST_DIR}/run ${CMAKE_BINARY_DIR} --fs=${fs})
  set(name site.reflinks.${fs})
  add_test(NAME ${name}.seed COMMAND ${run})
  add_test(NAME ${name}.replicas COMMAND ${run} --replay=${CMAKE_CURRENT_LIST_DIR}/reflinks/replicas)
  add_test(NAME ${name}.plain COMMAND ${run} --replay=${CMAKE_CURRENT_LIST_DIR}/reflinks/plain)
  set_tests_properties(${name}.seed ${name}.replicas ${name}.plain
                       PROPERTIES LABELS mount.managed.fault.slow PROCESSORS 3 TIMEOUT 1260 COST 300)
endforeach()
