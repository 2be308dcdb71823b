#include "dht/restore/restored_path.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <vector>

#include "brick/base/text/user_text.h"

namespace voldfs::dht {
namespace {

// Linux has the same limit.
constexpr int kFollowedLinksMax = 40;

std::deque<std::string> names_in_path(const std::string& path) {
  std::deque<std::string> names;
  for (const std::filesystem::path& name : std::filesystem::path(path).relative_path())
    if (!name.empty() && name != ".") names.push_back(name.native());
  return names;
}

bool is_symlink(const MaybeObject& object) { return object && object->type == wire::ObjectType::kSymlink; }

class PathWalk {
 public:
  PathWalk(const SnapshotPair& pair, RestoredPath path) : pair_(pair), rest_(std::move(path)) {}

  Explained<std::optional<ComparedPath>> run() {
    const auto root = complete_or_none(pair_.newer.directory(kRootId, kAsRoot));
    if (!root) return explain(pair_.describe(root.error()));
    auto advanced = enter({.newer = *root});
    while (advanced) {
      // The path has ended at a directory that was already entered, so step back and look it up as the last component.
      if (rest_.names.empty()) {
        if (ancestors_.size() == 1) return std::nullopt;
        rest_.names.push_back(ancestors_.back().name);
        ancestors_.pop_back();
      }
      const std::string name = std::move(rest_.names.front());
      rest_.names.pop_front();
      if (name == "..") {
        ancestors_.pop_back();
        if (ancestors_.empty()) return explain("A symbolic link in the path leads out of the volume.");
        continue;
      }
      const auto step = look_up(name);
      if (!step) return explain(pair_.describe(step.error()));
      if (is_symlink(step->newer) && (!rest_.names.empty() || rest_.is_directory)) advanced = follow(*step);
      else if (rest_.names.empty()) return finish(*step);
      else advanced = enter(*step);
    }
    return explain(advanced.error());
  }

 private:
  struct Directory {
    std::string path{}, name{};
    SnapshotObject newer{};
    MaybeObject older{};
  };

  Result<ComparedPath> look_up(const std::string& name) const {
    const Directory& dir = ancestors_.back();
    const auto before = dir.older ? complete_or_none(pair_.older.lookup(*dir.older, name, kAsRoot)) : MaybeObject();
    const auto after = before ? complete_or_none(pair_.newer.lookup(dir.newer, name, kAsRoot)) : before;
    if (!after) return fail(after.error());
    return ComparedPath{dir.path + "/" + name, name, dir.newer.id(), *before, *after};
  }

  tl::unexpected<std::string> path_not_found(const std::string& path) const {
    return explain(fmt::format(
        "Neither snapshot {} nor the volume contains {}. Specify the path from the root of the volume, without the "
        "mount point.",
        pair_.older.snapshot().name, path));
  }

  // Descends into a directory. As in .snaps, it is paired with the older directory that has the same id, even after a
  // rename. If there is none, it is paired with the directory that had its name.
  Explained<void> enter(const ComparedPath& step) {
    if (!step.older && !step.newer) return path_not_found(step.path);
    if (!step.newer || !step.newer->is_directory())
      return explain(fmt::format(
          "The volume currently has no directory {}. Create it first, or restore that directory instead.", step.path));
    auto same = complete_or_none(pair_.older.directory(step.newer->id(), kAsRoot));
    if (!same) return explain(pair_.describe(same.error()));
    if (!*same && step.older && step.older->is_directory()) same = step.older;
    ancestors_.push_back({step.path, step.last_name, *step.newer, *same});
    return {};
  }

  Explained<void> follow(const ComparedPath& link) {
    const auto target_of = [](const SnapshotReader& reader, const MaybeObject& object) {
      return object && is_symlink(object) ? reader.readlink(*object, kAsRoot) : std::string();
    };
    const auto target = target_of(pair_.newer, link.newer);
    const auto former = target ? target_of(pair_.older, link.older) : target;
    if (!former) return explain(pair_.describe(former.error()));
    const auto refuse = [&](const char* why) {
      return explain(fmt::format("{} is a symbolic link to {}, {}. Specify a path without that link.", link.path,
                                 quote_for_message(*target), why));
    };
    if (target->starts_with('/')) return refuse("which depends on where the volume is mounted");
    if (link.older && *former != *target) return refuse("but it was different in the snapshot");
    if (++links_ > kFollowedLinksMax) return refuse("and the path has too many levels of symbolic links");
    const std::deque<std::string> names = names_in_path(*target);
    rest_.names.insert(rest_.names.begin(), names.begin(), names.end());
    return {};
  }

  Explained<std::optional<ComparedPath>> finish(ComparedPath step) const {
    if (!step.older && !step.newer) return path_not_found(step.path);
    if (!step.older && step.newer && step.newer->is_directory()) {
      const auto renamed = complete_or_none(pair_.older.directory(step.newer->id(), kAsRoot));
      if (!renamed) return explain(pair_.describe(renamed.error()));
      step.older = *renamed;
    }
    const MaybeObject& named = step.older ? step.older : step.newer;
    if (rest_.is_directory && named && !named->is_directory())
      return explain(fmt::format("{} is not a directory{}. Specify the path without the trailing slash.", step.path,
                                 step.older ? " in the snapshot" : ""));
    return step;
  }

  const SnapshotPair& pair_;
  RestoredPath rest_;
  // The directories that have been entered, starting with the root.
  std::vector<Directory> ancestors_;
  int links_ = 0;
};

}  // namespace

Explained<RestoredPath> RestoredPath::parse(const std::string& path) {
  if (path.empty()) return explain("The path is empty. To restore the whole volume, specify \"/\".");
  RestoredPath parsed{names_in_path(path), path.ends_with('/') || path.ends_with("/.")};
  for (const std::string& name : parsed.names)
    if (!wire::check_name(name))
      return explain(fmt::format("The path must not contain the component {}.", quote_for_message(name)));
  return parsed;
}

Explained<std::optional<ComparedPath>> RestoredPath::resolve(const SnapshotPair& pair) const {
  return PathWalk(pair, *this).run();
}

}  // namespace voldfs::dht
