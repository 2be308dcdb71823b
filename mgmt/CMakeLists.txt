if(NOT VOLDFS_MGMT)
  return()
endif()

voldfs_layer(voldfs_mgmt voldfs_map voldfs_client voldfs_server OpenSSL::SSL PkgConfig::RAFT PkgConfig::LIBUV
  PkgConfig::HTTPLIB PCH pch_light JOIN util+state net+raft member+control)
voldfs_compile_lightly(voldfs_mgmt)

# openapi.json as a string of the program, which serves it.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS openapi.json)
file(READ openapi.json VOLDFS_OPENAPI)
configure_file(openapi.h.in ${CMAKE_BINARY_DIR}/generated/voldfs_openapi.h @ONLY)
target_include_directories(voldfs_mgmt PRIVATE ${CMAKE_BINARY_DIR}/generated)

voldfs_executable(voldmgmt voldmgmt_main.cc DESTINATION sbin voldfs_mgmt gflags PkgConfig::SYSTEMD)
configure_file(${CMAKE_SOURCE_DIR}/tools/packaging/systemd/voldmgmt.service.in ${CMAKE_BINARY_DIR}/voldmgmt.service @ONLY)
install(FILES ${CMAKE_BINARY_DIR}/voldmgmt.service DESTINATION lib/systemd/system)
