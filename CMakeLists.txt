cmake_minimum_required(VERSION 3.25)
project(voldfs VERSION 0.5.0 LANGUAGES C CXX DESCRIPTION "A distributed file system without a metadata server")

list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/tools/cmake)
include(Options)       # how everything is compiled
include(Dependencies)  # what tools/install-deps installs
include(Portable)      # which of them tools/package links in
include(PrecompiledHeaders)
include(Unity)         # voldfs_unity()
include(Layers)        # voldfs_layer(), voldfs_executable()

enable_testing()

# From the bottom up: a folder never names one above it (tests/lint/layers.txt).
add_subdirectory(brick)
add_subdirectory(dht)
add_subdirectory(fuse)
add_subdirectory(mgmt)
add_subdirectory(tools)
if(VOLDFS_TESTS)
  add_subdirectory(tests)
endif()

include(Package)  # cmake --install, and the Debian package
