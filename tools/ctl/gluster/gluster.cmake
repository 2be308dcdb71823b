# `gluster` is a link to voldctl in a directory of its own, so that it never hides GlusterFS's program by accident.
if(TARGET voldfs_mgmt)
  file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/compat ${CMAKE_BINARY_DIR}/generated)
  file(CREATE_LINK ../bin/voldctl ${CMAKE_BINARY_DIR}/compat/gluster SYMBOLIC)

  set(compat_dir lib/voldfs/compat)
  file(RELATIVE_PATH installed_voldctl ${CMAKE_INSTALL_PREFIX}/${compat_dir} ${CMAKE_INSTALL_FULL_SBINDIR}/voldctl)
  file(CREATE_LINK ${installed_voldctl} ${CMAKE_BINARY_DIR}/generated/gluster SYMBOLIC)
  install(FILES ${CMAKE_BINARY_DIR}/generated/gluster DESTINATION ${compat_dir})
endif()
