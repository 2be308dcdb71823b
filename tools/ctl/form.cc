#include "tools/ctl/form.h"

#include <algorithm>

namespace voldfs::ctl {
namespace {

bool skip_mark(std::string_view& rest, std::string_view mark) {
  if (!rest.starts_with(mark)) return false;
  rest.remove_prefix(mark.size());
  return true;
}

}  // namespace

Form::Form(const char* text) : text_(text) {
  std::string_view rest = text;
  const Part whole = parse_sequence(rest);
  link({0}, whole.first);
  ends_ = whole.last;
  if (whole.is_optional) ends_.insert(0);
}

Form::Part Form::parse_sequence(std::string_view& rest) {
  Part whole{.is_optional = true};
  for (bool has_more = !rest.empty(); has_more; has_more = skip_mark(rest, " ")) {
    Part part = parse_choice(rest);
    link(whole.last, part.first);
    if (whole.is_optional) whole.first.merge(part.first);
    if (!part.is_optional) whole.last.clear();
    whole.last.merge(part.last);
    whole.is_optional &= part.is_optional;
  }
  return whole;
}

Form::Part Form::parse_choice(std::string_view& rest) {
  Part whole;
  do {
    Part part = parse_item(rest);
    if (skip_mark(rest, "...")) link(part.last, part.first);
    whole.first.merge(part.first);
    whole.last.merge(part.last);
    whole.is_optional |= part.is_optional;
  } while (skip_mark(rest, "|"));
  return whole;
}

Form::Part Form::parse_item(std::string_view& rest) {
  if (skip_mark(rest, "[")) {
    const Part inner = parse_sequence(rest);
    skip_mark(rest, "]");
    return {inner.first, inner.last, true};
  }
  const std::string term(rest.substr(0, rest.find_first_of(" |].")));
  rest.remove_prefix(term.size());
  if (term.starts_with("--")) {
    flags_.insert(term.substr(0, term.find('=')));
    return {.is_optional = true};
  }
  positions_.push_back({term});
  return {{positions_.size() - 1}, {positions_.size() - 1}};
}

void Form::link(const Positions& from, const Positions& to) {
  for (const size_t each : from) positions_[each].next.insert(to.begin(), to.end());
}

Arguments Form::terms() const {
  Arguments all;
  for (size_t i = 1; i < positions_.size(); ++i) all.push_back(positions_[i].term);
  return all;
}

std::vector<std::pair<size_t, Arguments>> Form::walk(const Arguments& words) const {
  struct Step {
    size_t position, previous;
  };
  std::vector<Step> steps = {{0, 0}};
  size_t from = 0;  // the first step of the latest word
  for (const std::string& word : words) {
    Positions reached;
    for (const size_t end = steps.size(); from < end; ++from) {
      for (const bool as_keyword : {true, false}) {
        for (const size_t next : positions_[steps[from].position].next) {
          const std::string& term = positions_[next].term;
          const bool fits = is_placeholder(term) ? !as_keyword : term == word;
          if (fits && reached.insert(next).second) steps.push_back({next, from});
        }
      }
    }
  }
  std::vector<std::pair<size_t, Arguments>> readings;
  for (; from < steps.size(); ++from) {
    Arguments& taken = readings.emplace_back(steps[from].position, Arguments()).second;
    for (size_t at = from; at != 0; at = steps[at].previous) taken.push_back(positions_[steps[at].position].term);
    std::ranges::reverse(taken);
  }
  return readings;
}

std::optional<Arguments> Form::match(const Arguments& words) const {
  for (const auto& [position, taken] : walk(words)) {
    if (ends_.contains(position)) return taken;
  }
  return std::nullopt;
}

Arguments Form::next_terms(const Arguments& words, Arguments& taken) const {
  const auto readings = walk(words);
  if (readings.empty()) return {};
  taken = readings[0].second;
  Arguments found;
  for (const size_t next : positions_[readings[0].first].next) found.push_back(positions_[next].term);
  return found;
}

}  // namespace voldfs::ctl
