#pragma once

#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

#include "brick/base/mutex.h"
#include "dht/files/open_file.h"
#include "dht/util/told_later.h"

namespace voldfs::dht {

// The content and the attributes that the opens of small files have brought, until the first close(2). They count while
// the open's grant holds and this mount has not changed the file.
//
// The brick reads them without changing the time of access, because the application may never read. If it does, the
// brick is told in the background, with the open's next write, or before this mount asks for that time. Any thread;
// mutex_ is a leaf.
class ContentCache {
 public:
  static constexpr size_t kBytesMax = 16U << 20;  // beyond, opens bring nothing

  ContentCache(Rpc& rpc, const Grants& grants);

  bool has_room() const;
  // `is_scanned`: the file was opened ahead. Until it is closed, its attributes do not show that it has been read.
  void keep(const OpenFile& file, std::vector<std::byte> content, bool is_scanned);
  void drop(const OpenFile& file);

  // Empty: the brick has to be asked.
  std::optional<size_t> read(const OpenFile& file, uint64_t offset, std::span<std::byte> into);
  std::optional<Entry> attr(const NodePtr& node) const;

  bool has_unreported_read(const Node& node) const;
  // Whether it was a read through this open, and the file has not changed since. The open's write reports it, and
  // note_reported() follows.
  bool has_unreported_read(const OpenFile& file) const;
  void note_reported(const OpenFile& file);
  void report_read(const Node& node);  // now, blocking, if there is one
  void stop() { reports_.stop(); }

 private:
  struct Content {
    uint64_t open = 0;  // OpenFile::id()
    wire::Attr attr{};
    Grant grant;
    std::vector<std::byte> bytes;
    bool is_scanned = false;
    std::atomic<bool> was_read = false;
  };
  struct Read {
    SubvolumeId brick;
    wire::AccessBody body;
    std::weak_ptr<Node> node;
    bool is_scanned;
    uint64_t open;  // OpenFile::id()
  };

  std::shared_ptr<Content> find_valid(const Node& node) const;
  std::optional<Read> find_read(const Id& file) const;
  void report(SubvolumeId brick, const std::vector<Id>& files);
  void refresh_attributes(SubvolumeId brick, std::span<const Read> reads);
  void send_report(SubvolumeId brick, wire::Request request, std::span<const Id> files);

  Rpc& rpc_;
  const Grants& grants_;
  mutable Mutex<LockLevel::kUnordered> mutex_;
  std::unordered_map<Id, std::shared_ptr<Content>> contents_ GUARDED_BY(mutex_);
  size_t bytes_ GUARDED_BY(mutex_) = 0;
  std::unordered_map<Id, Read> unreported_ GUARDED_BY(mutex_);
  ToldLater<Id> reports_;
};

}  // namespace voldfs::dht
