#pragma once

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <algorithm>
#include <fstream>
#include <functional>
#include <iterator>

#include "brick/store/disk/handles/handle.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/tables/store.h"
#include "brick/store/disk/attributes/xattr.h"
#include "tests/unit/brick/store/scratch_directory.h"
#include "tools/check/check_brick.h"
#include "tools/check/check_volume.h"
#include "tools/check/report.h"

namespace voldfs::check {

using store::Store;

constexpr int kBricks = 2;

inline std::string read_file(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(file), {}};
}

// A volume of two bricks, made by hand as disk-format.md says, sound to begin with: the directory /d with its home on one
// and its backup and a member's copy on the other, files on either, a stub and the file that it leads to.
class CheckedVolume : public testing::Test {
 protected:
  CheckedVolume() {
    map_.volume = Id::random(), map_.name = "test", map_.incarnation = Id::random(), map_.root_home = 1;
    std::vector<dht::Target> targets;
    for (uint16_t ordinal = 1; ordinal <= kBricks; ++ordinal) {
      dht::BrickEntry brick;
      brick.id = Id::random(), brick.ordinal = ordinal, brick.node = "node", brick.host = "127.0.0.1";
      brick.port = static_cast<uint16_t>(24200 + ordinal), brick.path = path(ordinal);
      targets.push_back({ordinal, brick.id, brick.weight});
      map_.bricks.push_back(brick);
    }
    map_.layouts.emplace_back(1, dht::HashRule::kXxh3Rendezvous1, targets);
    const std::string file = scratch_ / "map.json";
    std::ofstream(file) << map_.to_json();
    std::ofstream(file + ".secret") << std::string(64, 'a') << "\n";
    EXPECT_EQ(0, ::chmod((file + ".secret").c_str(), 0600));
    for (uint16_t ordinal = 1; ordinal <= kBricks; ++ordinal) {
      EXPECT_EQ(0, ::mkdir(path(ordinal).c_str(), 0755));
      store::StoreOptions options;
      options.path = path(ordinal), options.map_file = file, options.min_free_percent = 0;
      auto made = Store::init(options);
      if (!made) ADD_FAILURE() << made.error();
      for (const char* folder : {"index", "tmp", "open", "parked", "txn", "tombs", "sessions"}) {
        ::mkdir((path(ordinal) + "/.voldfs/" + folder).c_str(), 0700);  // there already, as the case may be
      }
    }
    populate();
  }

  std::string path(uint16_t ordinal) const { return scratch_ / ("brick" + std::to_string(ordinal)); }
  uint16_t place(const Id& dir, const std::string& name) const { return map_.newest_layout().place(dir, name); }
  std::string name_on(const Id& dir, uint16_t ordinal, const std::string& stem) const {
    for (int i = 0;; ++i) {
      std::string name = stem + std::to_string(i);
      if (place(dir, name) == ordinal) return name;
    }
  }

  void write_record(const std::string& where, const wire::DirRecord& record) {
    unique_fd fd(::open(where.c_str(), O_RDONLY | O_DIRECTORY));
    ASSERT_TRUE(store::set_xattr(fd.get(), store::kXattrDir, store::encode_directory(record)).has_value());
  }
  wire::DirRecord read_record(const std::string& where) {
    unique_fd fd(::open(where.c_str(), O_RDONLY | O_DIRECTORY));
    return *store::decode_directory(*store::read_xattr(fd.get(), store::kXattrDir), *store::get_id(fd.get()));
  }
  void edit_record(const std::string& where, const std::function<void(wire::DirRecord&)>& edit) {
    wire::DirRecord record = read_record(where);
    edit(record);
    write_record(where, record);
  }
  void make_directory(uint16_t ordinal, const std::string& name, const wire::DirRecord& record) {
    const std::string where = path(ordinal) + "/" + name;
    ASSERT_EQ(0, ::mkdir(where.c_str(), 0755));
    unique_fd fd(::open(where.c_str(), O_RDONLY | O_DIRECTORY)), root(::open(path(ordinal).c_str(), O_RDONLY));
    ASSERT_TRUE(store::set_id(fd.get(), record.id).has_value());
    write_record(where, record);
    const std::array<uint8_t, 16> no_key{};
    const std::string hex = record.id.hex();
    const std::string bucket = path(ordinal) + "/.voldfs/index/" + hex.substr(0, 2);
    ::mkdir(bucket.c_str(), 0700);
    ASSERT_EQ(
        0, ::symlink(store::Handles(root.get(), no_key).index_text(fd.get())->c_str(), (bucket + "/" + hex).c_str()));
  }
  Id make_file(const std::string& where, std::string_view content = "content", std::optional<Id> id = {}) {
    std::ofstream(where) << content;
    if (!id) id = Id::random();
    EXPECT_TRUE(store::set_id_at(AT_FDCWD, where.c_str(), *id).has_value());
    return *id;
  }
  void make_stub(const std::string& where, uint16_t brick, const Id& object,
                 wire::ObjectType type = wire::ObjectType::kFile) {
    wire::Link link{};
    link.brick = map_.brick(brick)->id, link.object = object, link.state = wire::LinkState::kCommitted,
    link.type = type;
    unique_fd fd(::open(where.c_str(), O_CREAT | O_RDWR, 0600));
    ASSERT_EQ(0, ::fchmod(fd.get(), store::kStubMode));
    ASSERT_TRUE(store::set_xattr(fd.get(), store::kXattrLink, store::encode_link(link)).has_value());
  }

  void populate() {
    wire::DirRecord record{};
    record.id = dir_ = Id::random(), record.parent = kRootId, record.epoch = 1, record.change = 1;
    home_ = place(kRootId, "d"), other_ = static_cast<uint16_t>(3 - home_);
    record.home = home_, record.backup = other_;
    record.set.add(home_), record.set.add(other_);
    record.role = wire::kRoleHome | wire::kRoleMember;
    make_directory(home_, "d", record);
    record.role = wire::kRoleBackup | wire::kRoleMember;
    make_directory(other_, "d", record);
    edit_record(path(home_), [](wire::DirRecord& root) { root.subdirectories = 1; });
    at_home_ = path(home_) + "/d/", elsewhere_ = path(other_) + "/d/";
    home_file_ = name_on(dir_, home_, "f"), other_file_ = name_on(dir_, other_, "f");
    make_file(at_home_ + home_file_);
    make_file(elsewhere_ + other_file_);
    stubbed_ = name_on(dir_, home_, "s");
    make_stub(at_home_ + stubbed_, other_, stubbed_id_ = make_file(elsewhere_ + stubbed_));
  }

  Findings check() {
    std::vector<std::unique_ptr<BrickScan>> scans = scan();
    Findings findings;
    for (const auto& scan : scans) {
      const Findings more = check_brick(*scan);
      findings.insert(findings.end(), more.begin(), more.end());
    }
    const Findings more = check_volume(scans, map_);
    findings.insert(findings.end(), more.begin(), more.end());
    return findings;
  }
  std::vector<std::unique_ptr<BrickScan>> scan() {
    std::vector<std::unique_ptr<BrickScan>> scans;
    for (uint16_t ordinal = 1; ordinal <= kBricks; ++ordinal) {
      auto scanned = scan_brick(path(ordinal));
      if (!scanned) ADD_FAILURE() << scanned.error();
      if (scanned) scans.push_back(std::move(*scanned));
    }
    return scans;
  }
  static long count(const Findings& findings, const std::string& kind) {
    return std::count_if(findings.begin(), findings.end(),
                         [&](const Finding& finding) { return finding.kind == kind; });
  }
  bool is_indexed(uint16_t ordinal, const Id& id) const {
    const std::string entry = path(ordinal) + "/.voldfs/index/" + id.hex().substr(0, 2) + "/" + id.hex();
    struct stat attr;
    return ::lstat(entry.c_str(), &attr) == 0;
  }
  // Exactly findings of this kind and severity, and of no other.
  void expect(Severity severity, const std::string& kind) {
    const Findings findings = check();
    const auto fits = [&](const Finding& finding) { return finding.severity == severity && finding.kind == kind; };
    EXPECT_TRUE(std::any_of(findings.begin(), findings.end(), fits)) << "no " << kind << " in:\n" << to_text(findings);
    EXPECT_TRUE(std::all_of(findings.begin(), findings.end(), fits)) << to_text(findings);
    EXPECT_EQ(severity != Severity::kError, is_clean(findings, false));
    EXPECT_EQ(severity == Severity::kNote, is_clean(findings, true));
  }
  void expect_error(const std::string& kind) { expect(Severity::kError, kind); }

  store::ScratchDirectory scratch_;
  dht::VolumeMap map_;
  Id dir_, stubbed_id_;
  uint16_t home_ = 0, other_ = 0;
  std::string at_home_, elsewhere_;               // "…/d/" on either brick
  std::string home_file_, other_file_, stubbed_;  // names in d
};

}  // namespace voldfs::check
