#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <regex>
#include <set>
#include <string>
#include <vector>

// A range-for keeps only the last object of its range alive. In `for (auto& x : state()->volumes)` the shared_ptr is
// gone before the first turn, and the compilers that build voldfs do not warn. This test looks for such loops in all
// sources, by the names of the functions that return an owner by value. It sees one line at a time.
namespace voldfs {
namespace {

class DanglingRanges {
 public:
  // Notes the function that the line declares, if it returns an owner by value.
  void learn(const std::string& line) {
    static const std::regex declaration(R"((?:(?:_ptr|Result|Explained|optional)<.*>|\wPtr) (?:\w+::)*(\w+)\()");
    if (line.find("> ") == std::string::npos && line.find("Ptr ") == std::string::npos) return;
    if (std::smatch match; std::regex_search(line, match, declaration)) owners_.insert(match[1]);
  }

  // Whether the line is a loop over something inside the result of such a function.
  bool dangles(const std::string& line) const {
    static const std::regex loop(R"(^\s*for \((?:[^;:]|::)*? : (\*?)(?:\w+(?:\([^()]*\))?(?:\.|->|::))*?(\w+)\()"
                                 R"((?:[^()]|\([^()]*\))*\)(->|\.value\(\)|\)))");
    std::smatch match;
    if (line.find("for (") == std::string::npos || !std::regex_search(line, match, loop)) return false;
    return owners_.contains(match[2]) && (match[3] != ")" || match[1] == "*");
  }

 private:
  std::set<std::string> owners_;
};

TEST(DanglingRangesTest, Examples_AreToldApart) {
  DanglingRanges ranges;
  ranges.learn("  std::shared_ptr<const ClusterState> state() const;");
  ranges.learn("Result<std::vector<std::string>> Store::names(int dir) {");
  ranges.learn("  const std::shared_ptr<Node>& node() const;");
  for (const char* line : {"for (const auto& [name, volume] : node_.state()->volumes) {",
                           "  for (auto& x : mount().node.state()->volumes) f(x);", "for (auto& x : *names(fd.get()))",
                           "for (const std::string& x : store->names(1).value()) {"})
    EXPECT_TRUE(ranges.dangles(line)) << line;
  for (const char* line : {"for (auto& x : state->volumes) f(state()->version);", "for (auto& x : node()->names)",
                           "for (auto& x : *names) {", "for (auto& x : state().members) {"})
    EXPECT_FALSE(ranges.dangles(line)) << line;
}

TEST(DanglingRangesTest, Sources_HaveNone) {
  namespace fs = std::filesystem;
  std::vector<std::pair<fs::path, std::string>> lines;
  DanglingRanges ranges;
  for (const char* folder : {"brick", "dht", "fuse", "mgmt", "tools", "tests"}) {
    for (const auto& file : fs::recursive_directory_iterator(fs::path(VOLDFS_SOURCE_DIR) / folder)) {
      const bool is_header = file.path().extension() == ".h";
      if (!is_header && file.path().extension() != ".cc") continue;
      std::ifstream source(file.path());
      for (std::string line; std::getline(source, line);) {
        if (is_header) ranges.learn(line);
        lines.emplace_back(file.path(), line);
      }
    }
  }
  ASSERT_TRUE(ranges.dangles("for (auto& brick : map()->bricks)")) << "the headers were not read";
  for (const auto& [file, line] : lines)
    EXPECT_FALSE(ranges.dangles(line)) << file << ": keep the call's result in a variable:\n" << line;
}

}  // namespace
}  // namespace voldfs
