#include "tools/ctl/amounts.h"

#include <charconv>

#include "brick/base/config/quota_table.h"
#include "brick/base/text/user_text.h"

namespace voldfs::ctl {
namespace {

constexpr uint64_t kBareSizeMin = 4096;  // below it the unit has probably been forgotten

std::optional<uint64_t> whole_amount(std::string_view text, uint64_t max) {
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), value);
  return error == std::errc() && end == text.end() && value != 0 && value <= max ? std::optional(value) : std::nullopt;
}

Explained<uint64_t> bytes_of_unit(std::string_view typed) {
  const std::string unit = ascii_lower(typed);
  if (unit.empty() || unit == "b" || unit == "byte" || unit == "bytes") return 1;
  const size_t power = std::string_view("kmgtpe").find(unit[0]);
  const std::string rest = unit.substr(1);
  if (unit.find("bit") != std::string::npos || (typed[0] != unit[0] && typed.back() == 'b'))
    return explain("the unit could mean bits. Specify bytes, as in 10GB");
  if (power == std::string::npos || !(rest.empty() || rest == "b" || rest == "i" || rest == "ib"))
    return explain("the unit must be B, KB, MB, GB, TB or PB");
  return uint64_t{1} << (10 * (power + 1));
}

Explained<uint64_t> bytes_of_text(std::string_view text) {
  if (text.find(',') != std::string_view::npos) return explain("a comma is ambiguous. Write 1.5GB or 1500GB");
  const std::string_view digits = text.substr(0, text.find_first_not_of("0123456789."));
  long double number = 0;
  const auto [end, error] = std::from_chars(digits.begin(), digits.end(), number);
  if (error != std::errc() || end != digits.end()) return explain("specify a number and a unit, as in 10GB");
  const auto unit = bytes_of_unit(trim_blanks(text.substr(digits.size())));
  if (!unit) return explain(unit.error());
  number *= static_cast<long double>(*unit);
  if (number < 1) return explain("it must be greater than zero. To remove a limit, use `remove`");
  if (number > kQuotaLimitMax) return explain("the maximum is 4096PB");
  if ((*unit == 1 && digits.find('.') != std::string_view::npos) || (digits == text && number < kBareSizeMin))
    return explain("the unit seems to be missing. Add one, as in 10GB");
  return static_cast<uint64_t>(number);
}

}  // namespace

Explained<uint64_t> parse_size(std::string_view text) {
  return bytes_of_text(trim_blanks(text)).map_error([&](const std::string& cause) {
    return quote_for_message(text) + " is not a size: " + cause + ".";
  });
}

Explained<uint64_t> parse_count(std::string_view text) {
  if (const auto count = whole_amount(trim_blanks(text), kQuotaLimitMax)) return *count;
  return explain(quote_for_message(text) +
                 " is not a count: specify a whole number greater than zero, using only digits.");
}

Explained<uint64_t> parse_percent(std::string_view text) {
  std::string_view digits = trim_blanks(text);
  if (digits.ends_with('%')) digits.remove_suffix(1);
  if (const auto percent = whole_amount(trim_blanks(digits), 100)) return *percent;
  return explain(quote_for_message(text) + " is not a percentage: specify a whole number from 1 to 100, as in 80%.");
}

}  // namespace voldfs::ctl
