#include "mgmt/host/metrics.h"

#include <future>
#include <map>
#include <sstream>

#include "brick/base/status/metrics_server.h"
#include "brick/base/status/operation_metrics.h"
#include "brick/base/text/user_text.h"

namespace voldfs::mgmt {

namespace {

constexpr size_t kProcessesMax = 512;

struct Family {
  std::string head;  // HELP and TYPE, of the first that has them
  std::string samples;
};

}  // namespace

std::vector<std::string> local_metrics(int timeout_ms) {
  std::vector<std::string> names = metrics_servers();
  if (names.size() > kProcessesMax) names.resize(kProcessesMax);
  std::vector<std::future<Result<std::string>>> answers;
  for (const std::string& name : names)
    answers.push_back(std::async(std::launch::async, [name, timeout_ms] { return read_metrics(name, timeout_ms); }));
  std::vector<std::string> texts;
  for (auto& answer : answers) {
    if (auto text = answer.get()) texts.push_back(std::move(*text));
  }
  return texts;
}

std::string merge_expositions(const std::vector<std::string>& texts) {
  std::map<std::string, Family> families;
  std::map<std::string, size_t> last_number;  // by series, of the processes that have it
  for (const std::string& text : texts) {
    std::istringstream lines(escape_invalid_utf8(text, "\\\\x"));
    std::vector<std::tuple<Family*, std::string, std::string>> samples;  // with series and value
    size_t number = 1;
    Family* family = nullptr;
    bool head_is_ours = false;
    for (std::string line; std::getline(lines, line);) {
      if (line.starts_with("# HELP ") || line.starts_with("# TYPE ")) {
        const std::string name = line.substr(7, line.find(' ', 7) - 7);
        Family& named = families[name];
        if (family != &named) head_is_ours = named.head.empty();
        family = &named;
        if (head_is_ours) family->head += line + "\n";
      } else if (const size_t space = line.rfind(' '); family && space != std::string::npos && line[0] != '#') {
        samples.emplace_back(family, line.substr(0, space), line.substr(space));
        number = std::max(number, last_number[line.substr(0, space)] + 1);
      }
    }
    const std::string added = label("duplicate", std::to_string(number));
    for (auto& [owner, series, value] : samples) {
      last_number[series] = number;
      if (number > 1 && series.ends_with('}')) series.insert(series.size() - 1, "," + added);
      else if (number > 1) series += "{" + added + "}";
      owner->samples += series + value + "\n";
    }
  }
  std::string out;
  for (const auto& [name, family] : families) out += family.head + family.samples;
  return out;
}

}  // namespace voldfs::mgmt
