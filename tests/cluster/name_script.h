#pragma once

#include <map>
#include <sstream>
#include <string>
#include <vector>

#include "tests/cluster/choices.h"

namespace voldfs::test {

// Calls on a small tree, written as "mv a x; mv b a". The verbs are create, mkdir, ln, mv, swap, rm, rmdir, fsync,
// and two without a path: idle lets the background work run, and rebalance moves names and files to other bricks.
struct NameCall {
  std::string verb, path, to;
};

// What exists before the first call, and is synced. True: a directory.
using ScriptTree = std::map<std::string, bool>;
inline const ScriptTree kFirstTree{{"a", false}, {"b", false}, {"d", true}, {"d/c", false}, {"e", true}};

inline std::vector<NameCall> parse_script(const std::string& script) {
  std::vector<NameCall> calls;
  std::istringstream lines(script);
  for (std::string line; std::getline(lines, line, ';');) {
    NameCall& call = calls.emplace_back();
    std::istringstream(line) >> call.verb >> call.path >> call.to;
  }
  return calls;
}

inline bool is_within(const std::string& path, const std::string& top) { return (path + '/').starts_with(top + '/'); }

// All calls that would succeed. `vacated`: paths that have existed.
inline std::vector<NameCall> possible_calls(const ScriptTree& tree, const std::vector<std::string>& vacated) {
  const auto is_empty = [&](const std::string& dir) {
    const auto next = tree.upper_bound(dir + '/');
    return next == tree.end() || !is_within(next->first, dir);
  };
  std::vector<std::string> free = vacated;
  free.emplace_back("x");
  for (const auto& [path, is_directory] : tree) free.push_back(path + "/x");
  std::erase_if(free, [&](const std::string& path) {
    const auto parent = tree.find(path.substr(0, path.rfind('/')));
    return tree.contains(path) || (path.find('/') != std::string::npos && (parent == tree.end() || !parent->second));
  });

  std::vector<NameCall> calls{{"idle", "", ""}};
  for (const std::string& path : free) calls.insert(calls.end(), {{"create", path, ""}, {"mkdir", path, ""}});
  for (const auto& [path, is_directory] : tree) {
    calls.push_back({"fsync", path, ""});
    if (is_empty(path)) calls.push_back({is_directory ? "rmdir" : "rm", path, ""});
    for (const std::string& to : free) {
      if (!is_within(to, path)) calls.push_back({"mv", path, to});
      if (!is_directory) calls.push_back({"ln", path, to});
    }
    for (const auto& [to, is_directory_too] : tree) {
      if (is_within(to, path) || is_within(path, to)) continue;
      if (is_directory == is_directory_too && is_empty(to)) calls.push_back({"mv", path, to});
      if (path < to) calls.push_back({"swap", path, to});
    }
  }
  return calls;
}

inline ScriptTree tree_after(const ScriptTree& before, const NameCall& call) {
  ScriptTree tree;
  for (const auto& [path, is_directory] : before) {
    const bool moves = call.verb == "mv" || call.verb == "swap";
    if (moves && is_within(path, call.path)) tree[call.to + path.substr(call.path.size())] = is_directory;
    else if (call.verb == "swap" && is_within(path, call.to))
      tree[call.path + path.substr(call.to.size())] = is_directory;
    else if (!call.verb.starts_with("rm") || path != call.path) tree[path] = is_directory;
  }
  if (call.verb == "create" || call.verb == "mkdir") tree[call.path] = call.verb == "mkdir";
  if (call.verb == "ln") tree[call.to] = false;
  return tree;
}

inline std::string choose_script(Choices& choices, size_t length) {
  ScriptTree tree = kFirstTree;
  std::vector<std::string> vacated;
  std::string script;
  for (size_t number = 0; number < length; ++number) {
    const std::vector<NameCall> calls = possible_calls(tree, vacated);
    const NameCall& call = calls[choices.below(calls.size())];
    script.append(number == 0 ? "" : "; ").append(call.verb).append(" ").append(call.path).append(" ").append(call.to);
    tree = tree_after(tree, call);
    if (!call.path.empty()) vacated.push_back(call.path);
  }
  return script;
}

}  // namespace voldfs::test
