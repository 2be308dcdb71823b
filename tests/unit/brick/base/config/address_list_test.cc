#include "brick/base/config/address_list.h"

#include <gtest/gtest.h>

namespace voldfs {
namespace {

TEST(AddressList, Contains_EachKindOfEntry_TellsInsideFromOutside) {
  const struct {
    const char *list, *inside, *outside;
  } cases[] = {
      {"192.0.2.7", "192.0.2.7", "192.0.2.70"},         {"192.0.2.7", "::ffff:192.0.2.7", "::192.0.2.7"},
      {"192.0.2.130/25", "192.0.2.128", "192.0.2.127"}, {"0.0.0.0/0", "203.0.113.1", "2001:db8::1"},
      {"::/0", "2001:db8::1", "203.0.113.1"},           {"2001:DB8:0::/33", "2001:db8:7fff::1", "2001:db8:8000::1"},
      {"fe80::1", "fe80::1%eth0", "fe80::2%eth0"},      {"*", "2001:db8::1", "unknown"},
      {"192.0.*", "::ffff:192.0.2.1", "192.1.0.1"},     {"10.0.[1-3].1?", "10.0.2.15", "10.0.2.1"},
      {"2001:db8:*", "2001:0db8::1", "2001:db80::1"},   {"192.0.2.1, 192.0.2.3", "192.0.2.3", "192.0.2.2"},
  };
  for (const auto& each : cases) {
    const auto list = AddressList::parse(each.list);
    ASSERT_TRUE(list) << list.error();
    EXPECT_TRUE(list->contains(each.inside)) << each.list;
    EXPECT_FALSE(list->contains(each.outside)) << each.list;
  }
}

TEST(AddressList, Parse_BadEntry_IsNamed) {
  for (const std::string entry :
       {"",       "client1",   "*.de",      "192.0.2",          "192.0.2.256", "300.*",       "010.*",     "10..*",
        "10.?",   "1.2.3.4.*", "10.0.0.[1", "10.0.0.[]",        "10.0.0.1-9",  "10.0.0.0/33", "10.0.0.0/", "10.*/8",
        "::/129", "[::1]",     "!10.0.0.1", "10.0.0.1 10.0.0.2"}) {
    const auto list = AddressList::parse("192.0.2.1," + entry);
    ASSERT_FALSE(list) << entry;
    EXPECT_TRUE(list.error().starts_with('"' + entry + "\" is not")) << list.error();
  }
}

TEST(AddressList, Text_BlanksAndCapitals_LosesOnlyTheBlanks) {
  EXPECT_EQ("10.*,2001:DB8::/32", AddressList::parse(" 10.* ,\t2001:DB8::/32\n")->text());
  EXPECT_TRUE(AddressList::parse(" ")->empty());
}

TEST(AddressList, Parse_BeyondTheLimit_IsRefused) {
  std::string text = "::1";
  for (size_t i = 1; i < AddressList::kEntriesMax; ++i) text += ",::1";
  EXPECT_TRUE(AddressList::parse(text));
  EXPECT_FALSE(AddressList::parse(text + ",::1"));
}

}  // namespace
}  // namespace voldfs
