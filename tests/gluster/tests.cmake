# The `gluster` command. The slow tests install the Debian packages that they need.
set(here ${CMAKE_CURRENT_LIST_DIR})
add_test(NAME gluster.transcript COMMAND ${here}/check_transcript.py ${CMAKE_BINARY_DIR} ${here}/transcript.txt)
add_test(NAME gluster.replicated COMMAND ${here}/check_transcript.py ${CMAKE_BINARY_DIR} ${here}/replicated.txt)
add_test(NAME gluster.quota COMMAND ${here}/check_transcript.py ${CMAKE_BINARY_DIR} ${here}/quota.txt)
add_test(NAME gluster.quota-reference COMMAND ${here}/check_transcript.py ${CMAKE_BINARY_DIR} ${here}/quota.txt --glusterfs)
add_test(NAME gluster.differences COMMAND ${here}/check_differences.py ${CMAKE_BINARY_DIR})
add_test(NAME gluster.reference COMMAND ${here}/check_transcript.py ${CMAKE_BINARY_DIR} ${here}/transcript.txt --glusterfs)
add_test(NAME gluster.replicated-reference
  COMMAND ${here}/check_transcript.py ${CMAKE_BINARY_DIR} ${here}/replicated.txt --glusterfs)
add_test(NAME gluster.replica-verbs COMMAND ${here}/check_replica_verbs.py ${CMAKE_BINARY_DIR})
add_test(NAME gluster.cut-off COMMAND ${here}/check_cut_off.py ${CMAKE_BINARY_DIR})
set_tests_properties(gluster.cut-off PROPERTIES LABELS gluster.slow TIMEOUT 1800)
add_test(NAME gluster.ansible COMMAND ${here}/check_ansible.py ${CMAKE_BINARY_DIR})
set_tests_properties(gluster.transcript gluster.replicated gluster.quota gluster.differences PROPERTIES LABELS gluster TIMEOUT 300)
set_tests_properties(gluster.reference gluster.replicated-reference gluster.quota-reference gluster.ansible gluster.replica-verbs
  PROPERTIES LABELS gluster.slow TIMEOUT 1800 RESOURCE_LOCK apt)
