#include "tests/lib/mgmt_nodes.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <iostream>
#include <map>
#include <sstream>

#include "brick/base/disk/write_protection.h"

namespace voldfs::test {

pid_t MgmtNodes::spawn(const std::vector<std::string>& arguments, const std::string& out, const std::string& err) {
  std::vector<char*> argv;
  for (const std::string& argument : arguments) argv.push_back(const_cast<char*>(argument.c_str()));
  argv.push_back(nullptr);
  const pid_t pid = ::fork();
  if (pid != 0) return pid;
  const int to = ::open(out.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
  const int errors = ::open(err.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
  ::dup2(to, 1);
  ::dup2(errors, 2);
  ::close_range(3, ~0u, 0);
  ::execv(argv[0], argv.data());
  ::_exit(127);
}

MgmtNodes::MgmtNodes() {
  std::string pattern = std::string(std::getenv("VOLDFS_TEST_SANDBOX")) + "/m.XXXXXX";  // short: sockets are in it
  top_ = ::mkdtemp(pattern.data());
}

MgmtNodes::~MgmtNodes() {
  for (Node& node : nodes_) kill_node(node);
  expect_no_crash_of_bricks();
  if (HasFailure()) std::cerr << logs();
  // What is left in the sandbox is of these nodes: bricks outlive their daemons.
  for (const auto& entry : fs::directory_iterator("/proc")) {
    const std::string name = entry.path().filename();
    if (name.find_first_not_of("0123456789") != std::string::npos) continue;
    std::error_code none;
    const std::string program = fs::read_symlink(entry.path() / "exe", none).filename();
    if (program == "voldbrick" || program == "voldfs") ::kill(std::stoi(name), SIGKILL);
  }
  if (!HasFailure()) check_bricks();
  std::error_code ignored;
  for (const Node& node : nodes_) {
    for (const auto& entry : fs::directory_iterator(node.dir, ignored))
      EXPECT_TRUE(lift_write_protection(entry.path())) << entry.path();
  }
  fs::remove_all(top_, ignored);
}

void MgmtNodes::check_bricks() const {
  std::map<std::string, std::vector<std::string>> volumes;  // by id: paths of bricks
  std::error_code ignored;
  for (const Node& node : nodes_) {
    for (const auto& entry : fs::directory_iterator(node.dir, ignored)) {
      const Json brick = Json::parse(read_text(entry.path() / ".voldfs/brick.json"), nullptr, false);
      if (brick.is_object()) volumes[brick.value("volume", "")].push_back(entry.path());
    }
  }
  for (const auto& [volume, bricks] : volumes) {
    std::vector<std::string> arguments = {programs() / "voldcheck"};
    for (const std::string& brick : bricks) {
      EXPECT_TRUE(eventually([&] {
        ::waitpid(brick_pid(brick), nullptr, WNOHANG);  // a test may have started it itself
        return brick_pid(brick) == 0;
      })) << brick;
      arguments.push_back(brick);
    }
    const Output said = run_program(arguments);
    EXPECT_EQ(said.code, 0) << said;
  }
}

void MgmtNodes::add_nodes(size_t n) {
  for (size_t i = 0; i < n; ++i) {
    Node node;
    node.address = "127.0.0." + std::to_string(nodes_.size() + 2);
    node.dir = top_ + "/" + std::to_string(nodes_.size() + 2);
    fs::create_directories(node.conf());
    // The same secret on all, as an operator would copy it.
    std::ofstream(node.conf() + "/secret") << std::string(64, 'a') << "\n";
    fs::permissions(node.conf() + "/secret", fs::perms::owner_read | fs::perms::owner_write);
    if (wrap_) node.wrapper = wrap_(node);
    nodes_.push_back(node);
    start_node(nodes_.back());
  }
}

void MgmtNodes::join_all() {
  for (size_t i = 1; i < nodes_.size(); ++i) {
    const Output probed = ctl(nodes_[0], {"peer", "probe", nodes_[i].address});
    EXPECT_TRUE(probed.code == 0 || probed.code == 3) << probed;  // 3: it takes its time to catch up
  }
}

void MgmtNodes::start_node(Node& node) {
  std::vector<std::string> arguments = {
      programs() / "voldmgmt",          "--listen=" + node.address + ":" + std::to_string(node.api_port),
      "--state_dir=" + node.state(),    "--conf_dir=" + node.conf(),
      "--run_dir=" + node.dir + "/run", "--log_dir=" + node.dir + "/log",
      "--brick_manager=fork",           "--election_ms=400"};
  arguments.insert(arguments.end(), flags_.begin(), flags_.end());
  if (fault_points_) {
    for (const char* part : {"/seen", "/kill", "/slow", "/cut"}) fs::create_directories(faults(node) + part);
    arguments.insert(arguments.begin(), {"/usr/bin/env", "VOLDFS_MGMT_FAULTS=" + faults(node)});
  }
  arguments.insert(arguments.begin(), node.wrapper.begin(), node.wrapper.end());
  node.pid = spawn(arguments, node.dir + "/daemon.log", node.dir + "/daemon.log");
  ASSERT_TRUE(eventually(
      [&] {
        if (fault_points_ && ended(node)) return true;
        const Output output = ctl(node, {"volume", "list"});
        return output.code == 0 || (output.code == 3 && output.err.find("is not running") == std::string::npos);
      },
      60s));
}

void MgmtNodes::freeze(const Node& node) {
  ASSERT_NE(node.pid, 0);
  ::kill(node.pid, SIGSTOP);
  siginfo_t info;
  EXPECT_EQ(::waitid(P_PID, static_cast<id_t>(node.pid), &info, WSTOPPED | WEXITED | WNOWAIT), 0);
}

void MgmtNodes::reap(Node& node, int options) {
  int status = 0;
  if (::waitpid(node.pid, &status, options) == 0) return;
  node.pid = 0;
  EXPECT_FALSE(has_crashed(status)) << "voldmgmt on " << node.address;
}

void MgmtNodes::expect_no_crash_of_bricks() const {
  std::istringstream lines(logs());
  for (std::string line; std::getline(lines, line);) {
    if (line.find("brick_died ") == std::string::npos) continue;
    EXPECT_FALSE(has_crashed(W_EXITCODE(0, std::atoi(&line[line.rfind('=') + 1])))) << line;
  }
}

void MgmtNodes::kill_node(Node& node) {
  if (node.pid == 0) return;
  ::kill(node.pid, SIGKILL);
  reap(node, 0);
}

void MgmtNodes::reinstall(Node& node) {
  kill_node(node);
  for (const std::string& directory : {node.state(), node.conf()}) {
    for (const auto& entry : fs::directory_iterator(directory))
      if (entry.path().filename() != "secret") fs::remove_all(entry.path());
  }
  start_node(node);
}

bool MgmtNodes::ended(Node& node) {
  if (node.pid) reap(node, WNOHANG);
  return node.pid == 0;
}

void MgmtNodes::slow_down(const Node& node, const std::string& step, int ms) {
  const std::string file = faults(node) + "/slow/" + step;
  if (ms == 0) fs::remove(file);
  else std::ofstream(file) << ms;
}

void MgmtNodes::cut(const Node& a, const Node& b) {
  std::ofstream(faults(a) + "/cut/" + b.address) << "";
  std::ofstream(faults(b) + "/cut/" + a.address) << "";
}

void MgmtNodes::mend(const Node& a, const Node& b) {
  fs::remove(faults(a) + "/cut/" + b.address);
  fs::remove(faults(b) + "/cut/" + a.address);
}

Output MgmtNodes::ctl(const Node& node, std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(),
                   {"voldctl", "--mode=script", "--run-dir=" + node.dir + "/run", "--state-dir=" + node.state()});
  return run_program(arguments);
}

std::string MgmtNodes::run(const Node& node, const std::vector<std::string>& arguments) {
  const Output output = ctl(node, arguments);
  std::string line;
  for (const std::string& argument : arguments) line += " " + argument;
  EXPECT_EQ(output.code, 0) << "voldctl" << line << "\n" << output;
  return output.out;
}

void MgmtNodes::create_volume(const std::string& name) {
  std::vector<std::string> arguments = {"volume", "create", name};
  for (const Node& node : nodes_) arguments.push_back(spec(node, name + "-brick"));
  arguments.push_back("force");  // the tests' directory may be on the root file system
  EXPECT_NE(run(nodes_[0], arguments).find("volume create: " + name + ": success"), std::string::npos);
}

void MgmtNodes::take_brick_away(const fs::path& brick, const fs::path& to) {
  // A running brick protects itself again when it gets a new map.
  EXPECT_TRUE(eventually([&] { return lift_write_protection(brick) && ::rename(brick.c_str(), to.c_str()) == 0; }));
}

bool MgmtNodes::all_see(const std::string& volumes) const {
  for (const Node& node : nodes_) {
    const Output output = ctl(node, {"volume", "list"});
    if (output.code != 0 || output.out != volumes) return false;
  }
  return true;
}

pid_t MgmtNodes::brick_pid(const std::string& brick) {
  const std::string text = read_text(brick + "/.voldfs/lock");
  const pid_t pid = text.empty() ? 0 : std::atoi(text.c_str());
  return is_alive(pid) ? pid : 0;
}

std::string MgmtNodes::logs() const {
  std::vector<std::string> places = {top_};
  for (const Node& node : nodes_) places.insert(places.end(), {node.dir, node.dir + "/log"});
  std::ostringstream out;
  std::error_code ignored;
  for (const std::string& place : places) {
    for (const auto& entry : fs::directory_iterator(place, ignored))
      if (entry.path().extension() == ".log") out << "--- " << entry.path().string() << "\n" << read_text(entry.path());
  }
  return out.str();
}

}  // namespace voldfs::test
