#include "tests/lib/programs.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <sstream>

namespace voldfs::test {

namespace fs = std::filesystem;

namespace {

[[noreturn]] void die_of_errno(const std::string& what) {
  std::fprintf(stderr, "%s failed\n", what.c_str());
  std::_Exit(1);  // and with it everything in the sandbox
}

// Reads both ends to their ends.
void drain(int out, int err, Output& output) {
  pollfd ends[2] = {{out, POLLIN, 0}, {err, POLLIN, 0}};
  while (ends[0].fd >= 0 || ends[1].fd >= 0) {
    if (::poll(ends, 2, -1) < 0) continue;
    for (int i = 0; i < 2; ++i) {
      if (ends[i].fd < 0 || ends[i].revents == 0) continue;
      char buffer[4096];
      const ssize_t size = ::read(ends[i].fd, buffer, sizeof buffer);
      if (size <= 0) ends[i].fd = -1;
      else (i == 0 ? output.out : output.err).append(buffer, static_cast<size_t>(size));
    }
  }
}

}  // namespace

fs::path programs() { return fs::read_symlink("/proc/self/exe").parent_path().parent_path() / "bin"; }

std::ostream& operator<<(std::ostream& to, const Output& output) {
  return to << "exit status " << output.code << " after " << output.took.count() << " ms\n" << output.out << output.err;
}

Output run_program(const std::vector<std::string>& arguments, const std::string& input) {
  std::vector<std::string> words = arguments;
  if (const fs::path own = programs() / words[0]; fs::exists(own)) words[0] = own;
  std::vector<char*> argv;
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  int in[2], out[2], err[2];
  if (::pipe2(in, O_CLOEXEC) || ::pipe2(out, O_CLOEXEC) || ::pipe2(err, O_CLOEXEC)) die_of_errno("pipe");
  const auto begun = std::chrono::steady_clock::now();
  const pid_t pid = ::fork();
  if (pid < 0) die_of_errno("fork");
  if (pid == 0) {
    ::dup2(in[0], 0), ::dup2(out[1], 1), ::dup2(err[1], 2);
    ::execvp(argv[0], argv.data());
    ::_exit(127);
  }
  for (const int fd : {in[0], out[1], err[1]}) ::close(fd);
  if (::write(in[1], input.data(), input.size()) < 0 && !input.empty()) die_of_errno("write");
  ::close(in[1]);
  Output output;
  drain(out[0], err[0], output);
  ::close(out[0]), ::close(err[0]);
  int status = 0;
  ::waitpid(pid, &status, 0);
  EXPECT_FALSE(has_crashed(status)) << words[0] << "\n" << output.err;
  output.code = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
  output.took = std::chrono::duration_cast<std::chrono::milliseconds>(std::chrono::steady_clock::now() - begun);
  return output;
}

Output shell(const std::string& line) {
  return run_program({"bash", "-c", "PATH=" + programs().string() + ":$PATH; " + line});
}

bool has_crashed(int status) {
  const int number = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
  return number == SIGABRT || number == SIGSEGV || number == SIGBUS || number == SIGILL || number == SIGFPE;
}

bool is_alive(pid_t pid) { return pid > 0 && ::kill(pid, 0) == 0; }

std::string read_text(const fs::path& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

}  // namespace voldfs::test
