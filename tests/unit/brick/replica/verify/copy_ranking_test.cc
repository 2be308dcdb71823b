#include "brick/replica/verify/copy_ranking.h"

#include <gtest/gtest.h>

#include <set>

#include "brick/replica/tree/digest_table.h"

namespace voldfs::replica {
namespace {

class CopyRanking : public testing::Test {
 protected:
  using enum Mark;
  using Marks = std::vector<Mark>;
  static constexpr Reading kOne{10}, kOther{11}, kBad{Reading::kUnreadable}, kLost{Reading::kAbsent, 1};

  // Each element of `ranges` has the readings of one probe.
  Marks marks(const std::vector<std::vector<Reading>>& ranges, std::vector<Evidence> evidence = {},
              const Id& source = {}, Item::Kind kind = Item::Kind::kData) const {
    const size_t copies = ranges.front().size();
    evidence.resize(copies);
    Difference difference{{1, 1}, {}, std::move(evidence)};
    for (const auto& readings : ranges) difference.mismatches.push_back({{kind, {1, 1}}, readings});
    return rank_copies(difference, std::span(voters).first(copies), source);
  }
  Evidence copy_of(size_t replica) const { return {.origin = DigestTable::origin_of(voters[replica])}; }

  const std::vector<Id> voters{Id::random(), Id::random(), Id::random(), Id::random()};
};

TEST_F(CopyRanking, ReadableCopy_BeatsAnyNumberOfOthers) {
  EXPECT_EQ(marks({{kBad, kBad, kOne}}), (Marks{kDamaged, kDamaged, kNone}));
  EXPECT_EQ(marks({{kLost, kLost, kOne}}), (Marks{kWithheld, kWithheld, kNone}));
  EXPECT_EQ(marks({{kBad, kBad}}, {}, voters[0]), (Marks{kDamaged, kDamaged}));
}

TEST_F(CopyRanking, HealedCopy_VotesOnlyAgainstItsOrigin) {
  EXPECT_EQ(marks({{kOne, kOne, kOther}}), (Marks{kNone, kNone, kWithheld}));
  EXPECT_EQ(marks({{kOne, kOne, kOther}}, {{}, copy_of(0)}), Marks(3, kTied));
  EXPECT_EQ(marks({{kOne, kOne, kOther}}, {copy_of(3), copy_of(3)}), Marks(3, kTied));
  EXPECT_EQ(marks({{kOne, kOne, kOther}}, {copy_of(2), copy_of(2)}), (Marks{kNone, kNone, kWithheld}));
}

TEST_F(CopyRanking, Tie_IsBrokenByDigests_ThenByEntries_ThenByTheAdministrator) {
  EXPECT_EQ(marks({{kOne, kOther}}), Marks(2, kTied));
  EXPECT_EQ(marks({{kOne, kOther}}, {}, voters[0]), (Marks{kNone, kWithheld}));
  EXPECT_EQ(marks({{kOne, kOther}}, {{}, {DigestCheck::kMatch}}, voters[0]), (Marks{kWithheld, kNone}));
  EXPECT_EQ(marks({{kOne, kOne, kOther}}, {{DigestCheck::kMismatch}}), (Marks{kWithheld, kWithheld, kNone}));
  EXPECT_EQ(marks({{{10, 2}, {11, 4}}}, {}, {}, Item::Kind::kEntry), (Marks{kDamaged, kNone}));
  EXPECT_EQ(marks({{{10, 2}, {11, 4}}}, {{.path = "/lost+found"}}, {}, Item::Kind::kEntry), (Marks{kNone, kDamaged}));
}

TEST_F(CopyRanking, EveryCopyIsWrongSomewhere_NoneIsWithheld) {
  EXPECT_EQ(marks({{kOther, kOne, kOne}, {kOne, kOther, kOne}, {kOne, kOne, kOther}}), Marks(3, kTied));
}

TEST_F(CopyRanking, SameChangeOnTwoBricks_LosesToTheUnmodifiedCopy) {
  constexpr Reading kOutOfBand{.digest = 11, .unverified = UnverifiedLevel::kAll};
  EXPECT_EQ(marks({{kOutOfBand, kOutOfBand, kOne}}), (Marks{kWithheld, kWithheld, kNone}));
}

// The table of docs/design/damage.md, for the copies that have `digest`. A greater result is better.
std::vector<int> rank(const Difference& difference, uint64_t digest, bool is_first_chosen) {
  const std::vector<Reading>& readings = difference.mismatches.front().readings;
  const auto count = [&](const auto& is_such) {
    int found = 0;
    for (size_t i = 0; i < readings.size(); ++i)
      found += readings[i].digest == digest && is_such(readings[i], difference.evidence[i]) ? 1 : 0;
    return found;
  };
  const int copies = count([](auto&, auto&) { return true; });
  const int marked = count([](auto&, auto& known) { return known.mark != Mark::kNone; });
  const int refuted = count([](auto&, auto& known) { return known.digest_check == DigestCheck::kMismatch; });
  const int confirmed = count([](auto&, auto& known) { return known.digest_check == DigestCheck::kMatch; });
  const int out_of_band = count([](auto& reading, auto&) { return reading.unverified != UnverifiedLevel::kNone; });
  const int echoes = readings[0].digest == digest ? count([](auto&, auto& known) { return known.origin != 0; }) : 0;
  return {marked < copies && (confirmed > 0 || refuted == 0), out_of_band<copies, copies - echoes, confirmed> 0,
          out_of_band == 0, count([](auto& reading, auto&) { return reading.weight > 0; }) > 0,
          is_first_chosen && readings[0].digest == digest};
}

TEST_F(CopyRanking, EveryStateOfThreeCopies_HasTheDocumentedWinner_AndNeedsEveryCriterion) {
  std::set<Criterion> needless;
  for (int each = 0; each < static_cast<int>(Criterion::kCount); ++each) needless.insert(static_cast<Criterion>(each));
  constexpr int kStatesOfCopy = 3 * 2 * 3 * 2;
  for (int state = 0; state < kStatesOfCopy * kStatesOfCopy * kStatesOfCopy * 8; ++state) {
    int rest = state;
    const auto draw = [&](int choices) { return std::exchange(rest, rest / choices) % choices; };
    const bool is_directory = draw(2) == 1, is_first_chosen = draw(2) == 1;
    Difference difference{{1, 1}, {{{is_directory ? Item::Kind::kEntry : Item::Kind::kData, {1, 1}}, {}}}};
    std::vector<Reading>& readings = difference.mismatches.front().readings;
    for (int copy = 0; copy < 3; ++copy) {
      Reading& reading = readings.emplace_back(std::array{kOne, kOther, kBad}.at(draw(3)));
      reading.weight = is_directory && reading.digest == kOther.digest ? 2 : 0;
      reading.unverified = draw(2) == 1 ? UnverifiedLevel::kAll : UnverifiedLevel::kNone;
      difference.evidence.push_back(
          {.digest_check = static_cast<DigestCheck>(draw(3)), .mark = draw(2) ? kDamaged : kNone});
    }
    if (draw(2) == 1) difference.evidence[1].origin = copy_of(0).origin;
    if (std::ranges::count(readings, kOne.digest, &Reading::digest) == 0) continue;
    if (std::ranges::count(readings, kOther.digest, &Reading::digest) == 0) continue;

    const auto one = rank(difference, kOne.digest, is_first_chosen);
    const auto other = rank(difference, kOther.digest, is_first_chosen);
    const auto is_right = [&](Criterion ignored) {
      const Marks got =
          rank_copies(difference, std::span(voters).first(3), is_first_chosen ? voters[0] : Id{}, ignored);
      for (size_t i = 0; i < got.size(); ++i) {
        const bool is_best = readings[i].digest == (one > other ? kOne : kOther).digest;
        const Mark of_readable = one == other ? kTied : is_best ? kNone : is_directory ? kDamaged : kWithheld;
        if (got[i] != (readings[i].is_readable() ? of_readable : kDamaged)) return false;
      }
      return true;
    };
    ASSERT_TRUE(is_right(Criterion::kCount)) << "state " << state;
    std::erase_if(needless, [&](Criterion ignored) { return !is_right(ignored); });
  }
  EXPECT_EQ(needless, std::set<Criterion>());
}

}  // namespace

}  // namespace voldfs::replica
