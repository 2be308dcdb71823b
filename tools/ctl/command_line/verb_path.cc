#include "tools/ctl/command_line/verb_path.h"

#include "tools/ctl/abbreviation.h"

namespace voldfs::ctl {

VerbPath follow_verbs(const CLI::App& app, std::vector<std::string>& words) {
  VerbPath line;
  line.at = &app;
  for (size_t i = 0; i < words.size() && line.at->get_require_subcommand_min() > 0; ++i) {
    std::string& word = words[i];
    if (word.starts_with("-")) {
      const CLI::Option* option = app.get_option_no_throw(word);
      if (option && option->get_items_expected_min() > 0) ++i;  // its value
      continue;
    }
    std::set<std::string> names;
    for (const CLI::App* verb : line.at->get_subcommands({})) names.insert(verb->get_name());
    // These do not take over the abbreviations of heal, map and profile, which scripts may use.
    std::set<std::string> preferred = names;
    for (const char* later : {"hand-over", "min-in-sync", "promote"}) preferred.erase(later);
    word = expand_abbreviation(expand_abbreviation(word, preferred), names);
    if (!names.contains(word)) {
      line.word = word;
      break;
    }
    line.at = line.at->get_subcommand(word);
    line.path += " " + word;
  }
  return line;
}

std::vector<std::string> parsed_words(const CLI::App& app) {
  std::vector<std::string> words;
  const CLI::App* at = &app;
  while (!at->get_subcommands().empty()) {
    at = at->get_subcommands().front();
    words.push_back(at->get_name());
  }
  for (const CLI::Option* option : at->get_options()) {
    if (option->get_positional()) words.insert(words.end(), option->results().begin(), option->results().end());
  }
  return words;
}

}  // namespace voldfs::ctl
