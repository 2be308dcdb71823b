#pragma once

#include <gtest/gtest.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>
#include <vector>

#include "tests/lib/eventually.h"
#include "tests/lib/programs.h"

namespace voldfs::test {

using namespace std::chrono_literals;
using Json = nlohmann::json;
namespace fs = std::filesystem;

// Whole nodes: real voldmgmt processes on 127.0.0.2, 127.0.0.3, ... with the ports that users have, and the bricks that
// they start, driven by the real voldctl. Only in a sandbox (sandbox_main.cc), which also ends what they leave running.
// What they logged is printed when a test has failed.
class MgmtNodes : public testing::Test {
 protected:
  struct Node {
    std::string dir, address;
    uint16_t api_port = 24107;
    pid_t pid = 0;
    std::vector<std::string> wrapper;  // the command that runs its daemon, if not the daemon itself
    std::string state() const { return dir + "/var"; }
    std::string conf() const { return dir + "/etc"; }
    std::string brick(const std::string& name) const { return dir + "/" + name; }
  };

  MgmtNodes();
  ~MgmtNodes() override;

  void add_nodes(size_t n);
  void join_all();
  void start_node(Node& node);           // and waits until it answers, or a fault point has killed it
  static void freeze(const Node& node);  // SIGSTOP; returns when all of its threads stand still
  void kill_node(Node& node);            // -9
  void reinstall(Node& node);            // a new machine, with the cluster's secret and the disks of the bricks
  static bool ended(Node& node);         // whether the daemon has ended by itself

  // For the daemons that are started from now on: a further flag. wrap_, set before add_nodes(): the command that runs
  // a node's daemon.
  void add_flag(const std::string& flag) { flags_.push_back(flag); }
  std::function<std::vector<std::string>(const Node&)> wrap_;

  // Before add_nodes(): the daemons heed fault points (mgmt/util/fault_point.h).
  void with_fault_points() { fault_points_ = true; }
  static std::string faults(const Node& node) { return node.dir + "/faults"; }
  static void arm(const Node& node, const std::string& step) { std::ofstream(faults(node) + "/kill/" + step) << ""; }
  static bool disarm(const Node& node, const std::string& step) { return fs::remove(faults(node) + "/kill/" + step); }
  static void slow_down(const Node& node, const std::string& step, int ms);  // each time it gets there; 0: no more
  // Cuts and mends the network between two nodes, in both directions.
  static void cut(const Node& a, const Node& b);
  static void mend(const Node& a, const Node& b);

  // Runs voldctl on that node with --mode=script. run(): it must succeed; returns what it prints.
  static Output ctl(const Node& node, std::vector<std::string> arguments);
  static std::string run(const Node& node, const std::vector<std::string>& arguments);

  // Starts a program, given by its whole path, and does not wait for it.
  static pid_t spawn(const std::vector<std::string>& arguments, const std::string& out, const std::string& err);

  static std::string spec(const Node& node, const std::string& brick) { return node.address + ":" + node.brick(brick); }
  void create_volume(const std::string& name);  // with a brick NAME-brick on each node
  bool all_see(const std::string& volumes) const;
  // Takes a directory from its path as the loss of its disk would, even if it is write-protected.
  static void take_brick_away(const fs::path& brick, const fs::path& to);
  static pid_t brick_pid(const std::string& brick);  // 0: it is down

  std::string logs() const;  // of all processes

  std::string top_;
  std::vector<Node> nodes_;

 private:
  static void reap(Node& node, int options);  // as waitpid(2) takes them; a crash fails the test
  void expect_no_crash_of_bricks() const;     // by the logs of the daemons that have started them
  void check_bricks() const;                  // that have been killed

  std::vector<std::string> flags_;
  bool fault_points_ = false;
};

}  // namespace voldfs::test
