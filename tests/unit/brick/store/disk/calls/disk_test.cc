#include "brick/store/disk/calls/disk.h"

#include <gtest/gtest.h>

#include <cstdio>
#include <thread>

namespace voldfs::store {
namespace {

void use_disk_in_a_thread_without_scope() {
  require_disk_scopes();
  const DiskScope own_files(nullptr);
  if (&disk() == &Disk::plain()) std::fputs("with a scope: plain\n", stderr);
  std::thread([] { disk(); }).join();
}

TEST(DiskScopeDeathTest, ThreadOfAReplicaHasNone_EndsTheProcess) {
  EXPECT_EQ(&disk(), &Disk::plain());
  EXPECT_DEATH(use_disk_in_a_thread_without_scope(), "with a scope: plain\ncheck_failed at=disk.cc");
}

}  // namespace
}  // namespace voldfs::store
