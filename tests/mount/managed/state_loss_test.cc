#include <sys/stat.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>

#include "tests/lib/managed_volume.h"

// The field's first note, in its variants: files of one node's state are removed, cut off or edited, the daemon
// restarted or not, and then the volume is deleted, stopped, changed or started through the other node or the same.
// Whatever it is: it happens on all nodes, or on none with a reason, and the files are back. VOLDFS_STEPS=all: every
// command after every damage, in each variant.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

// What is damaged: a node's state directory, or that of its configuration; or those of both nodes at once.
struct Damage {
  const char* name;
  void (*apply)(const fs::path& state, const fs::path& conf);
  bool files_of_the_log = false, on_both = false;
};

// At one stroke: the daemon that runs puts files back into a directory while it is being emptied.
void take_away(const fs::path& path) {
  const fs::path gone = path.parent_path().string() + ".gone";
  fs::rename(path, gone);
  fs::remove_all(gone);
}
void truncate_file(const fs::path& path) { fs::resize_file(path, fs::file_size(path) / 2); }
void truncate_log(const fs::path& state, const fs::path&) {
  for (const auto& entry : fs::directory_iterator(state / "log"))
    if (entry.file_size() > 1000) truncate_file(entry.path());
}
void edit_file(const fs::path& path) {
  std::string text = read_text(path);
  const size_t at = text.find("vol");
  text.replace(at == std::string::npos ? 0 : at, 3, "XXX");
  std::ofstream(path, std::ios::trunc) << text;
}

const Damage kDamages[] = {
    {"the volume's files removed", [](const fs::path& state, const fs::path&) { take_away(state / "maps"); }},
    {"the volume's map cut off",
     [](const fs::path& state, const fs::path&) { truncate_file(state / "maps/vol.json"); }},
    {"the volume's map edited", [](const fs::path& state, const fs::path&) { edit_file(state / "maps/vol.json"); }},
    {"the volume's secret removed",
     [](const fs::path& state, const fs::path&) { fs::remove(state / "maps/vol.json.secret"); }},
    {"the state's copy removed", [](const fs::path& state, const fs::path&) { fs::remove(state / "state.json"); }},
    {"the state's copy edited", [](const fs::path& state, const fs::path&) { edit_file(state / "state.json"); }},
    {"the log removed", [](const fs::path& state, const fs::path&) { take_away(state / "log"); }},
    {"a file of the log removed",
     [](const fs::path& state, const fs::path&) {
       for (const auto& entry : fs::directory_iterator(state / "log"))
         if (entry.file_size() > 1000) return static_cast<void>(fs::remove(entry.path()));
     },
     true},
    {"the log cut off", truncate_log, true},
    {"the log damaged",
     [](const fs::path& state, const fs::path&) {
       for (const auto& entry : fs::directory_iterator(state / "log")) {
         if (entry.file_size() < 1000 || entry.path().extension() == ".meta") continue;
         std::fstream file(entry.path(), std::ios::in | std::ios::out | std::ios::binary);
         file.seekp(500);
         file << "damage";
       }
     },
     true},
    {"the log's term and vote removed",
     [](const fs::path& state, const fs::path&) {
       for (const char* file : {"log/metadata1", "log/metadata2"}) fs::remove(state / file);
     },
     true},
    {"the second copy of the promises removed",
     [](const fs::path&, const fs::path& conf) { fs::remove(conf / "voter.json"); }},
    {"everything removed",
     [](const fs::path& state, const fs::path&) {
       for (const auto& entry : fs::directory_iterator(state))
         if (entry.path().filename() != "lock") take_away(entry.path());
     }},
    {"the directory itself removed", [](const fs::path& state, const fs::path&) { take_away(state); }},
    {"the identity removed", [](const fs::path&, const fs::path& conf) { fs::remove(conf / "node.json"); }},
    {"the copy of the identity removed",
     [](const fs::path& state, const fs::path&) { fs::remove(state / "node.json"); }},
    {"the bricks' flags removed", [](const fs::path&, const fs::path& conf) { take_away(conf / "bricks"); }},
    {"the maps and the state's copies cut off on both nodes",
     [](const fs::path& state, const fs::path&) {
       for (const char* file : {"maps/vol.json", "maps/vol.json.secret", "state.json"}) truncate_file(state / file);
     },
     false, true},
    {"the logs and the state's copies cut off on both nodes",
     [](const fs::path& state, const fs::path& conf) {
       truncate_file(state / "state.json");
       truncate_log(state, conf);
     },
     true, true},
};

class StateLossFaultSlow : public ManagedVolume, public testing::WithParamInterface<int> {
 protected:
  // The node that is damaged, whether it is restarted, and the node that the command is given to.
  bool restart() const { return GetParam() & 1; }
  size_t victim() const { return (GetParam() >> 1) & 1; }
  size_t speaker() const { return (GetParam() >> 2) & 1; }

  // Which command meets which damage: each of them each, through the damaged node and through the other, once while it
  // runs and once restarted.
  size_t first_verb() const { return static_cast<size_t>(GetParam() + (victim() != speaker())) % kVerbs; }

  void damage(const Damage& damage) {
    std::vector<size_t> victims = {victim()};
    if (damage.on_both) victims.push_back(1 - victim());
    expect_copies_written();
    if (restart())
      for (const size_t i : victims) kill_node(nodes_[i]);
    std::map<size_t, ino_t> logs;
    for (const size_t i : victims) {
      logs[i] = inode(nodes_[i].state() + "/log");
      if (!restart()) freeze(nodes_[i]);  // or it may replace the files that are being listed
      damage.apply(nodes_[i].state(), nodes_[i].conf());
      if (!restart()) ::kill(nodes_[i].pid, SIGCONT);
    }
    for (const size_t i : victims) {
      if (restart()) {
        start_node(nodes_[i]);
      } else if (damage.files_of_the_log) {
        // A daemon that runs finds at once what is wrong with its files, and not at the next start: there is another
        // log.
        EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
          const ino_t now = inode(nodes_[i].state() + "/log");
          return now != 0 && now != logs[i];
        }));
      }
    }
    for (const Node& node : nodes_) EXPECT_EQ(ctl(node, {"volume", "list"}).out, "vol\n") << node.address;
  }
  static ino_t inode(const std::string& path) {
    struct stat st {};
    return ::stat(path.c_str(), &st) == 0 ? st.st_ino : 0;
  }
  // The command happens in the end: what the damage has cost for a while, the cluster mends by itself.
  void expect_done(const std::vector<std::string>& arguments, const std::string& already) {
    Output last;
    const bool done = wait_until(kDeadlineMs, [&] {
      last = ctl(nodes_[speaker()], arguments);
      // A try that failed has said why, and the next one may find that it has happened after all.
      return last.code == 0 || (last.code == 1 && last.err.find(already) != std::string::npos);
    });
    EXPECT_TRUE(done) << arguments[1] << last;
  }
  // The whole state, as a node's daemon tells it.
  static Json state_of(const Node& node) {
    const Output read = ctl(node, {"get-state", "--json"});
    return read.code == 0 ? read.json()["state"] : Json();
  }
  static Json version_of(const Node& node) {
    const Json state = state_of(node);
    return state.is_null() ? state : state.at("version");
  }
  void expect_all_equal() {
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
      const Json first = state_of(nodes_[0]);
      return !first.is_null() && first == state_of(nodes_[1]);
    }));
  }
  // What a node goes by that has lost the rest is a second behind, and would have it undo what was just changed.
  void expect_copies_written() {
    for (const Node& node : nodes_) {
      EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
        const Json copy = Json::parse(read_text(node.conf() + "/state.json"), nullptr, false);
        return copy.is_object() && copy.at("state").at("version") == version_of(node);
      }));
    }
  }
  void expect_files_back() {
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
      const Node &damaged = nodes_[victim()], &other = nodes_[1 - victim()];
      const auto is_back = [&](const std::string& file) {
        const std::string text = read_text(damaged.state() + file);
        return !text.empty() && text == read_text(other.state() + file);
      };
      return is_back("/maps/vol.json") && is_back("/maps/vol.json.secret") && fs::exists(brick_conf(victim(), "vol")) &&
             fs::exists(damaged.conf() + "/node.json") && fs::exists(damaged.state() + "/node.json");
    }));
  }
  void expect_bricks(bool up) {
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return (pid(0) != 0) == up && (pid(1) != 0) == up; }));
  }
  void expect_no_volume() {
    for (size_t node = 0; node < 2; ++node) {
      const fs::path flags = nodes_[node].conf() + "/bricks";  // removed, it is made again for a brick alone
      EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
        return ctl(nodes_[node], {"volume", "list"}).out == "No volumes present in cluster\n" &&
               !fs::exists(nodes_[node].state() + "/maps/vol.json") && (!fs::exists(flags) || fs::is_empty(flags));
      }));
    }
  }

  void stop() { expect_done({"volume", "stop", "vol"}, "is not started"); }
  void start() { expect_done({"volume", "start", "vol"}, "is already started"); }

  // Each is given to a started volume, and leaves one.
  void set_after(const Damage& each) {
    const pid_t bricks[] = {pid(0), pid(1)};
    damage(each);
    expect_done({"volume", "set", "vol", "user.last", each.name}, "no such error");
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] {  // the damaged one is back among the others
      const Output got = ctl(nodes_[1 - speaker()], {"volume", "get", "vol", "user.last"});
      return got.code == 0 && got.out.find(each.name) != std::string::npos;
    }));
    // Nothing of it has touched a brick.
    EXPECT_EQ(pid(0), bricks[0]);
    EXPECT_EQ(pid(1), bricks[1]);
  }
  void stop_after(const Damage& each) {
    damage(each);
    stop();
    expect_bricks(false);
    start();
  }
  void start_after(const Damage& each) {
    stop();
    expect_bricks(false);
    damage(each);
    start();
  }
  // It comes back as its bricks know it.
  void delete_after(const Damage& each) {
    stop();
    expect_bricks(false);
    damage(each);
    expect_done({"volume", "delete", "vol"}, "does not exist");
    expect_no_volume();
    run(nodes_[0], {"backup", top_ + "/backup", "--from-bricks", brick(0, "vol")});
    expect_done({"restore", top_ + "/backup"}, "no such error");
    start();
  }
  static constexpr size_t kVerbs = 4;
  void give_after(const Damage& each, size_t verb) {
    switch (verb) {
      case 0: return set_after(each);
      case 1: return stop_after(each);
      case 2: return start_after(each);
      default: return delete_after(each);
    }
  }
};

TEST_P(StateLossFaultSlow, EachDamage_SetStopStartDelete_HoldEverywhere) {
  make_volume("vol");
  const fs::path mnt = mount("vol");
  std::ofstream(mnt / "kept") << "kept";
  const char* steps = ::getenv("VOLDFS_STEPS");
  const size_t verbs_each = steps && steps == std::string("all") ? kVerbs : 1;
  for (size_t i = 0; i < std::size(kDamages) * verbs_each; ++i) {
    const Damage& each = kDamages[i / verbs_each];
    const size_t verb = (first_verb() + i) % kVerbs;
    SCOPED_TRACE(std::string(each.name) + ", then verb " + std::to_string(verb));
    give_after(each, verb);
    expect_bricks(true);
    expect_files_back();
    expect_all_equal();
    // The mount hears of a start after the bricks.
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return read_text(mnt / "kept") == "kept"; }));
  }
  unmount(mnt);
  stop();
  damage(kDamages[0]);
  expect_done({"volume", "delete", "vol"}, "does not exist");
  expect_all_equal();
  // And it stays so, whoever is restarted first.
  for (size_t node : {victim(), 1 - victim()}) kill_node(nodes_[node]);
  for (size_t node : {victim(), 1 - victim()}) start_node(nodes_[node]);
  expect_all_equal();
  expect_no_volume();
}

std::string variant(const testing::TestParamInfo<int>& info) {
  return std::string(info.param & 2 ? "Second" : "First") + "Damaged" + (info.param & 1 ? "Restarted" : "Running") +
         (((info.param >> 1) & 1) == ((info.param >> 2) & 1) ? "AndAsked" : "OtherAsked");
}
INSTANTIATE_TEST_SUITE_P(Variants, StateLossFaultSlow, testing::Range(0, 8), variant);

}  // namespace
}  // namespace voldfs::test
