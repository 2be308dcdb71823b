#pragma once

#include <string>

#include "tools/ctl/xml.h"

namespace voldfs::ctl::gluster {

inline constexpr int kOpVersion = 100000;  // of GlusterFS 10

// What GlusterFS would print, without --xml and with it.
struct Answer {
  std::string text = {};
  XmlElement xml = cli_output();
  std::string error_text = {};  // on stderr, without --xml
  int exit_code = 0;
  int xml_exit_code = 0;  // GlusterFS reports most failures in opRet alone
};

// The answer of the commands whose XML holds only the operation's name and a sentence.
inline Answer plain_answer(const std::string& text, const std::string& cli_op, const std::string& output) {
  Answer answer{text};
  answer.xml.add("cliOp", cli_op).add("output", output);
  return answer;
}

}  // namespace voldfs::ctl::gluster
