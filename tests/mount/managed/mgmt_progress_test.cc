#include <signal.h>
#include <sys/wait.h>

#include <cstdlib>

#include "tests/lib/mgmt_nodes.h"

// What voldctl shows on a terminal while it waits.

namespace voldfs {
namespace {

using namespace test;

class MgmtProgress : public MgmtNodes {
 protected:
  // voldctl with a terminal of its own for its output; all that it wrote there comes to be in `shown`.
  pid_t on_terminal(const Node& node, const std::string& words, const std::string& shown) {
    return spawn({"/usr/bin/script", "-qefc",
                  std::string(VOLDFS_BINARY_DIR) + "/voldctl --run-dir=" + node.dir +
                      "/run --state-dir=" + node.state() + " " + words,
                  shown},
                 "/dev/null", "/dev/null");
  }
  static int end_of(pid_t pid) {
    int status = 0;
    ::waitpid(pid, &status, 0);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
  }
  static bool has(const std::string& file, const std::string& text) {
    return read_text(file).find(text) != std::string::npos;
  }
};

TEST_F(MgmtProgress, Start_BrickDoesNotCome_IsSaidOnATerminalAlone) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const Node& node = nodes_[0];
  create_volume("vol");
  run(node, {"volume", "start", "vol"});
  run(node, {"volume", "stop", "vol"});
  take_brick_away(node.brick("vol-brick"), node.brick("elsewhere"));
  const std::string person = top_ + "/person", program = top_ + "/program", json = top_ + "/json";
  const pid_t waiting = on_terminal(node, "volume start vol force", person),
              silent = on_terminal(node, "--mode=script volume start vol force", program),
              structured = on_terminal(node, "--json volume start vol force", json);
  EXPECT_TRUE(eventually([&] { return has(person, "\rvolume start: vol: 0 of 1 bricks are online, waiting for "); }))
      << read_text(person);
  fs::rename(node.brick("elsewhere"), node.brick("vol-brick"));
  const int end = end_of(waiting);
  EXPECT_TRUE(end == 0 || end == 3) << end << read_text(person);  // the brick has come in time, or not
  end_of(silent);
  end_of(structured);
  // The line is gone in the end.
  EXPECT_TRUE(has(person, "\r\033[Kvolume start: vol: success")) << read_text(person);
  for (const std::string& quiet : {program, json}) EXPECT_FALSE(has(quiet, "\033[K")) << read_text(quiet);
}

TEST_F(MgmtProgress, BrickStart_ProcessHangs_IsSaidOnATerminalAlone) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const Node& node = nodes_[0];
  create_volume("vol");
  run(node, {"volume", "start", "vol"});
  const std::string path = node.brick("vol-brick");
  const pid_t brick = brick_pid(path);
  ASSERT_NE(brick, 0);
  freeze(node), ::kill(brick, SIGSTOP);
  const std::string person = top_ + "/person", program = top_ + "/program", json = top_ + "/json";
  const std::string verb = "brick start " + path + " --conf-dir=" + node.conf();
  const pid_t silent = on_terminal(node, "--mode=script " + verb, program),
              structured = on_terminal(node, "--json " + verb, json), waiting = on_terminal(node, verb, person);
  EXPECT_TRUE(eventually([&] { return has(person, "\rbrick start: waiting until /"); })) << read_text(person);
  ::kill(brick, SIGCONT), ::kill(node.pid, SIGCONT);
  for (const pid_t each : {waiting, silent, structured}) EXPECT_EQ(end_of(each), 0);
  EXPECT_TRUE(has(person, "\r\033[KThe brick " + path + " is already running.")) << read_text(person);
  for (const std::string& quiet : {program, json}) EXPECT_FALSE(has(quiet, "\033[K")) << read_text(quiet);
}

TEST_F(MgmtProgress, Status_IsColouredOnATerminalAlone) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  const auto shown = [&](const char* name) {
    EXPECT_EQ(end_of(on_terminal(nodes_[0], "volume status vol", top_ + "/" + name)), 0);
    return read_text(top_ + "/" + name);
  };
  ::setenv("TERM", "xterm", 1), ::unsetenv("NO_COLOR");
  EXPECT_NE(shown("coloured").find("\033[3"), std::string::npos);
  EXPECT_EQ(run(nodes_[0], {"volume", "status", "vol"}).find('\033'), std::string::npos);
  ::setenv("NO_COLOR", "1", 1);
  EXPECT_EQ(shown("plain").find("\033[3"), std::string::npos);
}

TEST_F(MgmtProgress, Probe_NodeTakesLong_IsSaid) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  freeze(nodes_[1]);
  const std::string shown = top_ + "/shown";
  const pid_t probing = on_terminal(nodes_[0], "peer probe " + nodes_[1].address, shown);
  EXPECT_TRUE(eventually([&] { return has(shown, "peer probe: " + nodes_[1].address + " is joining the cluster"); }))
      << read_text(shown);
  ::kill(nodes_[1].pid, SIGCONT);
  end_of(probing);
}

}  // namespace
}  // namespace voldfs
