#pragma once

#include <CLI/CLI.hpp>
#include <string>
#include <vector>

// CLI11 gives some arguments a meaning of its own. It splits "[a,b]" into a list, ends a subcommand at "++", takes the
// next word as the value of "--option=", and forgets "--" when a subcommand has enough arguments. These functions
// hide such words from it behind a marker byte.
namespace voldfs::ctl {

// Parses the command line so that each option of `app` gets its arguments as they were typed. Throws what
// CLI::App::parse() throws. REQUIRES: all options have been added.
void parse_literally(CLI::App& app, const std::vector<std::string>& arguments);

// Removes the marker from a message of CLI11.
std::string without_markers(std::string message);

}  // namespace voldfs::ctl
