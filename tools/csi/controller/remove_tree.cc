#include "tools/csi/controller/remove_tree.h"

#include "brick/base/clock.h"
#include "brick/base/text/user_text.h"

namespace voldfs::csi {
namespace {

// A directory that is being emptied, in passes through its listing.
struct Emptying {
  dht::NodePtr parent;
  std::string name;
  dht::NodePtr directory;
  std::shared_ptr<dht::DirStream> stream{};
  uint64_t cookie = 0;
  bool has_had_names = false;             // in this pass
  std::vector<dht::ListedEntry> names{};  // listed, and still to go
};

class TreeRemoval {
 public:
  TreeRemoval(VolumeSession& session, Emptying top) : session_(session), path_{std::move(top)} {}

  Answer<void> run() {
    while (!path_.empty()) {
      if (auto stepped = step(); !stepped) return refuse(refusal_for(stepped.error()));
    }
    return {};
  }

 private:
  Refusal refusal_for(Error error) const {
    Refusal refusal = failure("remove " + quoted_path(), error);
    if (error.code == EPERM)
      refusal.message +=
          " It may be immutable or append-only. Clear these attributes with `chattr -ia` on a mount of the volume.";
    return refusal;
  }

  // The path of what is being worked on. A very long one loses its beginning, because the caller knows the claim.
  std::string quoted_path() const {
    std::string text;
    const auto append = [&](const std::string& name) {
      const std::string quoted = quote_for_message(name);
      text += (text.empty() ? "" : "/") + quoted.substr(1, quoted.size() - 2);
    };
    for (const Emptying& level : path_) append(level.name);
    if (!at_.empty()) append(at_);
    if (text.size() > kShownPathSizeMax) text.replace(0, text.find('/', text.size() - kShownPathSizeMax), "...");
    return '"' + text + '"';
  }

  Result<void> step() {
    at_.clear();
    if (session_.deadline().left_ms() == 0) return fail(ETIMEDOUT);
    if (boottime_ms() >= next_check_ms_) return leave_what_has_moved();
    return path_.back().names.empty() ? list_or_remove() : remove_next_name();
  }

  // Whoever moves a directory out of the tree keeps the rest of it. A deep tree is checked less often.
  Result<void> leave_what_has_moved() {
    for (size_t depth = 0; depth < path_.size(); ++depth) {
      const Emptying& level = path_[depth];
      const auto entry = volume_.lookup(level.parent, level.name, {});
      if (!entry && entry.error().code != ENOENT) return fail(entry.error());
      if (!entry || entry->node != level.directory) path_.resize(depth);
    }
    next_check_ms_ = boottime_ms() + std::max(kRemovalCheckMs, std::ssize(path_) * kRemovalCheckMsPerLevel);
    return {};
  }

  Result<void> list_or_remove() {
    Emptying& level = path_.back();
    if (auto listed = list_more(level); !listed || !level.names.empty()) return listed;
    auto removed = note_removal(volume_.rmdir(level.parent, level.name, {}, level.directory->id()));
    if (removed) path_.pop_back();
    if (removed || removed.error().code != ENOTEMPTY || !level.has_had_names) return removed;
    level = {level.parent, level.name, level.directory};  // names have come during the pass
    return {};
  }

  Result<void> list_more(Emptying& level) {
    if (!level.stream) {
      auto stream = volume_.open_directory(level.directory, {});
      if (!stream) return fail(stream.error());
      level.stream = std::move(*stream);
    }
    return volume_.read_directory(*level.stream, level.cookie, 0, {}, [&](const dht::ListedEntry& entry) {
      if (level.names.size() == kRemovalBatchMax) return false;
      if (entry.name != "." && entry.name != "..") level.names.push_back(entry);
      level.cookie = entry.cookie;
      return true;
    });
  }

  Result<void> remove_next_name() {
    Emptying& level = path_.back();
    const bool is_directory = level.names.back().type == wire::ObjectType::kDirectory;
    at_ = std::move(level.names.back().name);
    level.names.pop_back();
    level.has_had_names = true;
    auto removed = is_directory ? fail(EISDIR) : note_removal(volume_.unlink(level.directory, at_, {}));
    if (removed || removed.error().code != EISDIR) return removed;
    const auto entry = volume_.lookup(level.directory, at_, {});
    if (!entry) return entry.error().code == ENOENT ? Result<void>() : fail(entry.error());
    if (!entry->node->is_directory()) return {};
    path_.push_back({level.directory, at_, entry->node});
    session_.prolong(kRemovalStallMs);
    return {};
  }

  Result<void> note_removal(const Result<void>& removed) {
    if (removed) session_.prolong(kRemovalStallMs);
    return removed || removed.error().code == ENOENT ? Result<void>() : removed;
  }

  VolumeSession& session_;
  dht::Volume& volume_ = session_.volume();
  std::vector<Emptying> path_;  // from the top
  std::string at_;              // the name in the last directory that is being removed, if any
  int64_t next_check_ms_ = 0;
};

}  // namespace

Answer<void> remove_tree(VolumeSession& session, const dht::NodePtr& parent, const std::string& name,
                         const dht::NodePtr& directory) {
  return TreeRemoval(session, {parent, name, directory}).run();
}

}  // namespace voldfs::csi
