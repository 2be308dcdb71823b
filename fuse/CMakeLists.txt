add_compile_definitions(FUSE_USE_VERSION=317)
voldfs_layer(voldfs_fuse voldfs_dht PkgConfig::FUSE3 PkgConfig::LIBURING PkgConfig::SYSTEMD
  JOIN protocol+options+transport coherence+open+snapshot ops+daemon)

voldfs_executable(voldfs daemon/voldfs_main.cc voldfs_fuse gflags)
