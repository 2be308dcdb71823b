#include "brick/base/text/json_input.h"

#include <algorithm>
#include <filesystem>
#include <new>
#include <system_error>

#include "brick/base/text/input_file.h"
#include "brick/base/text/user_text.h"

namespace voldfs {
namespace {

// Measures a text in one pass without parsing it. The measures of valid JSON are exact. The parser stops at the first
// error, so what it builds of another text is within the measures too.
//
// The parser's own callback cannot do this job: with a callback it takes quadratic time for an array of objects.
class JsonMeasure {
 public:
  JsonMeasure(std::string_view text, const JsonLimits& limits)
      : begin_(text.data()), size_(text.size()), limits_(limits) {}

  // Returns the limit that the text exceeds, as a predicate. Empty: it exceeds none.
  std::string excess() {
    if (size_ > limits_.size_max) return "is larger than " + size_limit_text(limits_.size_max);
    while (at_ < size_) {
      const size_t start = at_;
      step();
      if (depth_ > limits_.depth_max)
        return "is nested more than " + std::to_string(limits_.depth_max) + " levels deep" + on_line(start);
      if (values_ > limits_.values_max) return "has more than " + std::to_string(limits_.values_max) + " values";
      if (at_ - start > kJsonTokenSizeMax)
        return "has a value of more than " + size_limit_text(kJsonTokenSizeMax) + on_line(start);
      if (blanks_ > kJsonBlankRunMax)
        return "has more than " + size_limit_text(kJsonBlankRunMax) + " of consecutive white space";
    }
    return "";
  }

 private:
  static bool is_blank(char c) { return c == ' ' || c == '\n' || c == '\r' || c == '\t'; }
  static bool ends_word(char c) {
    return is_blank(c) || c == ',' || c == ':' || c == '"' || c == '[' || c == ']' || c == '{' || c == '}';
  }

  std::string on_line(size_t offset) const {
    return " on line " + std::to_string(line_number_at({begin_, size_}, offset));
  }

  // Passes one token or one blank.
  void step() {
    const char c = begin_[at_++];
    const bool after_string = after_string_;
    if (is_blank(c)) {
      ++blanks_;
      return;
    }
    after_string_ = c == '"';
    if (c == '"') {
      while (at_ < size_ && begin_[at_] != '"') at_ += begin_[at_] == '\\' ? 2 : 1;
      ++at_, ++values_, blanks_ = 0;
    } else if (c == '[' || c == '{') {
      ++depth_, ++values_;
    } else if (c == ']' || c == '}') {
      if (depth_ > 0) --depth_;
    } else if (c == ':') {
      if (after_string) --values_;  // the string was a key
    } else if (c != ',') {
      while (at_ < size_ && !ends_word(begin_[at_])) ++at_;
      ++values_;
      if (c == '-' || (c >= '0' && c <= '9')) blanks_ = 0;
    }
  }

  const char* const begin_;
  const size_t size_;
  const JsonLimits limits_;
  size_t at_ = 0, depth_ = 0, values_ = 0;
  size_t blanks_ = 0;  // since the last string or number, where the parser empties its buffer
  bool after_string_ = false;
};

// `offset` is that of the byte at which the parser stopped. The text may hold secrets, so none of it is shown.
std::string json_syntax_cause(std::string_view text, size_t offset) {
  if (text.find_first_not_of(" \t\r\n") == std::string_view::npos) return "it is empty";
  const std::string line = "line " + std::to_string(line_number_at(text, offset));
  if (offset >= text.size()) return "it ends unexpectedly on " + line;
  const size_t newline = offset == 0 ? std::string_view::npos : text.rfind('\n', offset - 1);
  const size_t start = newline == std::string_view::npos ? 0 : newline + 1;
  if (!is_utf8(text.substr(start, text.find('\n', offset) - start))) return line + " is not UTF-8";
  return line + " has unexpected text at column " + std::to_string(offset - start + 1);
}

// The part of `text` between `before` and `after`, or up to the end if `after` is empty. Empty: there is none.
std::string text_between(std::string_view text, std::string_view before, std::string_view after) {
  const size_t found = text.find(before);
  if (found == std::string_view::npos) return "";
  text.remove_prefix(found + before.size());
  return std::string(after.empty() ? text : text.substr(0, text.find(after)));
}

// The library tells the field or the types only in its message. Its documentation lists the ids.
std::string json_exception_cause(const nlohmann::json::exception& error) {
  constexpr int kWrongType = 302, kNotUtf8 = 316, kMissingKey = 403;
  if (error.id == kNotUtf8) return "a string is not valid UTF-8";
  const std::string key = text_between(error.what(), "key '", "' not found");
  if (error.id == kMissingKey && !key.empty()) return "the field " + quote_for_message(key) + " is missing";
  const std::string wanted = text_between(error.what(), "type must be ", ",");
  const std::string found = text_between(error.what(), ", but is ", "");
  if (error.id == kWrongType && !wanted.empty() && !found.empty())
    return "a field has the type " + found + " instead of " + wanted;
  return "a field has the wrong type";
}

}  // namespace

Explained<nlohmann::json> parse_json(std::string_view text, const JsonLimits& limits, const std::string& subject) {
  if (const std::string excess = JsonMeasure(text, limits).excess(); !excess.empty())
    return explain(subject + " " + excess + ".");
  try {
    return nlohmann::json::parse(text);
  } catch (const nlohmann::json::parse_error& error) {
    return explain(subject + " is not JSON: " + json_syntax_cause(text, std::max<size_t>(error.byte, 1) - 1) + ".");
  } catch (const nlohmann::json::out_of_range&) {
    return explain(subject + " has a number that is too large.");
  }
}

nlohmann::json parse_json_or_null(std::string_view text, const JsonLimits& limits) {
  auto parsed = parse_json(text, limits, "");
  return parsed ? std::move(*parsed) : nlohmann::json();
}

std::string dump_json(const nlohmann::json& json) {
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::string cause_of(const std::exception& error) {
  if (dynamic_cast<const BadField*>(&error) != nullptr) return error.what();
  if (const auto* json = dynamic_cast<const nlohmann::json::exception*>(&error)) return json_exception_cause(*json);
  if (const auto* file = dynamic_cast<const std::filesystem::filesystem_error*>(&error))
    return quote_for_message(file->path1().native()) + ": " + file->code().message();
  if (const auto* system = dynamic_cast<const std::system_error*>(&error)) return system->code().message();
  if (dynamic_cast<const std::bad_alloc*>(&error) != nullptr) return "there is not enough memory";
  return "a value is missing or out of range";
}

}  // namespace voldfs
