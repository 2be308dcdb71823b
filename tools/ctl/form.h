#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace voldfs::ctl {

using Arguments = std::vector<std::string>;

// One way to call a verb, written as in a manual page: "NAME [fix-layout] start|stop BRICK... [--watch]". A term that
// begins with a capital is a placeholder for any word, one with "--" is a flag, and any other is a keyword.
//
// It is matched as a position automaton (Glushkov), so the time is linear in the number of words. A value.
class Form {
 public:
  Form(const char* text);

  static bool is_placeholder(std::string_view term) { return term[0] >= 'A' && term[0] <= 'Z'; }
  const std::string& text() const { return text_; }
  Arguments terms() const;  // without the flags
  const std::set<std::string>& flags() const { return flags_; }

  // The term of each word, or nothing if they do not fit. A word that can be a keyword is one.
  std::optional<Arguments> match(const Arguments& words) const;
  // The terms that may follow `words`. `taken` becomes the terms of these words.
  Arguments next_terms(const Arguments& words, Arguments& taken) const;

 private:
  using Positions = std::set<size_t>;
  struct Position {
    std::string term;
    Positions next = {};
  };
  // Where a part of the form may begin and end.
  struct Part {
    Positions first = {}, last = {};
    bool is_optional = false;
  };

  Part parse_sequence(std::string_view& rest);
  Part parse_choice(std::string_view& rest);
  Part parse_item(std::string_view& rest);
  void link(const Positions& from, const Positions& to);
  // Each position that `words` can lead to, with their terms. The best reading comes first.
  std::vector<std::pair<size_t, Arguments>> walk(const Arguments& words) const;

  std::string text_;
  std::vector<Position> positions_{1};  // the first one is before all words
  Positions ends_;
  std::set<std::string> flags_;
};

}  // namespace voldfs::ctl
