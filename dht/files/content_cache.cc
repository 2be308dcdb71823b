#include "dht/files/content_cache.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>

#include "brick/wire/frame.h"
#include "dht/cache/speculation.h"

namespace voldfs::dht {

ContentCache::ContentCache(Rpc& rpc, const Grants& grants)
    : rpc_(rpc),
      grants_(grants),
      reports_({.together = 256, .waiting = 1024, .interval = std::chrono::milliseconds(25)},
               [this](SubvolumeId brick, const std::vector<Id>& files) {
                 report(brick, files);
                 return true;
               }) {}

bool ContentCache::has_room() const {
  const MutexLock lock(mutex_);
  return bytes_ < kBytesMax;
}

void ContentCache::keep(const OpenFile& file, std::vector<std::byte> content, bool is_scanned) {
  auto kept = std::make_shared<Content>();
  kept->open = file.id(), kept->attr = file.attr_at_open(), kept->grant = file.grant_at_open();
  kept->bytes = std::move(content), kept->is_scanned = is_scanned;
  const MutexLock lock(mutex_);
  bytes_ += kept->bytes.size();
  if (const auto older = std::exchange(contents_[file.node()->id()], std::move(kept))) bytes_ -= older->bytes.size();
}

void ContentCache::drop(const OpenFile& file) {
  const MutexLock lock(mutex_);
  const auto found = contents_.find(file.node()->id());
  if (found == contents_.end() || found->second->open != file.id()) return;
  bytes_ -= found->second->bytes.size();
  contents_.erase(found);
}

std::shared_ptr<ContentCache::Content> ContentCache::find_valid(const Node& node) const {
  MutexLock lock(mutex_);
  const auto found = contents_.find(node.id());
  if (found == contents_.end()) return nullptr;
  auto content = found->second;
  lock.unlock();
  const std::span grant(&content->grant, 1);
  return !node.knows_newer(grant) && Grants::Delivery(grants_).seconds(node.id(), grant) > 0 ? content : nullptr;
}

std::optional<size_t> ContentCache::read(const OpenFile& file, uint64_t offset, std::span<std::byte> into) {
  const auto content = find_valid(*file.node());
  if (!content || content->open != file.id()) return std::nullopt;
  const auto rest = std::span(content->bytes).subspan(std::min<uint64_t>(offset, content->bytes.size()));
  const size_t size = std::min(rest.size(), into.size());
  std::copy_n(rest.begin(), size, into.begin());
  if ((file.flags() & O_NOATIME) || content->was_read.exchange(true)) return size;
  const OpenFile::Address at = file.address();
  {
    const MutexLock lock(mutex_);
    unreported_[at.object.id] = {at.brick,
                                 {at.object, content->attr.ctime, content->attr.ctime_ns, 0},
                                 file.node(),
                                 content->is_scanned,
                                 file.id()};
  }
  reports_.add(at.brick, at.object.id);
  return size;
}

// Without a grant, because any open may have changed the time of access.
std::optional<Entry> ContentCache::attr(const NodePtr& node) const {
  const auto content = node->is_file() ? find_valid(*node) : nullptr;
  if (!content || !content->is_scanned) return std::nullopt;
  Entry entry;
  entry.node = node;
  entry.attr = content->attr;
  return entry;
}

std::optional<ContentCache::Read> ContentCache::find_read(const Id& file) const {
  const MutexLock lock(mutex_);
  const auto found = unreported_.find(file);
  return found != unreported_.end() ? std::optional(found->second) : std::nullopt;
}

bool ContentCache::has_unreported_read(const Node& node) const { return node.is_file() && find_read(node.id()); }

bool ContentCache::has_unreported_read(const OpenFile& file) const {
  const auto read = find_read(file.node()->id());
  return read && read->open == file.id() && find_valid(*file.node());
}

void ContentCache::note_reported(const OpenFile& file) {
  const MutexLock lock(mutex_);
  const auto found = unreported_.find(file.node()->id());
  if (found != unreported_.end() && found->second.open == file.id()) unreported_.erase(found);
}

void ContentCache::report_read(const Node& node) {
  if (const auto read = node.is_file() ? find_read(node.id()) : std::nullopt)
    send_report(read->brick, wire::Request(wire::Op::kAccess, read->body), {&node.id(), 1});
}

void ContentCache::report(SubvolumeId brick, const std::vector<Id>& files) {
  std::vector<std::byte> requests;
  std::vector<Read> to_refresh;  // a scan does not come back
  for (const Id& file : files) {
    const auto read = find_read(file);
    if (!read) continue;
    wire::append_request(requests, wire::Request(wire::Op::kAccess, read->body));
    if (!read->is_scanned) to_refresh.push_back(*read);
  }
  if (!requests.empty())
    send_report(brick, wire::Request(wire::Op::kBatch, std::span<const std::byte>(requests)), files);
  if (to_refresh.size() > 1) refresh_attributes(brick, to_refresh);
}

// One request now saves one for each file that is used again. After an error those are sent.
void ContentCache::refresh_attributes(SubvolumeId brick, std::span<const Read> reads) {
  std::vector<wire::ObjectRef> objects(reads.size());
  std::ranges::transform(reads, objects.begin(), [](const Read& read) { return read.body.object; });
  const SpeculationScope speculation;
  Caller quick;
  quick.only_if_up = quick.fails_if_held = true;
  const auto reply = rpc_.call(brick, wire::Request(wire::Op::kGetattrMany, std::as_bytes(std::span(objects))), quick);
  const auto entries = reply ? wire::parse_array<wire::EntryBody>(reply->data) : fail(reply.error());
  if (!entries || entries->size() != reads.size()) return;
  for (size_t i = 0; i < reads.size(); ++i) {
    const wire::Attr& attr = (*entries)[i].attr;
    const Grant grant = attr_grant_of(*reply, attr);
    const NodePtr node = reads[i].node.lock();
    if (node && attr.mode != 0 && grant.may_be_kept && node->location().brick == brick)
      node->state().note_attr({attr, grant});
  }
}

// A read does not fail for its time of access, here as on a local file system.
void ContentCache::send_report(SubvolumeId brick, wire::Request request, std::span<const Id> files) {
  Caller quick;
  quick.only_if_up = true;
  if (const auto sent = rpc_.call(brick, std::move(request), quick); !sent)
    spdlog::debug("access_times_not_set brick={} files={} error={}", brick, files.size(), sent.error().code);
  for (const Id& file : files)
    if (const auto read = find_read(file))
      if (const NodePtr node = read->node.lock()) node->state().forget_attr();
  const MutexLock lock(mutex_);
  for (const Id& file : files) unreported_.erase(file);
}

}  // namespace voldfs::dht
