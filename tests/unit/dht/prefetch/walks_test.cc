#include "dht/prefetch/walks.h"

#include <gtest/gtest.h>

namespace voldfs::dht {
namespace {

Id visit(Walks& walks, uint32_t files) {
  const Id dir = Id::random();
  for (uint32_t i = 0; i < files; ++i) walks.note_file(dir);
  return dir;
}

// How many of 100 further directories are fetched after one file.
uint32_t guesses(Walks& walks) {
  uint32_t claimed = 0;
  for (int i = 0; i < 100; ++i) claimed += walks.claim(visit(walks, 1), 1);
  return claimed;
}

TEST(Walks, FewFiles_AreNoWalk) {
  Walks walks;
  EXPECT_FALSE(walks.claim(visit(walks, Walks::kFilesMin - 1), 1));
  EXPECT_EQ(guesses(walks), 0u);
}

TEST(Walks, Directory_IsClaimedOnceForEachBrick) {
  Walks walks;
  const Id dir = visit(walks, Walks::kFilesMin);
  for (const uint16_t ordinal : {1, 2, 1023}) {
    EXPECT_TRUE(walks.claim(dir, ordinal));
    EXPECT_FALSE(walks.claim(dir, ordinal));
  }
  EXPECT_EQ(guesses(walks), Walks::kGuesses);
}

TEST(Walks, DirectoryThatIsOnlyPassed_IsNotClaimed) {
  Walks walks;
  visit(walks, Walks::kFilesMin);
  EXPECT_FALSE(walks.claim(visit(walks, 0), 1));
}

TEST(Walks, LargerDirectory_IsNotClaimedOnAGuess) {
  Walks walks;
  const Id dir = visit(walks, 29);
  EXPECT_FALSE(walks.claim(dir, 1, 30));
  walks.note_file(dir);
  EXPECT_TRUE(walks.claim(dir, 1, 30));
}

TEST(Walks, AfterAPause_ADirectoryIsClaimedAgain) {
  Walks walks;
  const Id dir = visit(walks, Walks::kFilesMin);
  EXPECT_TRUE(walks.claim(dir, 1));
  walks.note_file(dir, boottime_ms() + Walks::kPauseMs + 1);
  EXPECT_TRUE(walks.claim(dir, 1));
}

TEST(Walks, AfterALongWalk_GuessesEndSoon) {
  Walks walks;
  for (int i = 0; i < 1000; ++i) visit(walks, Walks::kFilesMin);
  EXPECT_EQ(guesses(walks), Walks::kGuessesMax);
}

}  // namespace
}  // namespace voldfs::dht
