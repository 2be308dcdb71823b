# One seed of the test of a whole site, and every list of actions that has ever failed.
add_test(NAME site.seed COMMAND ${CMAKE_CURRENT_LIST_DIR}/run ${CMAKE_BINARY_DIR})
set_tests_properties(site.seed PROPERTIES LABELS mount.managed.fault.slow TIMEOUT 1260 COST 300)

file(GLOB lists CONFIGURE_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/failed/*)
foreach(list ${lists})
  cmake_path(GET list STEM name)
  add_test(NAME site.${name} COMMAND ${CMAKE_CURRENT_LIST_DIR}/run ${CMAKE_BINARY_DIR} --replay=${list})
  set_tests_properties(site.${name} PROPERTIES LABELS mount.managed.fault TIMEOUT 1260 COST 30)
endforeach()
