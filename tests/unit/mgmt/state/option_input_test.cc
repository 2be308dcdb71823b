#include "mgmt/state/option_input.h"

#include <gmock/gmock.h>

#include <set>
#include <sstream>

#include "brick/base/config/lock_timeout.h"
#include "brick/base/disk/file_system_trials.h"
#include "mgmt/state/foreign_options.h"
#include "mgmt/state/option_aliases.h"
#include "mgmt/util/files.h"

namespace voldfs::mgmt {
namespace {

class OptionInputTest : public testing::Test {
 protected:
  // Returns the refusal, or the notes.
  std::string set(const OptionValues& typed) {
    const auto settings = resolve_options(typed);
    if (!settings) return settings.error();
    for (const auto& [key, value] : settings->values) store_option(stored_, key, value);
    return settings->notes.empty() ? "" : settings->notes.front();
  }
  std::string set(const std::string& key, const std::string& value) { return set(OptionValues{{key, value}}); }

  OptionValues stored_;
};

TEST_F(OptionInputTest, OwnOptions_AnySpelling_AreStoredPlain) {
  EXPECT_EQ(set({{"write-behind", "Disable"},
                 {"Features.Read-Only", "YES"},
                 {"encryption", "False"},
                 {"storage.owner-uid", "4294967294"},
                 {"user.Note", "Text"}}),
            "");
  EXPECT_EQ(stored_, (OptionValues{{"performance.write-behind", "off"},
                                   {"features.read-only", "on"},
                                   {"transport.encryption", "off"},
                                   {"storage.owner-uid", "4294967294"},
                                   {"user.Note", "Text"}}));
  EXPECT_THAT(access_rules(stored_), testing::ElementsAre("features.read-only"));
}

TEST_F(OptionInputTest, Alias_StaysAsTyped_WhileItIsTrue) {
  EXPECT_EQ(set("diagnostics.brick-log-level", "WARNING"), "");
  EXPECT_EQ(stored_, (OptionValues{{"brick.log-level", "warn"}, {"diagnostics.brick-log-level", "WARNING"}}));
  set("brick.log-level", "debug");
  EXPECT_EQ(stored_.size(), 1U);
  EXPECT_EQ(value_in_effect(stored_, "diagnostics.brick-log-level"), "DEBUG");
  erase_option(stored_, "diagnostics.brick-log-level");
  EXPECT_THAT(stored_, testing::IsEmpty());
}

TEST_F(OptionInputTest, Ssl_TurnedOn_NeverWeakensEncryption) {
  const auto after = [&](const char* key, const char* value) {
    EXPECT_EQ(set(key, value), "");
    return option_value(stored_, kEncryptionOption.key);
  };
  EXPECT_EQ(after("server.ssl", "on"), "required");
  EXPECT_EQ(after("client.ssl", "on"), "required");
  EXPECT_EQ(stored_.size(), 3U);
  erase_option(stored_, "client.ssl");
  EXPECT_EQ(option_value(stored_, kEncryptionOption.key), "required");
  EXPECT_EQ(after("server.ssl", "off"), "on");
  EXPECT_EQ(after("client.ssl", "off"), "off");
  EXPECT_EQ(after("server.ssl", "off"), "off");
  EXPECT_EQ(after("client.ssl", "on"), "on");
}

TEST_F(OptionInputTest, Tuning_AndWhatIsTrueHere_IsKeptWithANote) {
  const OptionValues kept = {{"performance.cache-size", "256MB"},
                             {"performance.write-behind-window-size", "4MB"},
                             {"client.event-threads", "4"},
                             {"group", "virt"},
                             {"nfs.disable", "True"},
                             {"server.root-squash", "disable"}};
  for (const auto& [key, value] : kept) EXPECT_THAT(set(key, value), testing::HasSubstr("has no effect"));
  EXPECT_EQ(stored_, kept);
}

TEST_F(OptionInputTest, BadInput_IsRefusedWithAWayOut) {
  const std::vector<std::array<std::string, 3>> cases = {
      {"server.root-squash", "on", "NFS"},
      {"features.quota", "on", "voldctl volume quota"},
      {"nfs.disable", "off", "NFS server"},
      {"auth.ssl-allow", "off", "auth.allow"},
      {"performance.write-behnd", "off", "Did you mean performance.write-behind"},
      {"diagnostics.brick-loglevel", "INFO", "no option"},
      {"performance.x\ny", "1", "no option"},
      {"performance.cache-size", "1\nStatus: Started", "one line"},
      {"performance.cache-size", std::string(5000, '1'), "at most"},
      {"log-level", "info", "brick.log-level or client.log-level"},
      {"group", "mine", "metadata-cache"},
      {"cluster.min-free-disk", "10GB", "sizes are not supported"},
      {"storage.owner-uid", "4294967295", "4294967294"},
      {"auth.allow", "", "addresses"},
      {"auth.reject", "10.0.0.0/33", "auth.reject"}};
  for (const auto& [key, value, words] : cases) EXPECT_THAT(set(key, value), testing::HasSubstr(words));
  for (const OptionValues& both : {OptionValues{{"client.ssl", "off"}, {"server.ssl", "on"}},
                                   OptionValues{{"brick.min-free", "2"}, {"cluster.min-free-disk", "3%"}}})
    EXPECT_THAT(set(both), testing::HasSubstr("conflicts with"));
  EXPECT_THAT(stored_, testing::IsEmpty());
}

TEST(LockTimeout, NamesOfGlusterfs_TheShortestCounts_UnlessTheOptionIsSet) {
  const std::pair<OptionValues, std::optional<uint32_t>> cases[] = {
      {{}, std::nullopt},
      {{{"network.ping-timeout", "86400"}, {"server.keepalive-time", "10"}}, std::nullopt},
      {{{"server.tcp-user-timeout", "as stored by an older release"}, {"server.keepalive-count", "0"}}, std::nullopt},
      {{{"network.ping-timeout", "1"}}, 5},
      {{{"server.tcp-user-timeout", "1h"}}, 600},
      {{{"server.tcp-user-timeout", "42"}}, 42},
      {{{"server.tcp-user-timeout", "42"}, {"network.ping-timeout", "30"}}, 30},
      {{{"server.keepalive-time", "3"}, {"server.keepalive-count", "2"}}, 7},
      {{{"server.lock-timeout", "30"}, {"network.ping-timeout", "5"}}, 30}};
  for (const auto& [options, seconds] : cases)
    EXPECT_EQ(lock_timeout_s(options), seconds) << testing::PrintToString(options);
}

TEST_F(OptionInputTest, Manual_ListsEveryKey) {
  const std::string page = read_file(VOLDFS_SOURCE_DIR "/docs/options.md").value();
  std::stringstream keys;
  for (const OptionInfo& option : kVolumeOptions) keys << option.key << ' ';
  for (const OptionAlias& alias : option_aliases()) keys << alias.key << ' ';
  for (const CheckedOption& checked : checked_options()) keys << checked.key << ' ';
  for (const ForeignOptions& foreign : foreign_options()) keys << foreign.patterns << ' ';
  for (std::string key; keys >> key;) EXPECT_NE(page.find('`' + key + '`'), std::string::npos) << key;
}

TEST_F(OptionInputTest, Manual_HasTheKindsDefaultsAndRangesOfTheTable) {
  std::istringstream page(read_file(VOLDFS_SOURCE_DIR "/docs/options.md").value());
  const auto split = [](const std::string& text, char separator) {
    std::vector<std::string> parts;
    std::istringstream in(text);
    for (std::string part; std::getline(in, part, separator);) parts.push_back(part);
    return parts;
  };
  std::set<std::string> listed;
  for (std::string row; std::getline(page, row);) {
    std::erase_if(row, [](char c) { return c == '`' || c == ' '; });
    const auto cells = split(row, '|');  // nothing, keys, kind, default, meaning
    if (cells.size() != 5 || (cells[2] != "works" && cells[2] != "alias") || cells[1] == "user.*") continue;
    for (const std::string& key : split(cells[1], ',')) {
      SCOPED_TRACE(key);
      listed.insert(key);
      const OptionInfo* option = find_option(key);
      EXPECT_EQ(cells[2], option ? "works" : "alias");
      EXPECT_EQ(cells[3], value_in_effect({}, key));
      if (!option) continue;
      auto values = split(std::string(option->range.choices), '|');
      if (option->range.low == 0 && option->range.high > 0)
        values.push_back("0to" + std::to_string(option->range.high));
      for (const std::string& value : values) EXPECT_THAT(cells[3] + cells[4], testing::HasSubstr(value));
    }
  }
  EXPECT_EQ(listed.size(), std::size(kVolumeOptions) + option_aliases().size());
}

TEST_F(OptionInputTest, Readers_GetWhatWasSet) {
  EXPECT_EQ(kMinFreeOption.in(stored_), kDefaultMinFreePercent);
  EXPECT_TRUE(kWriteBehindOption.in(stored_));
  EXPECT_EQ(kThrottleOption.in(stored_), ThrottleChoice::kNormal);
  set("write-behind", "No");
  set("rebal-throttle", "aggressive");
  set("server.ssl", "on");
  set("on-brick-down", "error");
  set("cluster.min-free-disk", "50%");
  set("diagnostics.brick-log-level", "WARNING");
  EXPECT_FALSE(kWriteBehindOption.in(stored_));
  EXPECT_EQ(kThrottleOption.in(stored_), ThrottleChoice::kAggressive);
  EXPECT_EQ(kEncryptionOption.in(stored_), EncryptionChoice::kRequired);
  EXPECT_EQ(kOnBrickDownOption.in(stored_), BrickDownChoice::kError);
  EXPECT_EQ(kMinFreeOption.in(stored_), 50U);
  EXPECT_EQ(kBrickLogLevelOption.in(stored_), spdlog::level::warn);
}

TEST_F(OptionInputTest, Readers_ValuesOfOlderOrHandWrittenMaps_KeepTheirMeaning) {
  for (const char* ignored : {"5.0", "51", "-0", ""}) EXPECT_FALSE(kMinFreeOption.parse(ignored)) << ignored;
  EXPECT_EQ(kMinFreeOption.parse("05"), 5U);
  EXPECT_EQ(kBrickDownTimeoutOption.parse("100000"), 100'000U);
  EXPECT_EQ(kDirCopiesOption.in({{"volume.dir-copies", "0"}}), 2U);
  EXPECT_FALSE(kOwnerUidOption.parse("-1"));
  EXPECT_FALSE(kMinInSyncOption.parse("auto"));
  EXPECT_FALSE(kEncryptionOption.parse("on|off"));
  EXPECT_FALSE(kRejectOption.in({{"auth.reject", "somebody"}}));
}

}  // namespace
}  // namespace voldfs::mgmt
