#pragma once

#include <string>
#include <vector>

#include "tests/lib/mgmt_nodes.h"

namespace voldfs::test {

// What voldctl says.
class MgmtWords : public MgmtNodes {
 protected:
  static bool has(const std::string& text, const std::string& part) { return text.find(part) != std::string::npos; }

  // voldctl without --mode=script, with nobody at the terminal, or who types this.
  static Output ask(const Node& node, std::vector<std::string> arguments, const std::string& typed = "") {
    arguments.insert(arguments.begin(), {"voldctl", "--run-dir=" + node.dir + "/run", "--state-dir=" + node.state()});
    return run_program(arguments, typed);
  }

  Json json_of(const Node& node, std::vector<std::string> arguments, int code = 0) {
    arguments.push_back("--json");
    const Output output = ctl(node, arguments);
    EXPECT_EQ(output.code, code) << arguments[0] << output.err;
    return output.json();
  }
};

}  // namespace voldfs::test
