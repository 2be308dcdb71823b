#include <gmock/gmock.h>

#include "tools/ctl/amounts.h"
#include "tools/ctl/glusterfs_quotas.h"

namespace voldfs::ctl {
namespace {

TEST(Amounts, Size_AsPeopleTypeIt_IsTaken) {
  for (const char* text : {"10GB", "10 GiB", "10g", "10gb", "10Gi", " 10.0GB ", "10240MB", "10737418240"})
    EXPECT_EQ(parse_size(text), uint64_t{10} << 30) << text;
  EXPECT_EQ(parse_size("1.5t"), uint64_t{3} << 39);
  EXPECT_EQ(parse_size("512Bytes"), 512U);
}

TEST(Amounts, Size_AmbiguousOrWrong_IsRefusedWithItsCause) {
  const std::pair<const char*, const char*> cases[] = {{"1,5GB", "comma"},
                                                       {"10Gb", "bits"},
                                                       {"10 gbit", "bits"},
                                                       {"10", "unit seems to be missing"},
                                                       {"100000.5", "unit seems to be missing"},
                                                       {"0GB", "greater than zero"},
                                                       {"-1GB", "a number"},
                                                       {"", "a number"},
                                                       {"1.2.3G", "a number"},
                                                       {"1e3", "unit must be"},
                                                       {"80%", "unit must be"},
                                                       {"10 000", "unit must be"},
                                                       {"99999999999999999999999", "maximum is 4096PB"}};
  for (const auto& [text, cause] : cases) {
    const auto size = parse_size(text);
    EXPECT_THAT(size ? "" : size.error(), testing::HasSubstr(cause)) << text;
  }
}

TEST(Amounts, CountAndPercent_AreWholeAndInRange) {
  EXPECT_EQ(parse_percent("75%"), 75U);
  EXPECT_EQ(parse_count("1000"), 1000U);
  for (const char* text : {"0", "101", "0.8", "%", ""}) EXPECT_FALSE(parse_percent(text)) << text;
  for (const char* text : {"0", "10k", "1,000", "-1"}) EXPECT_FALSE(parse_count(text)) << text;
}

TEST(GlusterfsQuotas, Commands_KeepNestedLimits_AndQuotePaths) {
  EXPECT_EQ(restoring_commands("/b", {{"/b/home/ada", 4096},
                                      {"/b/none", 0},
                                      {"/b/home", 3U << 29, false, 70},
                                      {"/b", 500, true, UINT64_MAX},
                                      {"/b/it's $(x)\n", 1000}}),
            "The GlusterFS quotas are not carried over. These commands set them on the new volume:\n"
            "  voldctl volume quota VOLUME enable\n"
            "  voldctl volume quota VOLUME limit-objects / 500\n"
            "  voldctl volume quota VOLUME limit-usage /home 1536MB 70%\n"
            "  voldctl volume quota VOLUME limit-usage /home/ada 4KB\n"
            "  voldctl volume quota VOLUME limit-usage $'/it\\x27s $(x)\\x0a' 1000B\n"
            "These limits cannot be set:\n"
            "  limit-usage /none 0B: its limit is out of range\n");
}

}  // namespace

}  // namespace voldfs::ctl
