#include "tools/ctl/command_line/verb_path.h"

#include <span>

#include "tools/ctl/abbreviation.h"

namespace voldfs::ctl {
namespace {

// A new verb does not take over an abbreviation that scripts may use. So the verbs of the first releases have
// precedence, and then those of each later one.
std::string expand_verb(std::string word, const std::set<std::string>& names) {
  const std::vector<std::set<std::string>> added_later = {
      {"hand-over", "min-in-sync", "promote", "snapshot"},
      {"export-glusterfs", "import-glusterfs", "key", "mirror", "run-job"}};
  for (size_t known = 0; known <= added_later.size() && !names.contains(word); ++known) {
    std::set<std::string> preferred = names;
    for (const auto& verbs : std::span(added_later).subspan(known))
      for (const std::string& verb : verbs) preferred.erase(verb);
    word = expand_abbreviation(word, preferred);
  }
  return word;
}

std::string argument_completions(const Verb& verb, const Arguments& words) {
  std::string lines;
  for (const Form& form : verb.forms) {
    Arguments taken;
    for (const std::string& term : form.next_terms(words, taken)) {
      if (std::ranges::count(verb.new_names, term) != 0) continue;
      const size_t name = std::ranges::find(taken, "NAME") - taken.begin();
      lines += term + (Form::is_placeholder(term) && name < words.size() ? " " + words[name] : "") + "\n";
    }
  }
  return lines;
}

}  // namespace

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
    word = expand_verb(word, names);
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
  for (const std::string& word : positional_words(*at)) words.push_back(word);
  return words;
}

std::string completions(const CLI::App& app, const Chosen& chosen, const Arguments& words) {
  Arguments expanded = words, plain;
  const VerbPath line = follow_verbs(app, expanded);
  if (!line.word.empty()) return "";
  for (size_t i = 0; i < words.size(); ++i) {
    if (!words[i].starts_with("-")) {
      plain.push_back(words[i]);
      continue;
    }
    const CLI::Option* flag = line.at->get_option_no_throw(words[i]);
    if (!flag) flag = app.get_option_no_throw(words[i]);
    if (!flag || flag->get_items_expected_min() == 0) continue;
    ++i;  // its value
    if (i == words.size() || flag->get_items_expected_max() > 1) return flag->get_type_name() + "\n";
  }
  std::string lines;
  for (const CLI::App* at = line.at; at; at = at->get_parent()) {
    if (at != &app && !plain.empty()) plain.erase(plain.begin());
    for (const CLI::Option* flag : at->get_options()) {
      if (flag->nonpositional()) lines += flag->get_name() + (flag->get_items_expected_min() > 0 ? "=\n" : "\n");
    }
  }
  for (const CLI::App* verb : line.at->get_subcommands({})) {
    if (!verb->get_group().empty()) lines += verb->get_name() + "\n";
  }
  return chosen.verbs.contains(line.at) ? lines + argument_completions(*chosen.verbs.at(line.at), plain) : lines;
}

}  // namespace voldfs::ctl
