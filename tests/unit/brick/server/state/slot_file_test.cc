#include "brick/server/state/slot_file.h"

#include <gtest/gtest.h>

#include <cstring>
#include <fstream>
#include <sstream>

#include "tests/unit/brick/store/scratch_directory.h"

namespace voldfs::server {
namespace {

std::string hex(const std::string& bytes) {
  std::string out;
  for (const char byte : bytes) {
    char digits[3];
    std::snprintf(digits, sizeof digits, "%02x", static_cast<unsigned char>(byte));
    out += digits;
  }
  return out;
}
std::string repeated(const char* byte, int times) {
  std::string out;
  for (int i = 0; i < times; ++i) out += byte;
  return out;
}
Id id_of(uint8_t byte) {
  Id id;
  id.bytes.fill(byte);
  return id;
}

// A brick that was updated reads what the program before it has noted: disk-format.md, "Sessions".
TEST(SlotFileGolden, NotedIntent_Bytes) {
  const store::ScratchDirectory scratch;
  const auto file = SlotFile::create(scratch.fd(), id_of(0xbb), 7, id_of(0xcc), 2);
  ASSERT_TRUE(file);
  Intent intent;
  intent.op = 0x0102, intent.name_size = 3, intent.name2_size = 5, intent.flags = 0x03040506, intent.counts = 1;
  intent.dir = id_of(0xd1), intent.dir2 = id_of(0xd2), intent.object = id_of(0xe1), intent.object2 = id_of(0xe2);
  intent.offset = 0x0102030405060708, intent.size = 9;
  std::memcpy(intent.name, "old", 3), std::memcpy(intent.name2, "newer", 5);
  (*file)->begin(1, 0x1112131415161718);
  (*file)->note(1, intent);

  std::ostringstream all;
  all << std::ifstream(scratch / "sessions/7").rdbuf();
  const std::string bytes = all.str();
  ASSERT_EQ(4096u + 2 * 2048u, bytes.size());
  EXPECT_EQ(
      "564c445345535331"
      "0700000000000000" +
          repeated("cc", 16) +
          "02000000"
          "00080000"
          "0000000000000000" +
          repeated("bb", 16) + "0100000000000000",
      hex(bytes.substr(0, 72)));
  EXPECT_EQ(
      "1817161514131211"
      "02000000"
      "00000000"
      "0201"
      "0300"
      "0500"
      "0000"
      "06050403"
      "01000000" +
          repeated("d1", 16) + repeated("d2", 16) + repeated("e1", 16) + repeated("e2", 16) +
          "0807060504030201"
          "0900000000000000"
          "6f6c64" +
          repeated("00", 253) + "6e65776572" + repeated("00", 251),
      hex(bytes.substr(4096 + 2048, 16 + 608)));
}

}  // namespace
}  // namespace voldfs::server
