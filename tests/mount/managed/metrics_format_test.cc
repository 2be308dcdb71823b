#include <gmock/gmock.h>

#include <algorithm>
#include <cctype>
#include <map>
#include <optional>
#include <set>
#include <sstream>

#include "brick/base/text/user_text.h"
#include "mgmt/net/http.h"
#include "tests/lib/managed_volume.h"

// /metrics keeps to Prometheus' text format 0.0.4, whatever is mounted where and how often.
namespace voldfs::test {
namespace {

// A strict reader of the format. Prometheus drops a whole scrape for what it reports.
class ExpositionReader {
 public:
  // Returns the first fault and its line. Empty: there is none.
  std::string read(const std::string& text) {
    if (!is_utf8(text) || !text.ends_with('\n')) return "not lines of UTF-8";
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);) {
      rest_ = line;
      if (const char* const fault = take("# ") ? read_comment() : read_sample()) return fault + (": " + line);
    }
    return "";
  }

  std::set<std::string> values_of(const std::string& label) const {
    std::set<std::string> values;
    for (const auto& [name, labels] : series_)
      if (labels.contains(label)) values.insert(labels.at(label));
    return values;
  }

 private:
  using Labels = std::map<std::string, std::string>;

  bool take(std::string_view start) {
    if (!rest_.starts_with(start)) return false;
    rest_.erase(0, start.size());
    return true;
  }

  std::string take_name() {
    const auto end = std::ranges::find_if(rest_, [](unsigned char c) { return std::isalnum(c) == 0 && c != '_'; });
    std::string name(rest_.begin(), end);
    take(name);
    return name;
  }

  std::optional<std::string> take_label_value() {
    if (!take("=\"")) return std::nullopt;
    std::string value;
    while (!take("\"")) {
      if (take("\\n")) {
        value += '\n';
        continue;
      }
      const bool is_escaped = take("\\");
      if (rest_.empty() || (is_escaped && rest_[0] != '"' && rest_[0] != '\\')) return std::nullopt;
      value += rest_[0];
      rest_.erase(0, 1);
    }
    return value;
  }

  const char* read_comment() {
    const std::string kind = take_name();
    if ((kind != "HELP" && kind != "TYPE") || !take(" ")) return "an unknown comment";
    family_ = take_name();
    return comments_.emplace(kind, family_).second ? nullptr : "a family is described twice";
  }

  const char* read_sample() {
    const std::string name = take_name();
    if (name != family_ && name != family_ + "_bucket" && name != family_ + "_sum" && name != family_ + "_count")
      return "a sample is outside its family";
    Labels labels;
    for (bool more = take("{"); more; more = !take("}")) {
      if (!labels.empty() && !take(",")) return "labels are not separated";
      const std::string label = take_name();
      const auto value = take_label_value();
      if (label.empty() || !value || !labels.emplace(label, *value).second) return "a label is wrong";
    }
    if (!take(" ") || rest_.empty() || rest_.find_first_not_of("0123456789.") != std::string::npos) return "no value";
    return series_.emplace(name, labels).second ? nullptr : "a series is there twice";
  }

  std::string rest_, family_;
  std::set<std::pair<std::string, std::string>> comments_;
  std::set<std::pair<std::string, Labels>> series_;
};

class MetricsFormat : public ManagedVolume {};

TEST(MetricsFormatReader, BrokenText_IsReported) {
  EXPECT_EQ(ExpositionReader().read("# TYPE a gauge\na{b=\"\\n\\\\\\\"\",c=\"\"} 1\na 2\n"), "");
  for (const char* sample : {"a{b=\"\xe9\"} 1", "a{b=\"\\x\"} 1", "a{b=\"\"\"} 1", "a{b=\"\n\"} 1", "a 1\na 2", "b 1",
                             "a{b=\"\",b=\"\"} 1", "# TYPE a gauge", "a"})
    EXPECT_NE(ExpositionReader().read(std::string("# TYPE a gauge\n") + sample + "\n"), "") << sample;
}

TEST_F(MetricsFormat, OddAndRepeatedMountPoints_KeepItValid) {
  make_volume("vol");
  // The last two names have the same label.
  const std::map<std::string, std::string> labels = {
      {"a\nb", "a\nb"}, {"q\"\\n", "q\"\\n"}, {"x} 1\r", "x} 1\r"}, {"\xe9", "\\xE9"}, {"\\xE9", "\\xE9"}};
  std::set<std::string> expected;
  for (const auto& [name, label] : labels) {
    const std::string where = top_ + "/" + name;
    fs::create_directory(where);
    const Output mounted = run_program(
        {"voldfs", nodes_[0].address + ":/vol", where, "-o", access("vol", "cache") + ",log-file=/dev/null"});
    ASSERT_EQ(mounted.code, 0) << mounted;
    expected.insert(top_ + "/" + label);
  }
  // A process that is slow to answer is left out of a scrape.
  EXPECT_TRUE(eventually([&] {
    const auto reply =
        mgmt::http_call({nodes_[0].dir + "/run/voldmgmt.socket", "", 0, nullptr}, "GET", "/metrics", "", kDeadlineMs);
    ExpositionReader reader;
    const std::string fault = reply ? reader.read(reply->body) : reply.error();
    EXPECT_EQ(fault, "");
    return !fault.empty() || (reader.values_of("directory") == expected && reader.values_of("duplicate").contains("2"));
  }));
  for (const auto& [name, label] : labels) EXPECT_EQ(run_program({"umount", top_ + "/" + name}).code, 0);
}

}  // namespace
}  // namespace voldfs::test
