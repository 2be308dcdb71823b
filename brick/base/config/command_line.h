#pragma once

#include <gflags/gflags.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/config/flag_file.h"
#include "brick/base/text/edit_distance.h"
#include "brick/base/text/user_text.h"

DECLARE_bool(help);
DECLARE_bool(helpshort);

// The command line of every program that has gflags. gflags defines, converts and validates the flags. Its parser is
// not used, because that exits with status 1 and misreads flag files (brick/base/config/flag_file.h).
namespace voldfs {

inline constexpr int kExitWrongFlags = 2;

// Ends the program. systemd does not restart a daemon that ends with this status.
[[noreturn]] inline void exit_for_wrong_flags(const std::string& sentence) {
  std::fprintf(stderr, "%s: %s\n", program_invocation_short_name, sentence.c_str());
  std::exit(kExitWrongFlags);
}

namespace command_line {

inline constexpr int kFlagFileDepthMax = 8;

inline std::vector<std::string> split_at_commas(const std::string& list) {
  std::vector<std::string> items;
  std::istringstream in(list);
  for (std::string item; std::getline(in, item, ',');) items.push_back(item);
  return items;
}

// Appends the flag. For --flagfile it appends the flags of the files instead.
inline void expand(const FlagSetting& flag, int depth, std::vector<FlagSetting>& flags) {
  if (flag.name != "flagfile" || !flag.value) return flags.push_back(flag);
  if (depth == kFlagFileDepthMax) exit_for_wrong_flags(flag.origin + "the flag files include each other in a loop.");
  const bool is_one_file = ::access(flag.value->c_str(), F_OK) == 0;
  for (const std::string& path : is_one_file ? std::vector{*flag.value} : split_at_commas(*flag.value)) {
    const auto read = read_flag_file(path);
    if (!read) exit_for_wrong_flags(flag.origin + read.error());
    for (const FlagSetting& each : *read) expand(each, depth + 1, flags);
  }
}

// Returns the flags in their order, and leaves the other arguments in argv.
inline std::vector<FlagSetting> take_flags(int& argc, char** argv) {
  std::vector<FlagSetting> flags;
  int kept = 1;
  bool flags_ended = false;
  for (int i = 1; i < argc; ++i) {
    const std::string_view word = argv[i];
    if (flags_ended || word.size() < 2 || word[0] != '-') {
      argv[kept++] = argv[i];
    } else if (word == "--") {
      flags_ended = true;
    } else {
      FlagSetting flag = split_flag(word);
      gflags::CommandLineFlagInfo info;
      if (!flag.value && i + 1 < argc && gflags::GetCommandLineFlagInfo(flag.name.c_str(), &info) &&
          info.type != "bool")
        flag.value = argv[++i];
      expand(flag, 0, flags);
    }
  }
  argc = kept;
  argv[kept] = nullptr;
  return flags;
}

inline std::string unknown_flag_sentence(const std::string& name) {
  const std::string sentence = "unknown flag " + quote_for_message("--" + name) + ". ";
  std::vector<gflags::CommandLineFlagInfo> all;
  gflags::GetAllFlags(&all);
  const std::string lower = ascii_lower(name.substr(0, 64));
  const auto distance = [&](const gflags::CommandLineFlagInfo& info) { return edit_distance(lower, info.name); };
  const auto nearest = std::ranges::min_element(all, {}, distance);
  if (nearest != all.end() && distance(*nearest) <= std::min<size_t>(2, lower.size() / 2))
    return sentence + "Did you mean --" + nearest->name + "?";
  return sentence + "--help lists the flags.";
}

// `tolerated` holds the names that --undefok lists.
inline void set_flag(FlagSetting flag, const std::vector<std::string>& tolerated) {
  gflags::CommandLineFlagInfo info;
  if (!gflags::GetCommandLineFlagInfo(flag.name.c_str(), &info)) {
    const std::string negated = flag.name.starts_with("no") ? flag.name.substr(2) : flag.name;
    if (!flag.value && gflags::GetCommandLineFlagInfo(negated.c_str(), &info) && info.type == "bool")
      flag.value = "false";
    else if (std::ranges::count(tolerated, flag.name) + std::ranges::count(tolerated, negated) > 0) return;
    else exit_for_wrong_flags(flag.origin + unknown_flag_sentence(flag.name));
  }
  if (!flag.value && info.type != "bool")
    exit_for_wrong_flags(flag.origin + "--" + info.name + " requires a value: --" + info.name + "=VALUE.");
  const std::string value = flag.value.value_or("true");
  if (gflags::SetCommandLineOption(info.name.c_str(), value.c_str()).empty())
    exit_for_wrong_flags(flag.origin + quote_for_message(value) + " is not a valid value for --" + info.name + " (" +
                         (info.type == "bool" ? "true or false" : info.description) + ").");
}

// The page for --help: the flags of the program's main file, and not those of its libraries.
inline std::string help_page(const std::string& usage) {
  constexpr size_t kColumns = 80;
  const std::string program = program_invocation_short_name;
  std::string page = program + ": " + usage + "\n\nFlags:\n";
  std::vector<gflags::CommandLineFlagInfo> all;
  gflags::GetAllFlags(&all);
  for (const gflags::CommandLineFlagInfo& flag : all) {
    if (!flag.filename.ends_with("_main.cc")) continue;
    page += (flag.name.size() == 1 ? "  -" : "  --") + flag.name;
    page += flag.type == "bool" ? "" : flag.type == "string" ? "=TEXT" : "=NUMBER";
    if (!flag.default_value.empty() && flag.default_value != "false") page += "  (default: " + flag.default_value + ")";
    std::istringstream words(flag.description);
    page += "\n     ";
    for (std::string word; words >> word; page += " " + word) {
      if (page.size() - page.rfind('\n') + word.size() > kColumns) page += "\n     ";
    }
    page += '\n';
  }
  return page + "\n--flagfile=FILE reads flags from a file. --version prints the version.\nSee " + program + "(8).\n";
}

}  // namespace command_line

// Sets the flags, and leaves the other arguments in argv. A wrong flag ends the program with kExitWrongFlags.
inline void parse_command_line(const char* usage, int* argc, char*** argv) {
  gflags::SetUsageMessage(usage);
  gflags::SetVersionString(VOLDFS_VERSION);
  gflags::SetArgv(*argc, const_cast<const char**>(*argv));
  const std::vector<FlagSetting> flags = command_line::take_flags(*argc, *argv);
  std::vector<std::string> tolerated;
  for (const FlagSetting& flag : flags) {
    if (flag.name == "undefok") tolerated = command_line::split_at_commas(flag.value.value_or(""));
  }
  for (const FlagSetting& flag : flags) command_line::set_flag(flag, tolerated);
  if (FLAGS_help || FLAGS_helpshort) {
    std::fputs(command_line::help_page(usage).c_str(), stdout);
    std::exit(0);
  }
  gflags::HandleCommandLineHelpFlags();
}

}  // namespace voldfs
