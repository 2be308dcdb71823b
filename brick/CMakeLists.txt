voldfs_layer(voldfs_base DIRECTORY base
  spdlog::spdlog nlohmann_json::nlohmann_json OpenSSL::Crypto PkgConfig::XXHASH Threads::Threads)
voldfs_layer(voldfs_wire DIRECTORY wire voldfs_base OpenSSL::SSL)
voldfs_layer(voldfs_client DIRECTORY client voldfs_wire PkgConfig::LIBURING)
voldfs_layer(voldfs_store DIRECTORY store voldfs_wire)
voldfs_layer(voldfs_server DIRECTORY server voldfs_store PkgConfig::LIBURING)
voldfs_layer(voldfs_replica DIRECTORY replica voldfs_server voldfs_client)

