# Quotas on real processes. check_scale.py is run by hand.
function(voldfs_quota_test name label check)
  add_test(NAME quota.${name} COMMAND ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/run ${check} ${CMAKE_BINARY_DIR} ${ARGN})
  set_tests_properties(quota.${name} PROPERTIES LABELS ${label} TIMEOUT 1200 COST 30)
endfunction()

voldfs_quota_test(promises mount.managed promises)
voldfs_quota_test(promises.replicated mount.managed.slow promises --replica=3)
