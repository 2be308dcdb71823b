#include "brick/base/config/keyring.h"

#include <gtest/gtest.h>

namespace voldfs {
namespace {

TEST(Keyring, Text_OneSecretOrTwo_IsFrozenAndReadsBack) {
  const Keyring one{Secret(32, 0xaa)}, two{Secret(32, 0xaa), Secret(32, 0xbb), 1'800'000'000};
  EXPECT_EQ(std::string(64, 'a') + "\n", one.text());
  EXPECT_EQ(one.text() + std::string(64, 'b') + " 1800000000\n", two.text());
  EXPECT_EQ(one, Keyring::parse(one.text()).value());
  EXPECT_EQ(two, Keyring::parse(two.text()).value());
  EXPECT_EQ(two, two.at(1'799'999'999));
  EXPECT_EQ(one, two.at(1'800'000'000));
  EXPECT_EQ("916dcbdfec6416e2", secret_id(one.current));
}

TEST(Keyring, Parse_Damaged_IsRefusedWithoutShowingASecret) {
  const std::string one = std::string(64, 'a') + '\n', two = one + one;
  for (const std::string& text : {std::string(), one.substr(1), one + "aaaa 1", two, two + "1h", two + "1 2"}) {
    const auto keyring = Keyring::parse(text);
    ASSERT_FALSE(keyring) << text;
    EXPECT_EQ(std::string::npos, keyring.error().find("aaaa"));
  }
}

}  // namespace
}  // namespace voldfs
