#include "tools/ctl/command_line/literal_arguments.h"

#include <algorithm>
#include <string_view>
#include <vector>

namespace voldfs::ctl {
namespace {

constexpr char kLiteralMarker = '\x01';

std::string marked_if_special(std::string_view word) {
  const bool is_special = word.empty() || word[0] == '[' || word[0] == '-' || word[0] == kLiteralMarker ||
                          word == "++" || word == "{}" || word == "%%";
  return std::string(is_special ? 1 : 0, kLiteralMarker).append(word);
}

void unmark_values(CLI::App& app) {
  for (CLI::Option* option : app.get_options()) {
    option->transform([](const std::string& value) { return value.substr(value.starts_with(kLiteralMarker) ? 1 : 0); });
  }
  for (CLI::App* verb : app.get_subcommands([](CLI::App*) { return true; })) unmark_values(*verb);
}

}  // namespace

void parse_literally(CLI::App& app, const std::vector<std::string>& arguments) {
  unmark_values(app);
  std::vector<std::string> words;
  bool options_ended = false;
  for (const std::string_view word : arguments) {
    const size_t equals = word.find('=');
    if (options_ended || !word.starts_with('-')) words.push_back(marked_if_special(word));
    else if (word == "--") options_ended = true;
    else if (!word.starts_with("--") || equals == std::string_view::npos) words.emplace_back(word);
    else words.push_back(std::string(word.substr(0, equals + 1)) + marked_if_special(word.substr(equals + 1)));
  }
  std::ranges::reverse(words);  // CLI11 takes them from the back
  app.parse(std::move(words));
}

std::string without_markers(std::string message) {
  std::erase(message, kLiteralMarker);
  return message;
}

}  // namespace voldfs::ctl
