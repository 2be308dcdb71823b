#include "tools/ctl/gluster/program.h"

#include <unistd.h>

#include <algorithm>
#include <iomanip>
#include <iostream>
#include <sstream>

#include "tools/ctl/cluster/client/peer_names.h"
#include "tools/ctl/gluster/commands.h"

namespace voldfs::ctl::gluster {
namespace {

constexpr int kExitBadOption = 255;
// Tools read the first line.
constexpr const char* kVersionText =
    "glusterfs 10.3\nThis is voldfs " VOLDFS_VERSION ", which answers as that release does.\n";
constexpr std::string_view kIgnoredOptions[] = {"--glusterd-sock", "--inet6",   "--log-file",
                                                "--log-level",     "--nolog",   "--secure-mgmt",
                                                "--timeout",       "--wignore", "--wignore-partition"};

struct CommandLine {
  Arguments words;
  bool xml = false, script = false;
  std::string remote_host;
  std::string information;  // to print instead of running a command
};

// As in GlusterFS, an option may stand anywhere, begins with two dashes, and has its value behind "=".
Explained<CommandLine> parse_command_line(const Arguments& arguments) {
  CommandLine line;
  bool options_ended = false;
  for (const std::string& word : arguments) {
    const std::string name = word.substr(0, word.find('='));
    if (options_ended || !word.starts_with("--")) line.words.push_back(word);
    else if (word == "--") options_ended = true;
    else if (word == "--xml") line.xml = true;
    else if (word == "--mode=script" || word == "--mode=interactive") line.script = word == "--mode=script";
    else if (word.starts_with("--remote-host=")) line.remote_host = word.substr(name.size() + 1);
    else if (word == "--help") line.information = kGeneralUsage;
    else if (word == "--print-logdir") line.information = "/var/log/voldfs\n";
    else if (word == "--version") line.information = kVersionText;
    else if (std::ranges::count(kIgnoredOptions, name) == 0) return explain("unrecognized option " + word);
  }
  return line;
}

Answer general_failure(const std::string& sentence, int op_errno) {
  return {"", cli_output(-1, op_errno, sentence), sentence + "\n", 1, 1};
}

// Returns the exit code. With --xml the notes become comments, because Salt parses stdout and stderr as one document.
int print_answer(const Answer& answer, bool xml, const std::vector<std::string>& notes = {}) {
  std::cout << (xml ? xml_document(answer.xml, notes) : answer.text) << std::flush;
  if (!std::cout) {
    std::cerr << "voldfs: The output could not be written.\n";
    return kExitFailed;
  }
  if (xml) return answer.xml_exit_code;
  std::cerr << answer.error_text;
  for (const std::string& note : notes) {
    std::istringstream lines(note);
    for (std::string line; std::getline(lines, line);) std::cerr << "voldfs: " << line << '\n';
  }
  return answer.exit_code;
}

int run_and_print(Context context, const Arguments& words, bool xml) {
  const Answer answer = run_command(context, words);
  return print_answer(answer, xml, context.notes);
}

// Double quotes keep a word with blanks together.
Explained<Arguments> split_input_line(const std::string& line) {
  Arguments words;
  std::istringstream input(line);
  while (!(input >> std::ws).eof()) {
    if (!(input >> std::quoted(words.emplace_back()))) return explain("A double quote is not closed: " + line);
  }
  return words;
}

// A script ends at the first command whose exit code is not 0.
int run_standard_input(const Context& context, bool xml) {
  const bool is_terminal = ::isatty(STDIN_FILENO) != 0;
  for (std::string line;;) {
    if (is_terminal) std::cout << "gluster> " << std::flush;
    if (!std::getline(std::cin, line)) return kExitDone;
    const auto words = split_input_line(line);
    if (words && words->empty()) continue;
    if (words && (words->front() == "quit" || words->front() == "q" || words->front() == "exit")) return kExitDone;
    const int code =
        words ? run_and_print(context, *words, xml) : print_answer(general_failure(words.error(), EINVAL), xml);
    if (code != kExitDone && !is_terminal) return code;
  }
}

}  // namespace

int run_program(const Arguments& arguments, const Place& place, const VerbRunner& runner) {
  const auto line = parse_command_line(arguments);
  if (!line) return print_answer({.text = line.error() + "\n" + kGeneralUsage, .exit_code = kExitBadOption}, false);
  if (!line->information.empty()) return print_answer({line->information}, false);
  Context context{place, runner};
  context.place.script = line->script;
  context.place.json = true;  // no progress is shown
  if (!line->remote_host.empty()) {
    const auto found = find_remote(context.place, line->remote_host);
    if (!found && !is_this_machine(line->remote_host))
      return print_answer(general_failure("Connection failed. " + found.error(), ENOTCONN), line->xml);
  }
  return line->words.empty() ? run_standard_input(context, line->xml) : run_and_print(context, line->words, line->xml);
}

}  // namespace voldfs::ctl::gluster
