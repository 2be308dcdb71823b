voldfs_layer(voldfs_base DIRECTORY base
  spdlog::spdlog nlohmann_json::nlohmann_json OpenSSL::Crypto PkgConfig::XXHASH Threads::Threads
  ALONE base/json_instance.cc JOIN base+text+config+disk)
target_compile_definitions(voldfs_base PRIVATE VOLDFS_VERSION="${PROJECT_VERSION}")
voldfs_layer(voldfs_wire DIRECTORY wire voldfs_base OpenSSL::SSL)
voldfs_layer(voldfs_client DIRECTORY client voldfs_wire PkgConfig::LIBURING)
# identity.cc and record.cc each have a kFormat.
voldfs_layer(voldfs_store DIRECTORY store voldfs_wire ALONE store/disk/state/identity.cc AS_ONE brick/store/disk
  JOIN tables+entry ops+store)
voldfs_layer(voldfs_server DIRECTORY server voldfs_store PkgConfig::LIBURING JOIN net+server)
voldfs_layer(voldfs_replica DIRECTORY replica voldfs_server voldfs_client JOIN util+net+view tree+log heal+verify role+replica)

