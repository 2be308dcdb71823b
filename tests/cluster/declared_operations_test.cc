#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <linux/fs.h>
#include <sys/xattr.h>

#include <map>
#include <set>
#include <thread>

#include "brick/base/disk/listing.h"
#include "brick/base/text/input_file.h"
#include "brick/server/ops/footprint.h"
#include "brick/server/ops/operations.h"
#include "brick/server/ops/read_only.h"
#include "brick/store/disk/attributes/entry_marks.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/wire/frame.h"
#include "dht/components.h"
#include "tests/lib/steps.h"

namespace voldfs::test {
namespace {

struct StoredEntry {
  Id dir, id;
  ino_t inode = 0;
  std::string name{}, attributes{}, content{};
  bool is_directory = false;
};
using StoredTree = std::map<std::pair<Id, std::string>, StoredEntry>;

StoredTree stored_tree(const std::filesystem::path& brick) {
  StoredTree tree;
  walk_tree(AT_FDCWD, brick.c_str(), [&](const WalkedEntry& at) {
    if (at.path == "/.voldfs") return Walk::kSkipBelow;
    struct stat st {};
    EXPECT_EQ(::fstatat(at.dir, at.name, &st, AT_SYMLINK_NOFOLLOW), 0);
    StoredEntry entry{store::get_id_at(at.dir, ".").value_or(Id{}), store::get_id_at(at.dir, at.name).value_or(Id{}),
                      st.st_ino, at.name};
    entry.is_directory = S_ISDIR(st.st_mode);
    if (const auto stub = store::read_link_at(at.dir, at.name).value_or(std::nullopt)) entry.id = stub->object;
    entry.attributes =
        fmt::format("{} {} {}", st.st_mode, st.st_uid, store::read_xattr_at(at.dir, at.name, "user.a").has_value());
    if (S_ISREG(st.st_mode)) entry.content = read_at_most(at.dir, at.name, SIZE_MAX).value();
    tree[{entry.dir, entry.name}] = entry;
    return Walk::kGoOn;
  });
  return tree;
}

// Compares each brick's tree before and after each request with the request's row in brick/wire/op_info.cc.
class DeclaredOperations : public testing::Test {
 protected:
  DeclaredOperations() {
    volume_.components().rpc.before_request = [this, own = std::this_thread::get_id()](
                                                  uint16_t brick, const wire::Request& request) -> Result<void> {
      if (std::this_thread::get_id() != own) return fail(EHOSTDOWN);
      check_last_request(brick);
      wire::append_request(last_[brick], request);
      begins_change_ |= server::begins_change(wire::parse_batch(last_[brick]).value().front());
      return {};
    };
  }

  void check_last_request(uint16_t brick) {
    const StoredTree before = std::exchange(trees_[brick], stored_tree(cluster_.brick_path(brick)));
    const std::vector<std::byte> bytes = std::exchange(last_[brick], {});
    if (bytes.empty()) return;
    const wire::RequestView request = wire::parse_batch(bytes).value().front();
    sent_.insert(request.op());
    if (request.op() == wire::Op::kBatch) return;  // its requests have their own rows
    SCOPED_TRACE(wire::op_name(request.op()));
    for (const auto& [name, entry] : before)
      if (!trees_[brick].contains(name)) check_name(request, entry);
    for (const auto& [name, entry] : trees_[brick]) {
      if (before.contains(name) && before.at(name).inode == entry.inode) {
        check_object(request, before.at(name), entry);
      } else {
        check_name(request, entry);
        EXPECT_NE(wire::info_of(request.op()).space, wire::Space::kNone);
      }
    }
  }

  void check_name(const wire::RequestView& request, const StoredEntry& entry) {
    const wire::OpInfo& info = wire::info_of(request.op());
    // A request may bring the copies of directories that it needs.
    if (entry.is_directory && (request.header.flags & wire::kRequestFlagBringsDirectories) != 0) return;
    effective_.insert(request.op());
    EXPECT_TRUE(info.recalls());
    // A directory that moves takes its stub's place, and brings its entries along if it was parked.
    const Id moved = server::Footprint::of(request).record;
    if (entry.is_directory || entry.id == moved || entry.dir == moved) return;
    EXPECT_TRUE(info.once());
    const auto is_it = [&](const auto& name) { return name.dir == entry.dir && name.name == entry.name; };
    // A commit changes the names of its record, and no mover gets a hold while that exists.
    EXPECT_TRUE(info.changes == wire::Changes::kCommit ||
                std::ranges::any_of(server::Footprint::of(request).names, is_it))
        << entry.name;
  }

  void check_object(const wire::RequestView& request, const StoredEntry& was, const StoredEntry& now) {
    if (was.attributes == now.attributes && was.content == now.content) return;
    effective_.insert(request.op());
    const auto footprint = server::Footprint::of(request);
    EXPECT_TRUE(wire::info_of(request.op()).recalls());
    EXPECT_TRUE(now.is_directory || footprint.files[0] == now.id);
    const auto range = server::bytes_changed_by(request, wire::ReplyBuilder{});
    const auto byte = [](const std::string& text, size_t at) { return at < text.size() ? text[at] : '\0'; };
    for (size_t at = 0; at < std::max(was.content.size(), now.content.size()); ++at)
      ASSERT_TRUE(byte(was.content, at) == byte(now.content, at) ||
                  (at >= range.offset && at - range.offset < range.size))
          << at;
  }

  // Of a call that has just returned. A read-only volume must refuse exactly the changes.
  void expect_call(bool is_change, int error) {
    EXPECT_EQ(error, 0);
    EXPECT_EQ(std::exchange(begins_change_, false), is_change);
    volume_.components().finished_txns.tell_all();
    for (uint16_t brick = 1; brick <= 3; ++brick) check_last_request(brick);
  }
  void changes(const auto& result) { expect_call(true, code(result)); }
  void reads(const auto& result) { expect_call(false, code(result)); }

  void use_file(const dht::NodePtr& node, const dht::OpenFilePtr& file) {
    std::vector<std::byte> data(100, std::byte{'x'});
    wire::Attr attr{};
    attr.size = 50, attr.mode = 0640;
    changes(volume_.write(file, 10, data, 0, kRoot).and_then([&](auto) { return volume_.flush(file); }));
    changes(volume_.copy_range(file, 10, file, 200, 100, kRoot));
    changes(volume_.fallocate(file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 20, 10, kRoot));
    changes(volume_.setattr(node, nullptr, attr, wire::kSetSize | wire::kSetMode, kRoot));
    changes(volume_.setxattr(node, "user.a", data, 0, kRoot));
    reads(volume_.read(file, 0, data, kRoot));
    reads(volume_.lseek(file, 0, SEEK_HOLE, kRoot));
    reads(volume_.fsync(file, false, kRoot));
    reads(volume_.getxattr(node, "user.a", kRoot));
    reads(volume_.listxattr(node, kRoot));
    changes(volume_.removexattr(node, "user.a", kRoot));
    changes(volume_.set_flags(node, volume_.get_flags(node, kRoot).value() | FS_NODUMP_FL, kRoot));
    const auto release = [&](const dht::OpenFilePtr& opened) { volume_.release(opened, kRoot); };
    reads(volume_.open(node, O_RDONLY, kRoot).map(release));
    changes(volume_.open(node, O_WRONLY | O_TRUNC, kRoot).map(release));
  }

  std::map<uint16_t, StoredTree> trees_;
  std::map<uint16_t, std::vector<std::byte>> last_;
  std::set<wire::Op> sent_, effective_;
  bool begins_change_ = false;
  Cluster cluster_{Cluster::Options{.bricks = 3}};
  TreeMount mount_{cluster_};
  dht::Volume& volume_ = *mount_.volume;
};

TEST_F(DeclaredOperations, Each_DoesNoMoreThanItsRowSays) {
  const dht::NodePtr& root = mount_.root;
  const StepNames names(cluster_, root);
  for (const Steps& steps : operations_of_steps()) {
    SCOPED_TRACE(steps.title);
    steps.prepare(cluster_, mount_, names);
    begins_change_ = false;
    expect_call(true, steps.run(mount_, names));
    mount_.remove_all();
  }
  begins_change_ = false;
  changes(volume_.symlink(root, names.a, "target", kRoot));
  changes(volume_.rename(root, names.a, root, names.a2, 0, kRoot));
  const auto created = volume_.create(root, names.a, S_IFREG | S_IRWXU, O_RDWR, kRoot);
  changes(created);
  use_file(created->entry.node, created->file);
  volume_.release(created->file, kRoot);

  // The operations that no call above needs get the root and an existing name, and zeros otherwise.
  for (const wire::OpInfo& info : wire::all_op_infos()) {
    if (sent_.contains(info.op) || server::find_operation(info.op) == nullptr) continue;
    const std::array<Id, wire::kBodyMax / sizeof(Id)> body{kRootId};
    wire::Request request(info.op, body, info.has(wire::kHasName) ? names.a : "",
                          info.has(wire::kHasName2) ? names.a2 : "");
    request.header().body_size = info.body_size;
    EXPECT_NE(code(volume_.components().rpc.call(1, request, kRoot)), ENOSYS) << info.name;
    check_last_request(1);
  }
  // So a new operation that writes needs a call above.
  for (const wire::OpInfo& info : wire::all_op_infos())
    EXPECT_TRUE(info.writes == wire::Writes::kNone || info.writes == wire::Writes::kAll || effective_.contains(info.op))
        << info.name;
}

}  // namespace

}  // namespace voldfs::test
