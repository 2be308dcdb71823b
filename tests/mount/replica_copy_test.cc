#include <fcntl.h>
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <unistd.h>

#include <atomic>
#include <fstream>
#include <random>
#include <thread>

#include "brick/base/unique_fd.h"
#include "tests/lib/eventually.h"
#include "tests/lib/programs.h"
#include "tests/lib/seed.h"
#include "tests/mount/bulk_writer.h"
#include "tests/mount/damaged_volume.h"
#include "tests/mount/replicated_site.h"

// copy_file_range(2) within a set, where each replica copies by itself.
namespace voldfs::test {
namespace {

// 0 or the errno.
int copy_within(const std::filesystem::path& from, const std::filesystem::path& to, size_t size, off_t from_offset = 0,
                off_t to_offset = 0) {
  const unique_fd source(::open(from.c_str(), O_RDONLY | O_CLOEXEC));
  const unique_fd target(::open(to.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  while (size != 0) {
    const ssize_t copied = ::copy_file_range(source.get(), &from_offset, target.get(), &to_offset, size, 0);
    if (copied <= 0) return copied == 0 ? 0 : errno;
    size -= static_cast<size_t>(copied);
  }
  return 0;
}

class ReplicaCopyFault : public testing::Test {
 protected:
  static constexpr size_t kBytes = size_t{20} << 20;

  void SetUp() override {
    while (source_.size() < kBytes) source_.append(random_() % 5'000, static_cast<char>(random_()));
    ASSERT_TRUE(std::ofstream(root_ / "source") << source_ << std::flush);
  }
  void expect_everywhere(const std::string& content) {
    ASSERT_TRUE(site_.set().await_settled());
    for (size_t i = 0; i < site_.set().size(); ++i)
      EXPECT_TRUE(read_text(site_.set().path(i) / "copy") == content) << i;
  }
  uint64_t sent_by_all() {
    uint64_t sum = 0;
    for (size_t host = 0; host < site_.hosts().size(); ++host) sum += site_.hosts().sent_bytes(host);
    return sum;
  }

  std::mt19937_64 random_{begin_with_seed()};
  ReplicatedSite site_{Replicas::kThree};
  const std::filesystem::path root_ = site_.volume().mount();
  std::string source_;
};

TEST_F(ReplicaCopyFault, LargeFile_NoDataCrossesTheWire) {
  const uint64_t before = sent_by_all();
  ASSERT_EQ(copy_within(root_ / "source", root_ / "copy", 2 * kBytes), 0);
  EXPECT_LT(sent_by_all() - before, kBytes / 10);
  expect_everywhere(source_);
}

TEST_F(ReplicaCopyFault, Source_WrittenMeanwhile_AllCopiesAreEqual_AndNobodyIsBlamed) {
  BulkWriter writer(root_ / "busy");
  for (int round = 0; round < 5; ++round) {
    ASSERT_EQ(copy_within(root_ / "busy", root_ / "copy", kBytes), 0);
    expect_everywhere(read_text(root_ / "copy"));
  }
}

using ReplicaCopyFaultSlow = ReplicaCopyFault;

TEST_F(ReplicaCopyFaultSlow, RandomRanges_WhileServersFail_MatchTheModel) {
  std::string model;
  std::atomic<unsigned> copies = 0;
  std::jthread copier([&, random = std::mt19937_64(random_())](const std::stop_token& stop) mutable {
    for (; !stop.stop_requested(); ++copies) {
      const size_t from = random() % kBytes, to = random() % kBytes;
      const std::string piece = source_.substr(from, 1 + random() % (kBytes >> random() % 10));
      ASSERT_EQ(copy_within(root_ / "source", root_ / "copy", piece.size(), off_t(from), off_t(to)), 0);
      model.resize(std::max(model.size(), to + piece.size()));
      model.replace(to, piece.size(), piece);
      ASSERT_TRUE(copies % 8 != 0 || read_text(root_ / "copy") == model);
    }
  });
  const auto await_copies = [&] { return eventually([&, goal = copies + 10] { return copies >= goal; }); };
  for (const Outage outage : {Outage::kKill, Outage::kStop, Outage::kPowerCut, Outage::kDiskLost}) {
    EXPECT_TRUE(await_copies());
    site_.inflict(outage, random_() % 2 == 0 ? site_.set().primary() : site_.set().secondary());
    EXPECT_TRUE(await_copies());
    site_.restore();
  }
  copier = {};
  expect_everywhere(model);
}

class BusyCopyHarmFaultSlow : public DamagedVolume, public testing::WithParamInterface<size_t> {};

// The first comparison proves nothing of a file that changes, so the update itself meets the damage.
TEST_P(BusyCopyHarmFaultSlow, Source_IsNeitherSpreadNorHidden) {
  start(Replicas::kThree);
  fill();
  volume().stop_brick(0);
  ASSERT_NO_FATAL_FAILURE(on_image(set().path(GetParam()), kBlockChanged.script));
  volume().start_brick(0);
  hand_over(0);
  const std::string& content = contents_["copy"] = contents_[path_of(0)];
  through_mount([&](const std::filesystem::path& root) {
    const unique_fd source(::open((root / path_of(0)).c_str(), O_WRONLY | O_DIRECT | O_CLOEXEC));
    std::atomic<int> writes = 0;
    const auto write = [&](const std::stop_token& stop) {
      for (; !stop.stop_requested(); ++writes) ASSERT_EQ(::pwrite(source.get(), content.data(), 512, 0), 512) << errno;
    };
    const std::array writers{std::jthread(write), std::jthread(write), std::jthread(write)};
    EXPECT_TRUE(eventually([&] { return writes > 10; }));
    EXPECT_EQ(copy_within(root / path_of(0), root / "copy", content.size()), 0);
  });
  EXPECT_TRUE(eventually([&] { return told(GetParam()).find("settled /dir/0") != std::string::npos; }));
  expect_all_repaired();
  EXPECT_EQ(told(1 - GetParam()) + told(2), "");
  fmt::print("{}", told(GetParam()));  // with /copy after a refusal
}

INSTANTIATE_TEST_SUITE_P(Replica, BusyCopyHarmFaultSlow, testing::Values(0, 1),
                         [](const auto& each) { return std::string(each.param == 0 ? "Primary" : "Secondary"); });

using CopyHarmCase = std::tuple<Replicas, bool, DiskHarm>;  // with whether the primary is harmed

class ReplicaCopyHarmFaultSlow : public DamagedVolume, public testing::WithParamInterface<CopyHarmCase> {};

TEST_P(ReplicaCopyHarmFaultSlow, Source_IsNeitherSpreadNorHidden) {
  const auto [kind, is_primary, harm] = GetParam();
  start(kind, harm.file_system);
  fill();
  if (kind != Replicas::kThree) verify();  // there will be no majority
  hand_over(0);
  volume().stop_brick(0);
  const size_t victim = is_primary ? 0 : 1;
  ASSERT_NO_FATAL_FAILURE(on_image(set().path(victim), harm.script));
  volume().start_brick(0);
  hand_over(0);

  const std::string& content = contents_["copy"] = contents_[path_of(0)];
  through_mount([&](const auto& root) { EXPECT_EQ(copy_within(root / path_of(0), root / "copy", content.size()), 0); });
  EXPECT_TRUE(eventually([&] { return told(victim).find("settled /dir/0") != std::string::npos; })) << told(victim);
  expect_all_repaired();
  EXPECT_THAT(told(victim), testing::Not(testing::HasSubstr("/copy")));
  EXPECT_EQ(told(1 - victim), "");
}

INSTANTIATE_TEST_SUITE_P(Replica, ReplicaCopyHarmFaultSlow,
                         testing::Combine(testing::Values(Replicas::kThree, Replicas::kArbiter), testing::Bool(),
                                          testing::Values(kBlockChanged, kBadDataBlock)),
                         [](const auto& each) {
                           return fmt::format("{}Of{}_{}", std::get<1>(each.param) ? "Primary" : "Secondary",
                                              std::get<0>(each.param) == Replicas::kThree ? "Three" : "Arbiter",
                                              std::get<2>(each.param).name);
                         });

}  // namespace
}  // namespace voldfs::test
