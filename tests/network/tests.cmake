# Real programs behind real links. Two hosts are apart by the sum of their links' round trips and losses.
add_test(NAME network.links COMMAND ${CMAKE_CURRENT_LIST_DIR}/check_links.py)
set_tests_properties(network.links PROPERTIES LABELS mount TIMEOUT 180)

function(voldfs_network_test name label)
  add_test(NAME network.${name} COMMAND ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/check_workload.py ${CMAKE_BINARY_DIR} ${ARGN})
  set_tests_properties(network.${name} PROPERTIES LABELS ${label} TIMEOUT 1260 COST 40)
endfunction()

voldfs_network_test(100mbit.tls mount.managed.fault --client=100mbit --servers=100mbit)
voldfs_network_test(100mbit.clear mount.managed.fault --client=100mbit --servers=100mbit --encryption=off)
set(distant --client=25ms --servers=25ms --large-kib=1024)
voldfs_network_test(50ms.tls mount.managed.fault ${distant})
voldfs_network_test(50ms.clear mount.managed.fault ${distant} --encryption=off)

set(slow mount.managed.fault.slow)
set(headers --servers=1000mbit --copy=/usr/include)
set(short_files --large-kib=1024 --restore-s=20)
voldfs_network_test(copy.1gbit ${slow} --client=1000mbit ${headers})
voldfs_network_test(copy.10mbit ${slow} --client=10mbit ${headers} --every=10 ${short_files})
voldfs_network_test(copy.lossy ${slow} --client=50ms,1% ${headers} --every=10 ${short_files})
voldfs_network_test(slow-servers ${slow} --client=10mbit --servers=10mbit ${short_files})
