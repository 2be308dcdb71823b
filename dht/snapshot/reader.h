#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/config/snapshot_list.h"
#include "brick/wire/snapshot.h"
#include "dht/route/rpc.h"

namespace voldfs::dht {

// A file or directory as it was at a snapshot, and how to reach it. A value.
struct SnapshotObject {
  wire::ObjectType type{};
  wire::ObjectRef ref{};
  SubvolumeId brick = 0;  // that had it; of a directory, its home
  Id dir{};               // the directory in which it lay
  std::string name{};     // by which it was found; empty for a directory that was found by its id
  wire::Attr attr{};
  wire::DirRecord record{};  // of a directory
  // A brick of the directory has not answered, so the times and the link count in `attr` may be too low.
  bool is_partial = false;

  const Id& id() const { return ref.id; }
  bool is_directory() const { return type == wire::ObjectType::kDirectory; }
};

// A name as its authority had it.
struct SnapshotName {
  std::string name{};
  SubvolumeId authority = 0;
  wire::SnapshotEntry entry{};  // its type and object.id are always known, unless it has a status
};

struct SnapshotListing {
  std::vector<SnapshotName> names{};  // ascending; may be empty before the end. A status in them is never ENOENT.
  std::string next{};                 // the `after` of the next page; empty: this is the last one
};

// The same page before resolve(): some of its names may have led to nothing.
struct SnapshotCandidates {
  std::vector<std::string> names{};
  std::string next{};
};

using SnapshotXattrs = std::map<std::string, std::vector<std::byte>, std::less<>>;

// Reads one snapshot of a volume (docs/design/snapshots.md). It needs no grants or opens, caches nothing, repairs
// nothing, and checks no permissions. Blocking; any thread.
//
// ESTALE: the snapshot has been deleted. EIO: it is broken, or a brick that has the answer is down or gone. ENOENT is
// always the word of the brick that would know.
class SnapshotReader {
 public:
  // The lists of all bricks that are up, merged. EIO: none answers.
  static Result<SnapshotList> list_snapshots(Topology& topology, Rpc& rpc, const Caller& caller);

  // `list` says whether the snapshot is broken.
  SnapshotReader(Topology& topology, Rpc& rpc, const SnapshotList& list, Snapshot snapshot);

  const Snapshot& snapshot() const { return snapshot_; }

  Result<SnapshotObject> directory(const Id& id, const Caller& caller) const;
  Result<SnapshotObject> lookup(const SnapshotObject& dir, std::string_view name, const Caller& caller) const;
  // The names after `after`, which is empty at the start.
  Result<SnapshotListing> list(const SnapshotObject& dir, std::string_view after, const Caller& caller) const;
  // The first half of list(). A page has up to a MiB of names from each brick, and a resolved name takes 450 bytes.
  Result<SnapshotCandidates> candidates(const SnapshotObject& dir, std::string_view after, const Caller& caller) const;
  // Many names in few requests: one for each, in their order, with the status ENOENT if it led to nothing.
  Result<std::vector<SnapshotName>> resolve(const SnapshotObject& dir, std::span<const std::string> names,
                                            const Caller& caller) const;
  // What a name leads to, with its attributes. Asks nobody for a file that lay at its authority.
  Result<SnapshotObject> follow(const SnapshotObject& dir, const SnapshotName& name, const Caller& caller) const;

  Result<SnapshotXattrs> xattrs(const SnapshotObject& object, const Caller& caller) const;  // without voldfs's own
  Result<std::string> readlink(const SnapshotObject& link, const Caller& caller) const;
  // Short only at the file's end.
  Result<size_t> read(const SnapshotObject& file, uint64_t offset, std::span<std::byte> into,
                      const Caller& caller) const;
  // The file has only zeros from `offset` up to the result, which is its size if no data follows.
  Result<uint64_t> next_data(const SnapshotObject& file, uint64_t offset, const Caller& caller) const;

  // The bricks that have a part in the snapshot and are still in the volume, ascending.
  std::vector<SubvolumeId> bricks() const;
  // Any query to one brick, with the errors above. It sets body.snapshot.
  Result<wire::Reply> ask(SubvolumeId brick, wire::SnapshotReadBody body, std::string_view name, const Caller& caller,
                          std::span<const std::byte> data = {}, std::span<std::byte> data_into = {}) const;

 private:
  using Copies = std::map<SubvolumeId, Result<wire::SnapshotEntry>>;  // of one directory

  Error translate_error(Error error, const Caller& caller) const;
  std::vector<Answer> ask_each(const std::vector<SubvolumeId>& ordinals, wire::SnapshotReadBody body,
                               std::string_view name, const Caller& caller) const;
  bool is_member(const wire::DirRecord& record, SubvolumeId brick) const;
  void fetch_copies(const Id& id, std::vector<SubvolumeId> ordinals, Copies& copies, const Caller& caller) const;
  Result<SnapshotObject> merge_directory(const Id& id, Copies copies, bool has_name, const Caller& caller) const;
  Result<void> look_up_at(SubvolumeId brick, const Id& dir, std::span<SnapshotName* const> names,
                          const Caller& caller) const;

  Topology& topology_;
  Rpc& rpc_;
  const Snapshot snapshot_;
  const bool is_broken_;
};

}  // namespace voldfs::dht
