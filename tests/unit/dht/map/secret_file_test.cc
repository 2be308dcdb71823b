#include "dht/map/secret_file.h"

#include <gtest/gtest.h>

#include "dht/map/secret.h"
#include "dht/map/volume_map.h"
#include "tests/lib/private_directory.h"

namespace voldfs::dht {
namespace {

TEST(SecretFile, SecretInUse_IsKeptForEachBrickUntilItConfirmsTheNext) {
  const test::PrivateDirectory directory;
  const std::string path = directory.path() + "/secret";
  const Secret first(32, 1);
  const Id prompt = Id::random(), late = Id::random();
  SecretFile file(path, first);
  file.refresh();  // it is missing
  EXPECT_EQ(std::vector<Secret>{first}, file.candidates(prompt));

  ASSERT_TRUE(make_secret(path));
  const Secret next = read_secret(path).value();
  file.refresh();
  file.confirm(prompt, first);
  file.confirm(late, first);
  EXPECT_EQ((std::vector{next, first}), file.candidates(prompt));

  file.confirm(prompt, next);
  file.confirm(prompt, first);  // by a connection that was under way
  EXPECT_EQ(std::vector<Secret>{next}, file.candidates(prompt));
  EXPECT_EQ(std::vector<Secret>{next}, file.candidates(Id::random()));
  EXPECT_EQ((std::vector{next, first}), file.candidates(late));
}

}  // namespace
}  // namespace voldfs::dht
