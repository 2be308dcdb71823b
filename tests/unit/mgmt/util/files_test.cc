#include "mgmt/util/files.h"

#include <gtest/gtest.h>

#include <filesystem>

#include "tests/lib/private_directory.h"

namespace voldfs::mgmt {
namespace {

namespace fs = std::filesystem;

class FileBatchTest : public testing::Test {
 protected:
  const test::PrivateDirectory directory_;
  const std::string top_ = directory_.path();
};

TEST_F(FileBatchTest, CommitFails_NothingOfItComesAfterWhatIsNewer) {
  const std::string file = top_ + "/file", other = top_ + "/other";
  fs::create_directories(file + "/in the way");
  FileBatch batch;
  ASSERT_TRUE(batch.add(other, "old", 0600));
  ASSERT_TRUE(batch.add(file, "old", 0600));
  EXPECT_FALSE(batch.commit());
  EXPECT_EQ(std::distance(fs::directory_iterator(top_), fs::directory_iterator()), 1) << "temporary files are left";
  fs::remove_all(file);
  for (const std::string& path : {file, other}) ASSERT_TRUE(batch.add(path, "new", 0600));
  EXPECT_TRUE(batch.commit());
  for (const std::string& path : {file, other}) EXPECT_EQ(read_file(path).value_or(""), "new");
}

TEST(DocumentTest, OfACompactText_IsReadBackUnlessItWasChanged) {
  const nlohmann::json document = {{"a", "text"}, {"b", {1, 2}}};
  const std::string text = document_text_of(document.dump());
  EXPECT_EQ(parse_document(text).value_or(nullptr), document);
  EXPECT_EQ(parse_document(nlohmann::json::parse(text).dump(2)).value_or(nullptr), document) << "written by a person";
  for (size_t i = 0; i < text.size(); ++i) {
    std::string damaged = text;
    damaged[i] ^= 1;
    EXPECT_FALSE(parse_document(damaged)) << damaged;
  }
}

// The state of thousands of volumes has megabytes.
TEST(DocumentTest, OfATextWithRoom_IsNotCopied) {
  std::string compact = "{\"a\":1}";
  compact.reserve(1000);
  const char* const before = compact.data();
  EXPECT_EQ(document_text_of(std::move(compact)).data(), before);
}

}  // namespace
}  // namespace voldfs::mgmt
