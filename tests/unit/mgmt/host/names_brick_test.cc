#include "mgmt/host/brick_path.h"

#include <gtest/gtest.h>

namespace voldfs::mgmt {
namespace {

TEST(NamesBrickTest, Spellings_NameTheSameBrick) {
  for (const char* text : {"server1:/b", "SERVER1:/b/", "server1://b/.", "[FD00:0::2]:/b", "fd00::2:/b"})
    EXPECT_TRUE(names_brick(text, "server1", "fd00::2", "/b")) << text;
  for (const char* text : {"server2:/b", "server1:/B", "[fd00::3]:/b", "/b"})
    EXPECT_FALSE(names_brick(text, "server1", "fd00::2", "/b")) << text;
}

}  // namespace
}  // namespace voldfs::mgmt
