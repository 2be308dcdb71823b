#include "dht/rebalance/journal.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <span>
#include <vector>

#include "brick/base/id.h"
#include "brick/wire/steps.h"

namespace voldfs::dht {
namespace {

MoverJournal sample_journal() {
  MoverJournal journal{Id::random(), {}};
  journal.add(0, 2, wire::Step::kConfirm);
  journal.add(2, 1, wire::Step::kDrop, wire::bytes_of(wire::LinkStep{}), "name");
  return journal;
}

TEST(MoverJournal, KeepsItsPhasesAlsoEmptyOnes) {
  const MoverJournal journal = sample_journal();
  const MoverJournal read = MoverJournal::decode(journal.encode()).value_or(MoverJournal{});
  EXPECT_EQ(journal.attempt, read.attempt);
  EXPECT_EQ(journal.phases, read.phases);
}

TEST(MoverJournal, CutOrDamaged_CommitsNothing) {
  const std::vector<std::byte> bytes = sample_journal().encode();
  for (size_t i = 0; i < bytes.size(); ++i) {
    EXPECT_FALSE(MoverJournal::decode(std::span(bytes).first(i))) << i;
    std::vector<std::byte> damaged = bytes;
    damaged[i] ^= std::byte{1};
    EXPECT_FALSE(MoverJournal::decode(damaged)) << i;
  }
}

}  // namespace
}  // namespace voldfs::dht
