#include "fuse/coherence/handle_table.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>
#include <string>
#include <vector>

namespace voldfs::fuse {
namespace {

class HandleTableTest : public testing::Test {
 protected:
  static constexpr size_t kBound = 12'800;

  dht::NodePtr new_file(const std::string& name = "name") const {
    dht::NodePtr file = dht::make_plain_node(Id::random(), wire::ObjectType::kFile);
    file->set_name(parent_, name);
    return file;
  }
  std::vector<uint64_t> note_many(size_t count) {
    std::vector<uint64_t> numbers;
    while (numbers.size() < count) {
      const dht::NodePtr file = new_file();
      table_.note(*file);
      numbers.push_back(dht::inode_number(file->id()));
    }
    return numbers;
  }
  bool has_all(std::span<const uint64_t> numbers) const {
    return std::ranges::all_of(numbers, [&](uint64_t number) { return table_.find(number).has_value(); });
  }

  const dht::NodePtr parent_ = dht::make_plain_node(Id::random(), wire::ObjectType::kDirectory);
  HandleTable table_{kBound};
};

TEST_F(HandleTableTest, Trace_IsTheLastOne_UntilTheFileIsRemoved) {
  const dht::NodePtr file = new_file("former");
  table_.note(*file);
  wire::Handle handle{};
  handle.size = sizeof handle.bytes, handle.type = -2, handle.mac = UINT64_MAX - 1;
  std::ranges::fill(handle.bytes, 3);
  file->set_location({700, handle});
  file->set_name(parent_, std::string(255, 'n'));
  table_.note(*file);
  const dht::Trace trace = table_.find(dht::inode_number(file->id())).value_or(dht::Trace{});
  EXPECT_EQ(std::tuple(trace.id, trace.type, trace.location.brick, trace.parent, trace.name),
            std::tuple(file->id(), wire::ObjectType::kFile, 700, parent_->id(), std::string(255, 'n')));
  EXPECT_EQ(std::memcmp(&trace.location.handle, &handle, sizeof handle), 0);
  file->set_removed({});
  table_.note(*file);
  EXPECT_EQ(table_.size(), 0U);
}

TEST_F(HandleTableTest, NotExported_KeepsTheNewest_WithinItsBound) {
  const std::vector<uint64_t> numbers = note_many(3 * kBound);
  EXPECT_LE(table_.size(), kBound);
  EXPECT_TRUE(has_all(std::span(numbers).last(kBound / 5)));  // far from half, because the shards are small here
}

TEST_F(HandleTableTest, Exported_KeepsAll) {
  table_.keep_all();
  EXPECT_TRUE(has_all(note_many(3 * kBound)));
}

}  // namespace
}  // namespace voldfs::fuse
