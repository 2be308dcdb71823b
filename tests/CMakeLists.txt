# Every *_test.cc below unit/, cluster/ and mount/ is found by its name. The name of a test's suite may end in
# Fault (kills processes, cuts connections) or Slow (left out by `tools/test --quick`), or in FaultSlow. A test's
# label says its folder and this, "cluster", "cluster.fault", "cluster.slow", "cluster.fault.slow", and ctest's
# -L and -LE match a part of it: -L cluster, -L fault, -LE slow. slow_tests.cmake gives further tests the label "slow".
include(GoogleTest)

# The tests' own code need not be fast, and compiles much faster so. _FORTIFY_SOURCE needs optimization.
if(NOT VOLDFS_SANITIZE)
  add_compile_options(-O0 -g1 -U_FORTIFY_SOURCE)
endif()
add_compile_options(${VOLDFS_OUTLINE_CHECKS})
set(VOLDFS_UNITY_MEAN_MAX 12)  # a file of tests takes much longer than one of the product

voldfs_pch(pch_tests <random> <gmock/gmock.h> <gtest/gtest.h>)
target_link_libraries(pch_tests PRIVATE GTest::gmock)

set(layers voldfs_replica voldfs_fuse voldfs_ctl voldfs_check)
if(TARGET voldfs_mgmt)
  list(APPEND layers voldfs_mgmt)
endif()
voldfs_layer(voldfs_testlib DIRECTORY lib ${layers} GTest::gmock PCH pch_tests ALONE lib/turned_clock.cc)

# The linker keeps the first copy of each template instance. With the tests' unoptimized copies of nlohmann/json, the tests of
# the cluster's state take several times as long, so mgmt's objects come first.
function(voldfs_link_mgmt_first target)
  if(TARGET voldfs_mgmt AND NOT VOLDFS_SANITIZE)
    target_link_options(${target} PRIVATE LINKER:--whole-archive $<TARGET_FILE:voldfs_mgmt> LINKER:--no-whole-archive)
  endif()
endfunction()

# Label and time limit of a test by the end of its suite's name.
function(voldfs_discover_tests executable label timeout_s)
  if(VOLDFS_SANITIZE)
    math(EXPR timeout_s "8 * ${timeout_s}")
  endif()
  math(EXPR timeout_slow_s "10 * ${timeout_s}")  # a directory of a million files takes ten minutes on a slow machine
  voldfs_discover_kind(${executable} "-*Fault.*:*Slow.*" ${label} ${timeout_s})
  voldfs_discover_kind(${executable} "*Fault.*" ${label}.fault ${timeout_s})
  voldfs_discover_kind(${executable} "*Slow.*-*FaultSlow.*" ${label}.slow ${timeout_slow_s})
  voldfs_discover_kind(${executable} "*FaultSlow.*" ${label}.fault.slow ${timeout_slow_s})
endfunction()

configure_file(slow_tests.cmake slow_tests.cmake @ONLY)

# VARIANT: stands in the tests' names after the executable. PROPERTIES: further ones for ctest.
function(voldfs_discover_kind executable filter label timeout_s)
  cmake_parse_arguments(arg "" "VARIANT" "PROPERTIES" ${ARGN})
  string(JOIN . prefix ${executable} ${arg_VARIANT})
  gtest_discover_tests(${executable}
    TEST_PREFIX ${prefix}. TEST_FILTER "${filter}" TEST_LIST discovered NO_PRETTY_VALUES DISCOVERY_MODE PRE_TEST
    DISCOVERY_TIMEOUT 60 PROPERTIES LABELS ${label} TIMEOUT ${timeout_s} ${arg_PROPERTIES})
  set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${CMAKE_CURRENT_BINARY_DIR}/slow_tests.cmake)
endfunction()

set(tested_layers brick/base brick/wire brick/client brick/store brick/server brick/replica dht fuse mgmt tools/ctl tools/check)
list(TRANSFORM tested_layers PREPEND tests/unit/ OUTPUT_VARIABLE unit_test_layers)  # most rooms have too few tests for a batch

# MAIN: instead of GoogleTest's own main function.
function(voldfs_tests name label timeout_s glob)
  cmake_parse_arguments(arg "" "MAIN" "" ${ARGN})
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${glob})
  if(NOT arg_MAIN)
    list(FILTER sources EXCLUDE REGEX "/mount/managed/")
  endif()
  if(NOT TARGET voldfs_mgmt)
    list(FILTER sources EXCLUDE REGEX "/(unit/mgmt/.*|ctl/(cluster|dashboard|gluster)/.*|mgmt[^/]*_test\\.cc)$")
  endif()
  add_executable(${name} ${sources} ${arg_MAIN} ${arg_UNPARSED_ARGUMENTS})
  voldfs_unity(${name} AS_ONE ${unit_test_layers})
  voldfs_use_pch(${name} pch_tests)
  target_link_libraries(${name} PRIVATE voldfs_testlib)
  if(NOT arg_MAIN)
    target_link_libraries(${name} PRIVATE GTest::gtest_main)
  endif()
  target_compile_definitions(${name} PRIVATE
    VOLDFS_BINARY_DIR="${CMAKE_BINARY_DIR}/bin" VOLDFS_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
  # Each test is a start of the program, and a position-independent one with this sanitizer has three million addresses to
  # write at each.
  if(VOLDFS_SANITIZE MATCHES address)
    target_link_libraries(${name} PRIVATE -no-pie)  # behind CMake's -pie
  endif()
  set(programs voldcheck)  # the only one that tests without a mount start
  if(label MATCHES "^mount")
    get_property(programs GLOBAL PROPERTY VOLDFS_EXECUTABLES)
  endif()
  add_dependencies(${name} ${programs})
  voldfs_discover_tests(${name} ${label} ${timeout_s})
endfunction()

voldfs_tests(unit_tests unit 60 ${CMAKE_CURRENT_SOURCE_DIR}/unit/*_test.cc)
voldfs_link_mgmt_first(unit_tests)
voldfs_tests(cluster_tests cluster 120 ${CMAKE_CURRENT_SOURCE_DIR}/cluster/*_test.cc)
file(GLOB mount_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/mount/*.cc)
list(FILTER mount_sources EXCLUDE REGEX "_test\\.cc$")
voldfs_tests(mount_tests mount 180 ${CMAKE_CURRENT_SOURCE_DIR}/mount/*_test.cc ${mount_sources})
add_library(older_kernel SHARED lib/older_kernel.c)
target_link_libraries(older_kernel PRIVATE ${CMAKE_DL_LIBS})
add_dependencies(mount_tests older_kernel)
add_library(no_leases SHARED lib/no_leases.c)
target_compile_definitions(no_leases PRIVATE _GNU_SOURCE)
target_link_libraries(no_leases PRIVATE ${CMAKE_DL_LIBS})
# The tests use /dev/fuse, and run a second time with FUSE over io_uring. tools/test turns the kernel's switch on for the tests
# that have io_uring in their label. They skip while it is off.
function(over_io_uring target filter label timeout_s)
  voldfs_discover_kind(${target} "${filter}" ${label} ${timeout_s}
    VARIANT io_uring PROPERTIES ENVIRONMENT VOLDFS_TEST_MOUNT_OPTIONS=io-uring=on)
endfunction()
over_io_uring(mount_tests "-*Slow.*" mount.io_uring 180)
over_io_uring(mount_tests "*Slow.*" mount.io_uring.slow 1800)
include(rebalancing.cmake)
include(replicated.cmake)
# Whole nodes, with daemons, bricks and mounts, each test in namespaces of its own.
if(TARGET voldfs_mgmt)
  voldfs_tests(managed_tests mount.managed 180 ${CMAKE_CURRENT_SOURCE_DIR}/mount/managed/*_test.cc MAIN lib/sandbox_main.cc)
  over_io_uring(managed_tests "BrickLife*:BrickOnADisk*:Options*:WithoutManagement*" mount.managed.io_uring.slow 180)  # those that mount
  add_library(jumping_clock SHARED lib/jumping_clock.c)
  target_link_libraries(jumping_clock PRIVATE ${CMAKE_DL_LIBS})
  add_dependencies(managed_tests jumping_clock)
endif()

# The unit tests of one layer, linked with that layer and what finds them a port and a directory, for a quick loop at work:
# not built by default, `ninja unit_tests_wire && tests/unit_tests_wire`.
foreach(layer ${tested_layers})
  get_filename_component(short ${layer} NAME)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/unit/${layer}/*_test.cc)
  if(sources AND TARGET voldfs_${short})
    add_executable(unit_tests_${short} EXCLUDE_FROM_ALL ${sources} lib/loopback.cc lib/machine.cc lib/private_directory.cc
      lib/seed.cc lib/turned_clock.cc)
    voldfs_unity(unit_tests_${short} ALONE lib/turned_clock.cc AS_ONE ${unit_test_layers})
    voldfs_use_pch(unit_tests_${short} pch_tests)
    target_link_libraries(unit_tests_${short} PRIVATE voldfs_${short} GTest::gmock GTest::gtest_main)
    if(short MATCHES "^(server|replica)$")
      target_sources(unit_tests_${short} PRIVATE lib/narrow_sockets.cc)
    endif()
    if(short STREQUAL base)  # of ring_wait.h, which only the layers with rings include
      target_link_libraries(unit_tests_${short} PRIVATE PkgConfig::LIBURING)
    elseif(short STREQUAL server)  # its tests talk to it as clients do
      target_link_libraries(unit_tests_${short} PRIVATE voldfs_client)
    endif()
    target_compile_definitions(unit_tests_${short} PRIVATE
      VOLDFS_BINARY_DIR="${CMAKE_BINARY_DIR}/bin" VOLDFS_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
  endif()
endforeach()

# What the tests below start. They are scripts.
get_property(programs GLOBAL PROPERTY VOLDFS_EXECUTABLES)
add_custom_target(scripts)
add_dependencies(scripts ${programs} bench_driver slow_sync no_leases)

add_test(NAME layers COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/check_layers.sh ${CMAKE_SOURCE_DIR})
add_test(NAME layers.self_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/check_rooms_test.py)
add_test(NAME disk_calls COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/check_disk_calls.py ${CMAKE_SOURCE_DIR})
set_tests_properties(layers layers.self_test disk_calls PROPERTIES LABELS unit TIMEOUT 180)
add_test(NAME units COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/check_units.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
add_test(NAME links COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/check_links.py ${CMAKE_SOURCE_DIR})
set_tests_properties(units links PROPERTIES LABELS unit TIMEOUT 60)
add_test(NAME wire COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/check_wire.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
add_test(NAME refusals COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/check_refusals.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
set_tests_properties(wire refusals PROPERTIES LABELS unit TIMEOUT 60 ENVIRONMENT CXX=${CMAKE_CXX_COMPILER})
foreach(tool lint tidy install_deps package_needs)
  add_test(NAME ${tool} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/check_${tool}.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
  set_tests_properties(${tool} PROPERTIES LABELS unit TIMEOUT 60)
endforeach()
set_tests_properties(tidy PROPERTIES TIMEOUT 180 SKIP_RETURN_CODE 77)
add_test(NAME runner COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/check_runner.py)
set_tests_properties(runner PROPERTIES LABELS unit TIMEOUT 180)
foreach(model blackout flip move reads views)
  add_test(NAME model.${model} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/models/check_model.py ${model})
  set_tests_properties(model.${model} PROPERTIES LABELS unit TIMEOUT 300 COST 20)
  add_test(NAME model.${model}.long COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/models/check_model.py ${model} --slow)
  set_tests_properties(model.${model}.long PROPERTIES LABELS unit.slow TIMEOUT 1800)
endforeach()
# Not how fast it is, which nothing here depends on.
foreach(what rows threads ratios given profile killed)
  add_test(NAME bench.${what} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/check_bench.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${what})
  set_tests_properties(bench.${what} PROPERTIES LABELS bench.slow TIMEOUT 600)
endforeach()
set_tests_properties(bench.rows bench.ratios PROPERTIES LABELS bench)
set_tests_properties(bench.rows PROPERTIES COST 100)  # starts first; at the end it would run alone for a minute
add_test(NAME bench.rebalance COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/check_bench_rebalance.py)
set_tests_properties(bench.rebalance PROPERTIES LABELS unit TIMEOUT 120)
add_test(NAME bench.network COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/check_bench_network.py ${CMAKE_BINARY_DIR})
set_tests_properties(bench.network PROPERTIES LABELS bench TIMEOUT 180)
add_test(NAME bench.replica COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/check_bench_replica.py ${CMAKE_BINARY_DIR})
set_tests_properties(bench.replica PROPERTIES LABELS bench.slow TIMEOUT 600)
# These run tools/bench, which empties the machine's caches before a cold row. tools/test announces that.
set_property(TEST bench.rows bench.threads bench.given bench.profile bench.killed bench.network bench.replica
  APPEND PROPERTY LABELS drops_caches)
if(TARGET voldfs_mgmt)
  add_test(NAME manual COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/check_manual.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
  set_tests_properties(manual PROPERTIES LABELS unit TIMEOUT 60)
  add_test(NAME completion COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/check_completion.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
  add_test(NAME outputs COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/outputs/check_outputs.py ${CMAKE_BINARY_DIR})
  set_tests_properties(completion outputs PROPERTIES LABELS unit TIMEOUT 120)
  add_test(NAME status COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/check_status.py ${CMAKE_BINARY_DIR})
  add_test(NAME quickstart COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/check_quickstart.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
  set_tests_properties(status quickstart PROPERTIES LABELS mount.managed.fault TIMEOUT 600 COST 30)
  add_test(NAME field_notes COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/check_field_notes.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
  set_tests_properties(field_notes PROPERTIES LABELS mount.slow TIMEOUT 300)
  foreach(what metrics mounts server snapshots mirrors prometheus browser faults)
    add_test(NAME monitoring.${what} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/monitoring/run ${CMAKE_BINARY_DIR} ${what})
  endforeach()
  set_tests_properties(monitoring.metrics monitoring.mounts monitoring.server monitoring.snapshots monitoring.mirrors
    PROPERTIES LABELS mount.managed.fault TIMEOUT 300)
  set_tests_properties(monitoring.prometheus monitoring.browser monitoring.faults
    PROPERTIES LABELS mount.managed.fault.slow TIMEOUT 1800 RESOURCE_LOCK apt)
  include(gluster/tests.cmake)
  include(hosts/tests.cmake)
  include(keys/tests.cmake)
  include(migration/tests.cmake)
  include(mirror/tests.cmake)
  include(network/tests.cmake)
  include(quota/tests.cmake)
  include(site/tests.cmake)
  include(uses/tests.cmake)
  foreach(what bad_sectors full_btrfs full_btrfs_replica last_copies min_free new_files snapshot_in_brick
               unreadable_directory verifications)
    add_test(NAME disks.${what} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/disks/check_disks.py ${CMAKE_BINARY_DIR} ${what})
    set_tests_properties(disks.${what} PROPERTIES LABELS mount.managed.fault TIMEOUT 600 COST 30)
  endforeach()
  foreach(what failing_mounts hung_disk no_acls)
    add_test(NAME disks.${what} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/disks/check_hosts.py ${CMAKE_BINARY_DIR} ${what})
    set_tests_properties(disks.${what} PROPERTIES LABELS mount.managed.fault TIMEOUT 300)
  endforeach()
  foreach(what model blackout_image blackout_tree blackout_rmdir large_image busy_is_not_hung hung_secondary
      hung_primary slow_reads_secondary slow_reads_primary cold_writes)
    add_test(NAME disks.spinning.${what} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/disks/check_spinning.py ${CMAKE_BINARY_DIR} ${what})
    set_tests_properties(disks.spinning.${what} PROPERTIES LABELS mount.fault TIMEOUT 600 COST 30)
  endforeach()
  add_test(NAME disks.snapshot_repair COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/disks/check_snapshot_repair.py ${CMAKE_BINARY_DIR})
  set_tests_properties(disks.snapshot_repair PROPERTIES LABELS mount.managed.fault TIMEOUT 300)
  add_test(NAME disks.keeping COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/disks/check_keeping.py ${CMAKE_BINARY_DIR} --seconds=120)
  set_tests_properties(disks.keeping PROPERTIES LABELS mount.managed.slow TIMEOUT 3600 RUN_SERIAL TRUE)
  foreach(name 47598b0-plain e75e22b1-rebalanced e75e22b1-replicated cf2f0b76-quotas-quarantine 0.4.0-snapshots
      0.4.0-quotas-claim 0.5.0-keys 0.5.0-mirror 0.5.0-imports)
    add_test(NAME stored.${name}
      COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/stored/check_stored.py ${CMAKE_BINARY_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/stored/${name}.tar.xz)
    set_tests_properties(stored.${name} PROPERTIES LABELS mount.managed TIMEOUT 300 COST 20)
  endforeach()
endif()

# What people do with a file system, on real processes, as far as it needs no further package; and again while the bricks are killed all
# the time. By hand: the others (workloads/run --install).
add_test(NAME workloads COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/workloads/run --build=${CMAKE_BINARY_DIR})
add_test(NAME workloads.killed COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/workloads/run --kill --build=${CMAKE_BINARY_DIR})
add_test(NAME workloads.local.killed COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/workloads/run --local --kill --build=${CMAKE_BINARY_DIR})
add_test(NAME workloads.io_uring COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/workloads/run --local --options=io-uring=on --build=${CMAKE_BINARY_DIR})
add_test(NAME workloads.replicated COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/workloads/run --replica=3 --kill --build=${CMAKE_BINARY_DIR})
set_tests_properties(workloads workloads.killed workloads.local.killed workloads.replicated
  PROPERTIES LABELS mount.slow TIMEOUT 1800)
set_tests_properties(workloads.io_uring PROPERTIES LABELS mount.io_uring.slow TIMEOUT 1800 SKIP_RETURN_CODE 77)

# Fuzzers: with libFuzzer each fuzzes for a while; without, the same entry point is fed the corpus and plain
# mutations of it.
file(GLOB fuzzers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/*_fuzzer.cc)
add_custom_target(fuzzers)
voldfs_pch(pch_fuzzers)
add_library(fuzz_support OBJECT lib/private_directory.cc)
if(NOT VOLDFS_FUZZ)
  target_sources(fuzz_support PRIVATE fuzz/replay_main.cc)
endif()
target_link_libraries(fuzz_support PRIVATE voldfs_base)
voldfs_use_pch(fuzz_support pch_fuzzers)
if(NOT TARGET voldfs_mgmt)
  list(FILTER fuzzers EXCLUDE REGEX "/mgmt_[^/]*$")
endif()
foreach(source ${fuzzers})
  get_filename_component(fuzzer ${source} NAME_WE)
  string(REGEX REPLACE "_fuzzer$" "" name ${fuzzer})
  set(corpus ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/corpus/${name})
  add_executable(${fuzzer} ${source})
  voldfs_use_pch(${fuzzer} pch_fuzzers)
  target_link_libraries(${fuzzer} PRIVATE voldfs_replica voldfs_dht voldfs_fuse fuzz_support)
  if(name MATCHES "^mgmt_")
    target_link_libraries(${fuzzer} PRIVATE voldfs_mgmt)
    voldfs_link_mgmt_first(${fuzzer})
  endif()
  add_dependencies(fuzzers ${fuzzer})
  if(VOLDFS_FUZZ)
    target_link_options(${fuzzer} PRIVATE -fsanitize=fuzzer)
    set(found ${CMAKE_CURRENT_BINARY_DIR}/fuzz/${name})
    file(MAKE_DIRECTORY ${found})
    add_test(NAME fuzz.${name} COMMAND ${fuzzer} -max_total_time=30 -artifact_prefix=${found}- ${found} ${corpus})
  elseif(name MATCHES "^(mgmt_|map$|mount_options$)")  # these parse text, and take up to milliseconds for an input
    add_test(NAME fuzz.${name} COMMAND ${fuzzer} ${corpus} 200)
    add_test(NAME fuzz.${name}.long COMMAND ${fuzzer} ${corpus})
    set_tests_properties(fuzz.${name}.long PROPERTIES LABELS unit.fuzz.slow TIMEOUT 1800)
  else()
    add_test(NAME fuzz.${name} COMMAND ${fuzzer} ${corpus})
  endif()
  set_tests_properties(fuzz.${name} PROPERTIES LABELS unit.fuzz TIMEOUT 480)
endforeach()
