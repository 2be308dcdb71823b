# Precompiled headers hold the standard library and third-party libraries. Several targets share each of them.

# Clang's precompiled headers hold the times of their files, which defeats ccache.
if(NOT CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  set(CMAKE_DISABLE_PRECOMPILE_HEADERS ON)
endif()

set(VOLDFS_COMMON_HEADERS
  <algorithm> <array> <atomic> <charconv> <chrono> <condition_variable> <deque> <filesystem> <fstream> <functional> <future>
  <list> <map> <memory> <mutex> <optional> <set> <shared_mutex> <span> <sstream> <string> <thread> <unordered_map>
  <unordered_set> <vector> <brick/base/fmt_instance.h> <brick/base/json_instance.h> <spdlog/spdlog.h> <brick/base/result.h>)

# GCC takes a precompiled header only under the options that it was made with, so every user gets -fPIE and -pthread.
# ccache needs -fpch-preprocess.
set(VOLDFS_PCH_OPTIONS -fPIE -pthread $<$<CXX_COMPILER_ID:GNU>:-fpch-preprocess>)

# voldfs_pch(NAME HEADER...): the target NAME, which precompiles the common headers and those given.
function(voldfs_pch name)
  file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/generated/empty.cc CONTENT "")
  add_library(${name} OBJECT EXCLUDE_FROM_ALL ${CMAKE_BINARY_DIR}/generated/empty.cc)
  target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(${name} PRIVATE spdlog::spdlog nlohmann_json::nlohmann_json)
  target_compile_options(${name} PRIVATE ${VOLDFS_PCH_OPTIONS})
  target_precompile_headers(${name} PRIVATE ${VOLDFS_COMMON_HEADERS} ${ARGN})
  set_property(TARGET ${name} PROPERTY CXX_COMPILER_LAUNCHER ${CMAKE_SOURCE_DIR}/tools/cmake/remove-old-pch
    ${CMAKE_CXX_COMPILER_LAUNCHER})
endfunction()

# voldfs_use_pch(TARGET PCH): compiles TARGET with the precompiled header of the target PCH.
function(voldfs_use_pch target pch)
  target_compile_options(${target} PRIVATE ${VOLDFS_PCH_OPTIONS})
  target_precompile_headers(${target} REUSE_FROM ${pch})
endfunction()

voldfs_pch(pch_common)
voldfs_pch(pch_light)
voldfs_compile_lightly(pch_light)
