# A mirror between two small clusters of real programs.
function(voldfs_mirror_tests label timeout_s)
  foreach(name ${ARGN})
    add_test(NAME mirror.${name} COMMAND ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/check_mirror.py ${CMAKE_BINARY_DIR} ${name})
    set_tests_properties(mirror.${name} PROPERTIES LABELS ${label} TIMEOUT ${timeout_s} COST 30)
  endforeach()
endfunction()

voldfs_mirror_tests(mount.managed.fault 600 rounds walks costs refusals way_back holes_on_xfs)
voldfs_mirror_tests(mount.managed.fault.slow 1260 long_rounds long_walks lost_base lost_goal verify schedules resume
                    seed unfinished_promotion open_file frozen_worker no_management full_mirror many_files lost_brick
                    deleted_at_source damaged_promotion full_first_copy full_at_snapshot protected_file ended_schedule
                    full_list quotas earlier_backup)
voldfs_mirror_tests(mount.managed.slow 3660 memory)
