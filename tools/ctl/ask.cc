#include <unistd.h>

#include <iostream>

#include "brick/base/text/user_text.h"
#include "tools/ctl/command.h"

namespace voldfs::ctl {

bool ask(const std::string& question) {
  std::cerr << question << " (y/n) " << std::flush;
  std::string answer;
  if (!std::getline(std::cin, answer)) std::cerr << '\n';  // the input has ended without a newline
  answer = ascii_lower(trim_blanks(answer));
  const bool agrees = answer == "y" || answer == "yes";
  // In a script that line was the next command, so the script cannot go on.
  if (!agrees && answer != "n" && answer != "no" && ::isatty(STDIN_FILENO) == 0) std::cin.setstate(std::ios::failbit);
  return agrees;
}

}  // namespace voldfs::ctl
