#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "tests/lib/cluster.h"
#include "tests/lib/embedded_replicas.h"
#include "tests/lib/eventually.h"
#include "tests/lib/programs.h"

// One copy of /dir/file is damaged while its set runs, after its sweep and without stored digests. Then something meets
// the damage.
namespace voldfs::test {
namespace {

enum class Harm : uint8_t { kFileRemoved, kFileEmptied, kDirectoryRemoved, kBlockChanged, kModeChanged };
enum class Sequel : uint8_t { kAppend, kReplaceName, kVerify, kNewDiskAndVerify };

struct DamageCase {
  const char* title;
  Harm harm;
  Sequel sequel;
  bool has_evidence;  // the damaged copy can tell that it is
};

constexpr std::string_view kPrecious = "precious history\n";
constexpr DamageCase kDamageCases[] = {{"FileRemoved_Append", Harm::kFileRemoved, Sequel::kAppend, true},
                                       {"FileRemoved_Verify", Harm::kFileRemoved, Sequel::kVerify, true},
                                       {"FileRemoved_Replace", Harm::kFileRemoved, Sequel::kReplaceName, true},
                                       {"FileEmptied_Append", Harm::kFileEmptied, Sequel::kAppend, false},
                                       {"DirectoryRemoved_Append", Harm::kDirectoryRemoved, Sequel::kAppend, true},
                                       {"ModeChanged_Append", Harm::kModeChanged, Sequel::kAppend, false},
                                       {"BlockChanged_Verify", Harm::kBlockChanged, Sequel::kVerify, false},
                                       {"BlockChanged_NewDisk", Harm::kBlockChanged, Sequel::kNewDiskAndVerify, false}};

using DamageParam = std::tuple<Replicas, bool, DamageCase>;  // with whether the damaged replica is the primary

class ReplicaDamageFault : public testing::TestWithParam<DamageParam> {
 protected:
  static constexpr size_t kVictim = 0;

  void SetUp() override {
    set().expect_damage();
    volume_ = cluster_.mount();
    append("file", kPrecious);
    volume_.reset();
    cluster_.stop(1);  // so that no replica holds the file open
    cluster_.restart(1);
    make_primary(std::get<1>(GetParam()) ? kVictim : 1);
    ASSERT_TRUE(set().await_swept());
    const std::filesystem::path file = set().path(kVictim) / "dir/file";
    const auto time = std::filesystem::last_write_time(file);
    switch (case_.harm) {
      case Harm::kFileRemoved: std::filesystem::remove(file); break;
      case Harm::kDirectoryRemoved: std::filesystem::remove_all(file.parent_path()); break;
      case Harm::kFileEmptied: std::filesystem::resize_file(file, 0); break;
      case Harm::kModeChanged: std::filesystem::permissions(file, std::filesystem::perms::all); break;
      case Harm::kBlockChanged: std::fstream(file, std::ios::in | std::ios::out) << "rot";
    }
    if (std::filesystem::exists(file)) std::filesystem::last_write_time(file, time);
    // Rot and fsck move no ctime, so here the ctimes must not tell the copies apart.
    for (size_t other = 1; other < set().size() && !case_.has_evidence; ++other)
      if (!set().entries()[other].is_witness) std::filesystem::last_write_time(set().path(other) / "dir/file", time);
    volume_ = cluster_.mount();
  }

  EmbeddedReplicas& set() { return cluster_.replicas(1); }
  void make_primary(size_t replica) {
    const nlohmann::json command = {{"command", "hand-over"}, {"to", set().entries()[replica].id.uuid()}};
    ASSERT_EQ(cluster_.command(1, set().primary(), command).value("error", ""), "");
    ASSERT_TRUE(eventually([&] { return set().find_primary() == replica; }));
    ASSERT_TRUE(set().await_settled());
  }
  // As mkdir -p.
  dht::NodePtr directory() {
    auto found = volume_->lookup(volume_->root(), "dir", kRoot);
    if (!found) found = volume_->mkdir(volume_->root(), "dir", 0755, kRoot);
    if (code(found) == EEXIST) found = volume_->lookup(volume_->root(), "dir", kRoot);
    return found.value().node;
  }
  // As the shell's >>.
  void append(const std::string& name, std::string_view text) {
    constexpr uint32_t kFlags = O_RDWR | O_APPEND;
    const auto made = volume_->create(directory(), name, 0644, kFlags, kRoot);
    ASSERT_THAT(code(made), testing::AnyOf(0, EEXIST));
    const dht::OpenFilePtr file =
        made ? made->file
             : volume_->open(volume_->lookup(directory(), name, kRoot).value().node, kFlags, kRoot).value();
    EXPECT_EQ(code(volume_->write(file, 0, std::as_bytes(std::span(text)), wire::kIoAppend, kRoot)), 0);
    EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
    volume_->release(file, kRoot);
  }
  void verify() {
    const size_t primary = set().primary();
    nlohmann::json command = {{"command", "verify"}};
    command["source"] = set().entries()[kVictim].id.uuid();  // the wrong choice
    ASSERT_EQ(cluster_.command(1, primary, command).value("error", ""), "");
    ASSERT_TRUE(eventually([&] { return set().status(primary)["verification"]["running"] == false; }));
  }
  void play_sequel() {
    if (case_.sequel == Sequel::kAppend) return append("file", "more\n");
    if (case_.sequel == Sequel::kReplaceName) {
      append("new", "new\n");
      const int error = code(volume_->rename(directory(), "new", directory(), "file", RENAME_NOREPLACE, kRoot));
      EXPECT_EQ(error, EEXIST);
      if (!std::get<1>(GetParam())) append("file", "more\n");  // the primary has refused, so nothing has met the damage
      return;
    }
    if (case_.sequel == Sequel::kNewDiskAndVerify && kind_ == Replicas::kThree) {
      set().wipe(2);
      set().start(2);
      ASSERT_TRUE(set().await_settled());
    }
    verify();
  }
  // Of the disputed entries on all data replicas.
  std::vector<std::pair<nlohmann::json, std::string>> entries_and_contents() {
    std::vector<std::pair<nlohmann::json, std::string>> all;
    for (size_t i = 0; i < set().size(); ++i) {
      for (const auto& entry :
           cluster_.command(1, i, {{"command", "list-quarantine"}}).value("entries", nlohmann::json())) {
        if (entry["disputed"])
          all.emplace_back(entry, read_text(set().path(i) / ".voldfs/quarantine" / entry.value("id", "")));
      }
    }
    return all;
  }

  const Replicas kind_ = std::get<0>(GetParam());
  const DamageCase case_ = std::get<2>(GetParam());
  Cluster cluster_{{.bricks = 1, .down_timeout_ms = 60'000, .replicas = kind_}};
  std::unique_ptr<dht::Volume> volume_;
};

TEST_P(ReplicaDamageFault, IntactCopy_IsServedOrKept_AndTheAdministratorIsTold) {
  ASSERT_NO_FATAL_FAILURE(play_sequel());
  ASSERT_TRUE(eventually([&] {
    const auto all = entries_and_contents();
    return !all.empty() && std::ranges::none_of(all, [](const auto& each) { return each.first["state"] != "settled"; });
  })) << set().describe();
  ASSERT_TRUE(set().await_idle());

  const bool is_primary_damaged = std::get<1>(GetParam());
  const bool is_verified = case_.sequel == Sequel::kVerify || case_.sequel == Sequel::kNewDiskAndVerify;
  const bool has_majority = kind_ == Replicas::kThree && case_.sequel != Sequel::kNewDiskAndVerify;
  if (has_majority || case_.has_evidence || (!is_verified && !is_primary_damaged)) {
    const bool has_more =
        case_.sequel == Sequel::kAppend || (case_.sequel == Sequel::kReplaceName && !is_primary_damaged);
    EXPECT_EQ(read_text(set().path(set().primary()) / "dir/file"), std::string(kPrecious) + (has_more ? "more\n" : ""));
    EXPECT_NE(std::filesystem::status(set().path(set().primary()) / "dir/file").permissions(),
              std::filesystem::perms::all);
  } else if (case_.harm != Harm::kModeChanged && read_text(set().path(set().primary()) / "dir/file") != kPrecious) {
    EXPECT_TRUE(std::ranges::any_of(entries_and_contents(), [](const auto& each) {
      return each.first["path"] == "/dir/file" && each.second == kPrecious;
    }));
  }
  volume_.reset();
  EXPECT_EQ(cluster_.check(), "");
}

INSTANTIATE_TEST_SUITE_P(Each, ReplicaDamageFault,
                         testing::Combine(testing::Values(Replicas::kThree, Replicas::kArbiter, Replicas::kTwo),
                                          testing::Bool(), testing::ValuesIn(kDamageCases)),
                         [](const testing::TestParamInfo<DamageParam>& info) {
                           const Replicas kind = std::get<0>(info.param);
                           return std::string(std::get<1>(info.param) ? "PrimaryOf" : "SecondaryOf") +
                                  (kind == Replicas::kThree ? "Three_"
                                   : kind == Replicas::kTwo ? "Two_"
                                                            : "Arbiter_") +
                                  std::get<2>(info.param).title;
                         });

}  // namespace
}  // namespace voldfs::test
