#include <iostream>

#include "brick/base/user_text.h"
#include "tools/ctl/command.h"

namespace voldfs::ctl {

bool ask(const std::string& question) {
  std::cerr << question << " (y/n) " << std::flush;
  std::string answer;
  if (!std::getline(std::cin, answer)) std::cerr << '\n';  // the input has ended without a newline
  answer = ascii_lower(trim_blanks(answer));
  return answer == "y" || answer == "yes";
}

}  // namespace voldfs::ctl
