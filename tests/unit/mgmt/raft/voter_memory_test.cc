#include "mgmt/raft/voter_memory.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <cerrno>
#include <filesystem>
#include <fstream>

#include "mgmt/util/files.h"
#include "tests/lib/private_directory.h"

namespace voldfs::mgmt {
namespace {

class VoterMemoryTest : public testing::Test {
 protected:
  VoterMemory::Promise promise(uint64_t last_index) const { return {cluster_, 7, 3, 7, last_index}; }
  ino_t inode() const {
    struct stat st {};
    return ::stat(path_.c_str(), &st) == 0 ? st.st_ino : 0;
  }
  // As a crash in the middle of a write leaves it.
  void tear(size_t block) const {
    std::fstream file(path_, std::ios::in | std::ios::out);
    file.seekp(static_cast<std::streamoff>(block * VoterMemory::kBlockSize + 20));
    file << "torn";
  }

  const Id cluster_ = Id::random();
  const test::PrivateDirectory private_;
  const std::filesystem::path directory_ = private_.path(), path_ = directory_ / "voter.json";
};

TEST_F(VoterMemoryTest, Load_NothingThere_SaysSo) { EXPECT_EQ(VoterMemory(path_).load().error().code, ENOENT); }

TEST_F(VoterMemoryTest, Save_AgainAndAgain_TheLastCountsAndTheFileStays) {
  VoterMemory memory(path_);
  memory.save(promise(1));
  const ino_t made = inode();
  for (uint64_t index = 2; index < 7; ++index) {
    memory.save(promise(index));
    ASSERT_EQ(VoterMemory(path_).load().value(), promise(index));
  }
  memory.save(promise(4));  // entries were taken back
  EXPECT_EQ(VoterMemory(path_).load().value(), promise(4));
  EXPECT_EQ(inode(), made);
}

TEST_F(VoterMemoryTest, Load_AWriteWasTorn_TheOneBeforeItCounts) {
  for (const uint64_t last : {5u, 6u}) {  // in the one block, and in the other
    VoterMemory memory(path_);
    for (uint64_t index = 1; index <= last; ++index) memory.save(promise(index));
    tear(last % 2);
    EXPECT_EQ(VoterMemory(path_).load().value(), promise(last - 1));
  }
  tear(0);
  tear(1);
  EXPECT_EQ(VoterMemory(path_).load().error().code, EBADMSG);
}

TEST_F(VoterMemoryTest, Keep_TheFileIsGone_IsWrittenAgain) {
  VoterMemory memory(path_);
  memory.keep();
  EXPECT_FALSE(std::filesystem::exists(path_));  // it has promised nothing yet
  memory.save(promise(1));
  std::filesystem::remove(path_);
  memory.keep();
  EXPECT_EQ(VoterMemory(path_).load().value(), promise(1));
}

TEST_F(VoterMemoryTest, Save_TheFileIsGoneOrAnothers_ItIsMadeAnew) {
  VoterMemory memory(path_);
  memory.save(promise(1));
  std::filesystem::remove(path_);
  memory.save(promise(2));
  EXPECT_EQ(VoterMemory(path_).load().value(), promise(2));
  ASSERT_TRUE(write_file(path_, "{}", 0600));
  memory.save(promise(3));
  EXPECT_EQ(VoterMemory(path_).load().value(), promise(3));
  std::filesystem::resize_file(path_, 10);
  memory.save(promise(4));
  EXPECT_EQ(VoterMemory(path_).load().value(), promise(4));
}

}  // namespace
}  // namespace voldfs::mgmt
