#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/config/snapshot_list.h"
#include "brick/wire/snapshot.h"
#include "dht/route/rpc.h"

// Reads the files and directories of a snapshot (docs/design/snapshots.md, "Reading").
//
// A volume is spread over bricks (storage directories, each served by a process), and each brick can only report what
// its own part looked like at the snapshot. The comments below use these terms for the way in which the parts fit
// together:
//
// - The "authority" of a name is the brick that the name hashes to. That brick alone decides whether the name exists.
// - A "stub" is an entry at the authority that points to a file or directory on another brick.
// - A directory has a copy on each brick that stores some of its entries. Its "home" is the brick with the
//   authoritative copy.
namespace voldfs::dht {

// A file or directory as it was at a snapshot, together with what is needed to address it in further requests. It is a
// plain value that holds no resources on the bricks.
struct SnapshotObject {
  wire::ObjectType type{};
  wire::ObjectRef ref{};
  // The brick that stored the file, or the home of the directory.
  SubvolumeId brick = 0;
  // The id of the parent directory.
  Id dir{};
  // The name by which the object was found. It is empty for a directory that was found by its id.
  std::string name{};
  wire::Attr attr{};
  // For a directory, the metadata that its home stores. It says on which bricks the directory's entries are located.
  wire::DirRecord record{};
  // True if a brick with a copy of the directory did not respond. The timestamps and the link count in `attr` are
  // merged from all copies, so they may then be too low.
  bool is_partial = false;

  const Id& id() const { return ref.id; }
  bool is_directory() const { return type == wire::ObjectType::kDirectory; }
};

// A directory entry as its authority had it at the snapshot. SnapshotReader::follow() turns it into a SnapshotObject.
struct SnapshotName {
  std::string name{};
  SubvolumeId authority = 0;
  // If `entry.status` is 0, then `entry.type` and `entry.object.id` are valid, even for a stub. Otherwise the status is
  // an errno.
  wire::SnapshotEntry entry{};
};

// One page of a directory listing.
struct SnapshotListing {
  // The entries, sorted by name. Names that did not exist are left out. A page may be empty even if it is not the last
  // one.
  std::vector<SnapshotName> names{};
  // The value to pass as `after` to get the next page. It is empty on the last page.
  std::string next{};
};

// One page of names that may have existed in a directory. SnapshotReader::resolve() tells which of them did.
struct SnapshotCandidates {
  std::vector<std::string> names{};
  // The same as SnapshotListing::next.
  std::string next{};
};

// Maps the name of an extended attribute to its value.
using SnapshotXattrs = std::map<std::string, std::vector<std::byte>, std::less<>>;

// Work on item `index` of a loop. An error ends the loop.
using LoopBody = std::function<Result<void>(size_t index)>;

// Carries the queries of a SnapshotReader whose bricks are far away, so that many queries have to be in flight at once.
// Any thread may call it.
class QueryChannel {
 public:
  virtual ~QueryChannel() = default;
  // Sends one query, and waits for its reply.
  virtual Result<wire::Reply> ask(SubvolumeId brick, const wire::SnapshotReadBody& body, std::string_view name,
                                  std::span<const std::byte> data) = 0;
  // Calls `body` for each index below `count`, on several threads, and returns the first error. Loops may be nested.
  virtual Result<void> for_all(size_t count, const LoopBody& body) = 0;
};

// Presents one snapshot of a volume as a read-only tree, by combining the answers of the bricks. Clients use it for
// `.snaps`, the virtual directory in which users browse snapshots, and for mounted snapshots, and the diff and restore
// code uses it to compare snapshots.
//
// To use it, pick a snapshot from list_snapshots(), construct a reader, and call directory() with kRootId or the id of
// any other directory. From there, lookup() and list() descend the tree, and read(), readlink() and xattrs() return the
// contents of an object.
//
// A snapshot never changes, so the reader is separate from the code for the live volume and much simpler: it takes no
// leases for caching, opens no files, caches nothing and repairs nothing. It does not check permissions either, so a
// caller that acts for a user must do that. The functions block, and may be called from any thread.
//
// All functions that read the snapshot can fail with these errors:
// - ESTALE: The snapshot has been deleted.
// - EIO: The snapshot is broken (some of its saved data is lost), or a brick that is needed for the answer is offline
//   or has been removed. A brick may be offline for kRestartMs (a few seconds) before a request fails.
// - ENOENT: The name or directory did not exist at the snapshot. An offline brick never causes this error.
class SnapshotReader {
 public:
  // Returns the merged snapshot lists of all bricks that are online. Fails with EIO if no brick responds, or if a list
  // cannot be parsed.
  static Result<SnapshotList> list_snapshots(Topology& topology, Rpc& rpc, const Caller& caller);

  // `topology` (the volume's bricks) and `rpc` (which sends requests to them) must outlive the reader. `list` is used
  // only to find out whether the snapshot is broken. If `channel` is not null, it carries all queries, and must outlive
  // the reader too.
  SnapshotReader(Topology& topology, Rpc& rpc, const SnapshotList& list, Snapshot snapshot,
                 QueryChannel* channel = nullptr);

  const Snapshot& snapshot() const { return snapshot_; }

  // Runs a loop whose items are independent of each other. With a QueryChannel they run in parallel, and otherwise in
  // order on the caller's thread. Returns the first error.
  Result<void> for_all(size_t count, const LoopBody& body) const;
  // Like for_all(), but collects the value that `read` returns for each of `items`.
  template <class Items, class Read>
  auto read_all(const Items& items, const Read& read) const
      -> Result<std::vector<typename decltype(read(items[0]))::value_type>> {
    std::vector<typename decltype(read(items[0]))::value_type> values(items.size());
    const auto all = for_all(items.size(), [&](size_t index) {
      return read(items[index]).map([&](auto value) { values[index] = std::move(value); });
    });
    if (!all) return fail(all.error());
    return values;
  }

  // Finds a directory by its id, wherever it was in the tree. This sends a request to every brick.
  Result<SnapshotObject> directory(const Id& id, const Caller& caller) const;
  // Finds the object that had `name` in `dir`. Fails with ENOTDIR if `dir` is not a directory.
  Result<SnapshotObject> lookup(const SnapshotObject& dir, std::string_view name, const Caller& caller) const;
  // Returns the page of entries whose names sort after `after`. Pass an empty string to get the first page.
  Result<SnapshotListing> list(const SnapshotObject& dir, std::string_view after, const Caller& caller) const;
  // Returns the names for the same page as list(), without resolving them. A page has up to 1 MiB of names from each
  // brick, and a resolved name takes 450 bytes, so a caller can save memory by resolving a few at a time.
  Result<SnapshotCandidates> candidates(const SnapshotObject& dir, std::string_view after, const Caller& caller) const;
  // Looks up many names in batches. Returns one result for each name, in the same order. A name that did not exist has
  // the status ENOENT.
  Result<std::vector<SnapshotName>> resolve(const SnapshotObject& dir, std::span<const std::string> names,
                                            const Caller& caller) const;
  // Returns the object that an entry of `dir` refers to, with its attributes. This needs no request for a file that was
  // stored on the authority of its name.
  Result<SnapshotObject> follow(const SnapshotObject& dir, const SnapshotName& name, const Caller& caller) const;

  // Returns the extended attributes of the object, except for those that voldfs uses internally.
  Result<SnapshotXattrs> xattrs(const SnapshotObject& object, const Caller& caller) const;
  // Returns the target of a symbolic link. Fails with EINVAL for any other type of object.
  Result<std::string> readlink(const SnapshotObject& link, const Caller& caller) const;
  // Reads the data at `offset` into `into`, and returns the number of bytes. The read is short only at the end of the
  // file.
  Result<size_t> read(const SnapshotObject& file, uint64_t offset, std::span<std::byte> into,
                      const Caller& caller) const;
  // Skips a hole, like lseek(2) with SEEK_DATA. The file contains only zeros from `offset` up to the returned offset,
  // which is the file's size if no data follows.
  Result<uint64_t> next_data(const SnapshotObject& file, uint64_t offset, const Caller& caller) const;

  // Returns the bricks that were in the volume when the snapshot was taken and are still in the volume, in ascending
  // order.
  std::vector<SubvolumeId> bricks() const;
  // Sends any query (wire::SnapshotQuery) about this snapshot to one brick, and translates an error to those that the
  // class comment lists. It fills in `body.snapshot`. If `data_into` is not empty, it receives the data of the reply.
  Result<wire::Reply> ask(SubvolumeId brick, wire::SnapshotReadBody body, std::string_view name, const Caller& caller,
                          std::span<const std::byte> data = {}, std::span<std::byte> data_into = {}) const;

 private:
  // What each brick has answered about its copy of one directory.
  using Copies = std::map<SubvolumeId, Result<wire::SnapshotEntry>>;

  // Maps the error of a request to one that callers expect. ESTALE is passed on only if the snapshot list confirms the
  // deletion.
  Error translate_error(Error error, const Caller& caller) const;
  // Like ask(), but sends the query to several bricks in parallel.
  std::vector<Answer> ask_each(const std::vector<SubvolumeId>& ordinals, wire::SnapshotReadBody body,
                               std::string_view name, const Caller& caller) const;
  // Returns true if `brick` may have stored entries of the directory that `record` describes.
  bool is_member(const wire::DirRecord& record, SubvolumeId brick) const;
  // Asks those of `ordinals` that are not in `copies` yet about the directory `id`, and adds their answers.
  void fetch_copies(const Id& id, std::vector<SubvolumeId> ordinals, Copies& copies, const Caller& caller) const;
  // Finds the home of a directory, and merges the attributes of its copies. `copies` contains the answers that the
  // caller already has. `has_name` is true if the caller has found an entry that refers to the directory. If the home
  // has been removed from the volume, the call then fails with EIO instead of ENOENT.
  Result<SnapshotObject> merge_directory(const Id& id, Copies copies, bool has_name, const Caller& caller) const;
  // Looks up `names` on one brick, and fills in those that the brick had. The others are left unchanged.
  Result<void> look_up_at(SubvolumeId brick, const Id& dir, std::span<SnapshotName* const> names,
                          const Caller& caller) const;

  Topology& topology_;
  Rpc& rpc_;
  const Snapshot snapshot_;
  const bool is_broken_;
  QueryChannel* const channel_;
};

}  // namespace voldfs::dht
