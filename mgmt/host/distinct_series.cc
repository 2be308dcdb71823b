#include "mgmt/host/distinct_series.h"

#include <algorithm>
#include <sstream>
#include <unordered_map>

#include "brick/base/status/operation_metrics.h"
#include "brick/base/text/user_text.h"

namespace voldfs::mgmt {
namespace {

// The name and the labels of a sample. Empty: the line is no sample.
std::string series_of(const std::string& line) {
  const size_t space = line.rfind(' ');
  return line.starts_with('#') || space == std::string::npos ? "" : line.substr(0, space);
}

std::string with_further_label(const std::string& text, const std::string& added) {
  std::string out;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    const std::string series = series_of(line);
    if (series.ends_with('}')) line.insert(series.size() - 1, "," + added);
    else if (!series.empty()) line.insert(series.size(), "{" + added + "}");
    out.append(line).append("\n");
  }
  return out;
}

}  // namespace

std::vector<std::string> with_distinct_series(std::vector<std::string> texts) {
  std::unordered_map<std::string, size_t> last_number;  // of the processes that have the series
  for (std::string& text : texts) {
    if (!is_utf8(text)) text = escape_invalid_utf8(text, "\\\\x");
    std::vector<size_t*> own;
    size_t number = 1;
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);) {
      const std::string series = series_of(line);
      if (series.empty()) continue;
      own.push_back(&last_number[series]);
      number = std::max(number, *own.back() + 1);
    }
    for (size_t* last : own) *last = number;
    if (number > 1) text = with_further_label(text, label("duplicate", std::to_string(number)));
  }
  return texts;
}

}  // namespace voldfs::mgmt
