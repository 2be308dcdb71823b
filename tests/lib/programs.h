#pragma once

#include <sys/types.h>

#include <chrono>
#include <filesystem>
#include <iosfwd>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

// Runs programs, and captures what they answer.
namespace voldfs::test {

// What a command said.
struct Output {
  int code = -1;  // -1: it was ended by a signal
  std::string out, err;
  std::chrono::milliseconds took{0};
  nlohmann::json json() const { return nlohmann::json::parse(out, nullptr, false); }
};
std::ostream& operator<<(std::ostream& to, const Output& output);

std::filesystem::path programs();  // the build's directory of them

// Runs a program to its end (found in the build's directory of programs, else in PATH). `input` is its standard input.
Output run_program(const std::vector<std::string>& arguments, const std::string& input = "");
// The same for a shell's command line; the build's programs come first in its PATH.
Output shell(const std::string& line);

// Whether a process with this status of waitpid(2) has died of a fault of its own. Sanitizers end it by SIGABRT.
bool has_crashed(int status);

bool is_alive(pid_t pid);
std::string read_text(const std::filesystem::path& path);

}  // namespace voldfs::test
