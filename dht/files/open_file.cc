#include "dht/files/open_file.h"

#include <fcntl.h>

#include <utility>

#include "brick/wire/barriers.h"
#include "brick/wire/frame.h"
#include "brick/wire/open_flags.h"
#include "dht/files/open_file_table.h"
#include "dht/node/refs.h"

namespace voldfs::dht {
namespace {

// flags that act when a file is opened first
constexpr int kOnce = O_CREAT | O_EXCL | O_TRUNC | wire::kOpenGather | wire::kOpenWithContent;
constexpr uint32_t kNumberStride = 2'654'435'761;  // far from all numbers in use

}  // namespace

OpenFile::OpenFile(OpenFileTable& table, Rpc& rpc, const NodePtr& node, uint16_t brick, const wire::EntryBody& entry,
                   const Grant& grant, uint32_t flags, const Caller& opener, unique_fd descriptor)
    : table_(table),
      rpc_(rpc),
      node_(node),
      location_({brick, entry.open}),
      flags_(flags & ~static_cast<uint32_t>(kOnce)),
      handed_out_(descriptor.valid()),
      descriptor_(std::move(descriptor)),
      opener_([&] {
        Caller who = opener;
        who.interrupted = nullptr;  // lives no longer than the request that opens
        who.takes_descriptor = handed_out_;
        return who;
      }()),
      attr_at_open_(entry.attr),
      grant_at_open_(grant),
      losses_heard_(node->state().durability()->losses_reported()),
      durability_(node->state().durability()) {
  durability_->note_brick(brick, rpc.last_verifier(durability_->brick()));
  // The reply to each write outdates the cached attributes, and the first read at the brick suspends them. The
  // attributes in the reply to a change may lack another change by this mount that has a lower sequence number.
  const bool changes_file = flags & (O_TRUNC | O_CREAT | O_EXCL);
  if (handed_out_ || (flags & wire::kOpenDirect)) node->state().suspend_attr();
  else if (grant.may_be_kept && !changes_file) node->state().note_attr({entry.attr, grant});
}

OpenFile::~OpenFile() {
  close();
  const auto known = (flags_ & O_ACCMODE) != O_RDONLY ? node_->state().attr() : std::nullopt;
  if (known && !has_settled_blocks(known->attr)) node_->state().forget_attr();
  node_->end_open(std::move(durability_));
}

OpenFile::Address OpenFile::address() const {
  const OpenLocation::Place place = location_.get();
  return {place.brick, object_ref(node_), place.open};
}

void OpenFile::close() {
  if (!closed_.exchange(true)) table_.remove(*this);
}

void OpenFile::note_reply(uint64_t verifier, bool wrote) {
  const uint32_t losses = durability_->note(verifier, wrote);
  for (uint32_t first = losses_at_first_write_; wrote && losses < first;)
    if (losses_at_first_write_.compare_exchange_weak(first, losses)) break;
}

Result<void> OpenFile::take_loss() {
  const uint32_t losses = durability_->losses();
  if (losses_heard_.exchange(losses) == losses) return {};
  durability_->note_reported(losses);
  return fail(durability_->last_loss());
}

Result<void> OpenFile::take_own_loss() {
  return durability_->losses() > losses_at_first_write_ ? take_loss() : Result<void>();
}

bool OpenFile::note_failed_write_back(Error error) {
  if (int none = 0; !write_back_error_.compare_exchange_strong(none, error.code)) return false;
  durability_->note_loss(error);
  return true;
}

bool OpenFile::note_refused_write_back(Error error, uint64_t offset, uint32_t thread) {
  const uint32_t losses = durability_->note_loss(error);
  uint32_t before = losses - 1;
  losses_heard_.compare_exchange_strong(before, losses);  // take_loss() would report it a second time
  return refused_writes_.note(error, offset, thread);
}

Result<void> OpenFile::check_written_back() const {
  const int error = write_back_error_;
  return error != 0 ? fail(error) : Result<void>();
}

Result<void> OpenFile::reclaim_write_grant() {
  const Address at = address();
  wire::Request request(wire::Op::kOpen, wire::OpenBody{at.object, flags_ | wire::kOpenGather, at.open});
  request.header().flags |= wire::kRequestFlagReclaim;
  const auto reply = rpc_.call(at.brick, std::move(request), opener_);
  if (!reply) return fail(reply.error());
  return write_grant_of(*reply).may_be_kept ? Result<void>() : fail(wire::kGrantLost);
}

void OpenFile::renew() {
  losses_heard_.store(durability_->losses_reported());
  sync_failed_ = false;
  lock_lost_ = false;
}

Result<uint32_t> OpenFile::reclaim_at(const Address& at, const Caller& caller) {
  Caller who = opener_;
  who.pid = caller.pid;
  who.interrupted = caller.interrupted, who.only_if_killed = caller.only_if_killed;
  who.only_if_up = caller.only_if_up, who.patience_ms = caller.patience_ms;
  wire::OpenBody body{};
  body.object = at.object;
  body.flags = flags_;
  body.open = at.open;
  wire::Request request(wire::Op::kOpen, body);
  request.header().flags |= wire::kRequestFlagReclaim;
  const auto reply = rpc_.call(at.brick, std::move(request), who);
  if (!reply) return fail(reply.error());
  const auto entry = reply->body<wire::EntryBody>();
  if (!entry) return fail(entry.error());
  // A brick that has gained replicas gives a new handle, which is also valid at its next primary.
  const wire::Handle& handle = entry->object.handle;
  if (handle.size != 0 && handle.type != at.object.handle.type && node_->location().brick == at.brick)
    node_->set_location({at.brick, handle});
  note_reclaimed(at.brick, *reply);
  return entry->open;
}

Result<void> OpenFile::reopen(const Caller& caller) {
  const Address at = address();
  const auto open = reclaim_at(at, caller);
  is_refused_ = !open && !open.error().is_errno();
  return open.map([&](uint32_t number) { location_.set({at.brick, number}); });
}

std::vector<OpenFilePtr> OpenFile::reopen_others(std::span<const OpenFilePtr> files) {
  const Address own = address();
  std::vector<OpenFilePtr> sent, left;
  std::vector<std::byte> requests;
  for (const OpenFilePtr& file : files) {
    const Address at = file->address();
    // A batch gives no new handle, and says nothing of descriptors.
    const bool fits = !file->handed_out_ && !file->is_closed() && at.brick == own.brick &&
                      at.object.handle.type == own.object.handle.type;
    (fits ? sent : left).push_back(file);
    if (fits) wire::append_request(requests, {wire::Op::kOpen, wire::OpenBody{at.object, file->flags_, at.open}});
  }
  // A brick that does not know kVacated would refuse the batch until its grace period has ended.
  if (sent.size() <= 2 || !rpc_.call(own.brick, wire::Request(wire::Op::kVacated, wire::VacatedBody{}), {}))
    return {files.begin(), files.end()};
  const auto batch = [&] {
    wire::Request request(wire::Op::kBatch, std::span<const std::byte>(requests));
    request.header().flags |= wire::kRequestFlagReclaim;
    return request;
  };
  const auto reply = rpc_.call(own.brick, batch(), {});
  const auto statuses = reply ? wire::parse_array<uint32_t>(reply->data) : fail(reply.error());
  for (size_t i = 0; i < sent.size(); ++i) {
    if (statuses && statuses->size() == sent.size() && (*statuses)[i] == 0)
      sent[i]->note_reclaimed(own.brick, *reply), sent[i]->is_refused_ = false;
    else left.push_back(sent[i]);
  }
  return left;
}

void OpenFile::note_reclaimed(SubvolumeId brick, const wire::Reply& reply) {
  durability_->note_brick(brick, rpc_.last_verifier(durability_->brick()));
  durability_->note(reply.header.verifier, false);
}

Result<OpenFile::Address> OpenFile::open_copy(SubvolumeId brick, const wire::Handle& handle) {
  Address copy{brick, {node_->id(), handle}, location_.get().open};
  auto open = reclaim_at(copy, unless_down({}));
  // The session has that number for another file there.
  for (int tries = 0; tries < kRetriesMax && !open && open.error().code == wire::kOpenUnknown; ++tries) {
    copy.open = copy.open * kNumberStride | 1;
    open = reclaim_at(copy, unless_down({}));
  }
  if (!open) return fail(open.error());
  copy.open = *open;
  return copy;
}

Result<void> OpenFile::follow(const wire::Reply& refusal, const Caller& caller) {
  const auto stub = refusal.body<wire::EntryBody>();
  return stub ? table_.follow(stub->link, caller) : fail(stub.error());
}

Result<void> OpenFile::find_again(const Caller& caller) { return table_.find_again(*this, caller); }

}  // namespace voldfs::dht
