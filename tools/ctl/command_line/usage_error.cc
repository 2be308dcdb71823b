#include "tools/ctl/command_line/usage_error.h"

#include "brick/base/text/edit_distance.h"
#include "tools/ctl/command_line/literal_arguments.h"

namespace voldfs::ctl {
namespace {

// The listed verbs that begin with the unknown word, or else the nearest one.
std::string verb_hint(const VerbPath& line) {
  Arguments names, meant;
  for (const CLI::App* verb : line.at->get_subcommands({})) {
    if (verb->get_group().empty()) continue;
    names.push_back(verb->get_name());
    if (names.back().starts_with(line.word)) meant.push_back(names.back());
  }
  if (meant.empty()) meant = {nearest_word(line.word, names)};
  return meant[0].empty() ? "" : " Did you mean `" + CLI::detail::join(meant, "` or `") + "`?";
}

// The nearest flag to one that was not understood.
std::string flag_hint(const VerbPath& line, const CLI::App& app) {
  Arguments names;
  for (const CLI::App* at = line.at; at != nullptr; at = at->get_parent()) {
    for (const CLI::Option* flag : at->get_options())
      names.insert(names.end(), flag->get_lnames().begin(), flag->get_lnames().end());
  }
  for (const std::string& word : app.remaining(/*recurse=*/true)) {
    if (!word.starts_with("--")) continue;
    const std::string typed = word.substr(2, word.find('=') - 2), meant = nearest_word(typed, names);
    if (!meant.empty() && meant != typed) return "\nDid you mean --" + meant + "?";
  }
  return "";
}

}  // namespace

std::string usage_error_text(const CLI::ParseError& error, const VerbPath& line, const CLI::App& app) {
  const std::string see_help = " `" + line.path + " --help` lists the commands." + flag_hint(line, app);
  if (!line.word.empty()) {
    const std::string typed =
        line.at == &app ? "\"" + line.word + "\"" : "`" + line.at->get_name() + " " + line.word + "`";
    return "Unknown command " + typed + "." + verb_hint(line) + see_help;
  }
  if (line.at->get_require_subcommand_min() > 0) return "A command is missing." + see_help;
  const std::string help = line.at->help(line.path.substr(0, line.path.rfind(' ')));
  const size_t usage = help.find("Usage: ");
  return without_markers(error.what()) + flag_hint(line, app) + "\n" +
         help.substr(usage, help.find("\n\n", usage) - usage);
}

}  // namespace voldfs::ctl
