# The pages of docs/uses. Each test installs the Debian packages that it needs.
foreach(test samba.alone samba.ctdb nfs.ganesha nfs.guest images.qemu images.libvirt docker.podman docker.docker docker.swarm
    images.proxmox samba.versions power.orderly power.blackout moving.systemd mirrors.systemd)
  add_test(NAME uses.${test} COMMAND ${CMAKE_CURRENT_LIST_DIR}/run ${CMAKE_BINARY_DIR} ${test})
  set_tests_properties(uses.${test} PROPERTIES LABELS uses.slow TIMEOUT 1800 COST 60 RESOURCE_LOCK apt)
endforeach()
