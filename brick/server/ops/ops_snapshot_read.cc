#include "brick/base/clock.h"
#include "brick/base/encoding.h"
#include "brick/server/ops/ops_snapshot.h"
#include "brick/server/state/server_state.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/past/listings.h"
#include "brick/store/past/snapshot_view.h"
#include "brick/wire/mirror.h"

namespace voldfs::server {
namespace {

using store::past::SnapshotView;

// A batch answers no further query after this time, so that a slow disk does not look like a broken link.
constexpr int64_t kBatchMs = 200;

// Adds the file's saved handle, and whether it was removed, so that a diff need not search for the file's names.
Result<void> trace_file(const SnapshotView& view, uint32_t until, wire::SnapshotEntry& file) {
  const auto handle = view.recorded_handle(file.object.id);
  const auto is_removed = until != 0 ? view.is_removed_by(file.object.id, until) : false;
  if (!handle || !is_removed) return fail(handle ? is_removed.error() : handle.error());
  file.object.handle = *handle;
  if (*is_removed) file.attr.nlink = 0;
  return {};
}

Result<void> reply_with_state(Call& call, const SnapshotView& view, const store::past::ObjectLocator& subject,
                              uint32_t until) {
  auto state = view.state(subject);
  auto entry = state ? SnapshotView::describe(subject.ref.id, *state) : fail(state.error());
  if (!entry) return fail(entry.error());
  if (subject.dir.is_none() && entry->type != wire::ObjectType::kDirectory)
    if (auto traced = trace_file(view, until, *entry); !traced) return traced;
  call.reply.set_body(*entry);
  call.reply.name = std::move(state->name), call.reply.name2 = std::move(state->target);
  call.reply.data = std::move(state->xattrs);
  return {};
}

Result<void> reply_with_entries(Call& call, const SnapshotView& view, const Id& dir) {
  const std::vector<std::string_view> names = wire::split_texts(call.request.data);
  if (names.size() > wire::kSnapshotLookupsMax) return fail(EPROTO);
  for (const std::string_view name : names) {
    if (auto valid = wire::check_name(name); !valid) return valid;
    const auto entry = view.lookup(dir, std::string(name));
    const uint32_t status = entry == fail(ENOENT) ? ENOENT : EIO;
    wire::append_bytes(call.reply.data, wire::bytes_of(entry.value_or(wire::SnapshotEntry{.status = status})));
  }
  return {};
}

Result<void> take_open_names(store::past::NameHints& hints, std::span<const std::byte> list) {
  while (!list.empty()) {
    const auto fixed = wire::take_value<wire::OpenName>(list);
    if (!fixed || fixed->name_size > list.size()) return fail(EPROTO);
    const std::string_view name(reinterpret_cast<const char*>(list.data()), fixed->name_size);
    if (auto valid = wire::check_name(name); !valid) return valid;
    hints.set(fixed->file, fixed->dir, name);
    list = list.subspan(name.size());
  }
  return {};
}

// The reply is empty if the whole range is a hole.
Result<void> reply_with_hashes(Call& call, const SnapshotView& view, const store::past::ObjectLocator& file,
                               const wire::SnapshotReadBody& body) {
  std::span<const std::byte> request = call.request.data;
  const auto seed = wire::take_value<uint64_t>(request);
  if (!seed || !request.empty()) return fail(EPROTO);
  const auto next = view.next_data(file, body.offset);
  if (!next || *next - body.offset >= body.size) return next.map([](uint64_t) {});
  std::vector<std::byte> data(body.size);
  return view.read(file, body.offset, data).map([&](size_t size) {
    for (size_t at = 0; at < size; at += wire::kHashBlockBytes) {
      const auto block = std::span(data).subspan(at, std::min<size_t>(size - at, wire::kHashBlockBytes));
      encoding::put(call.reply.data, wire::hash_block(block, *seed));
    }
  });
}

template <class Items>
Result<void> reply_with_page(Call& call, const Result<store::past::Page<Items>>& page) {
  if (!page) return fail(page.error());
  call.reply.set_body(wire::SnapshotPage{page->has_more});
  for (const auto& item : page->items) {
    if constexpr (std::is_same_v<typename Items::value_type, std::string>) wire::append_text(call.reply.data, item);
    else wire::append_bytes(call.reply.data, wire::bytes_of(item));
  }
  return {};
}

Result<void> answer_snapshot_query(Call& call, const SnapshotView& view, wire::SnapshotReadBody body) {
  using enum wire::SnapshotQuery;
  store::past::Past& past = call.server->past;
  const store::past::ObjectLocator subject{body.object, body.dir, std::string(call.request.name)};
  const bool names_object =
      body.query == kStat || body.query == kRead || body.query == kNextData || body.query == kHashes;
  if (names_object && (body.object.id.is_none() || store::is_kept_id(body.object.id))) return fail(EINVAL);
  if (auto valid = names_object && !body.dir.is_none() ? wire::check_name(subject.name) : Result<void>(); !valid)
    return valid;
  // A brick that was added after the snapshot has no records for it, and would answer with its live files.
  const auto layers = past.layers.current();
  const Snapshot* const snapshot = layers->list.find(body.snapshot);
  if ((names_object || body.query == kLookup) && snapshot && snapshot->last_ordinal < call.store.identity().ordinal)
    return fail(ENOENT);
  switch (body.query) {
    case kStat: return reply_with_state(call, view, subject, body.until);
    case kLookup: return reply_with_entries(call, view, body.dir);
    case kNames: return reply_with_page(call, list_names(past, call.store.directories(), body, subject.name));
    case kChanges: return reply_with_page(call, list_changes(past, body));
    case kChangedRanges:
      if (body.until == 0) body.until = UINT32_MAX;  // Compare with the live file.
      return reply_with_page(call, list_changed_ranges(past, body));
    case kRead:
      call.reply.data.resize(body.size);
      return view.read(subject, body.offset, call.reply.data).map([&](size_t size) { call.reply.data.resize(size); });
    case kNextData:
      return view.next_data(subject, body.offset).map([&](uint64_t at) { call.reply.set_body(wire::OffsetReply{at}); });
    case kHashes: return reply_with_hashes(call, view, subject, body);
    case kList:
    case kBatch:
    case kNextNumber:
    case kOpenNames: break;
  }
  return fail(EINVAL);
}

Result<void> answer_query(Call& call, const wire::SnapshotReadBody& body) {
  if (body.size > wire::kDataMax || (body.until != 0 && body.until <= body.snapshot)) return fail(EINVAL);
  store::past::Past& past = call.server->past;
  call.server->snapshot_uses.note(body, past.layers.current()->list);
  if (body.query == wire::SnapshotQuery::kList) {
    tell_snapshot_list(call);
    return {};
  }
  if (body.query == wire::SnapshotQuery::kNextNumber) {
    call.reply.set_body(wire::SnapshotNumber{past.layers.current()->list.next});
    return {};
  }
  const auto view_of = [&](uint32_t number) { return SnapshotView(past, call.store.directories(), number); };
  const auto answered = answer_snapshot_query(call, view_of(body.snapshot), body);
  auto done = view_of(body.snapshot).check();
  if (done && body.until != 0) done = view_of(body.until).check();
  if (done) done = answered == fail(EBADMSG) ? fail(EIO) : answered;
  if (done) return {};
  // Without a snapshot, the answer describes the live volume.
  call.reply.header.body_size = 0;
  call.reply.name.clear(), call.reply.name2.clear(), call.reply.data.clear();
  return done;
}

// Returns false, and appends nothing, if the answer does not fit into a reply.
bool append_answer(std::vector<std::byte>& answers, const Result<void>& status, const wire::ReplyBuilder& reply) {
  const size_t before = answers.size();
  encoding::put(answers, wire::BatchedAnswer{.status = status ? 0 : static_cast<uint32_t>(status.error().code),
                                             .body_size = reply.header.body_size,
                                             .name_size = static_cast<uint16_t>(reply.name.size()),
                                             .name2_size = static_cast<uint16_t>(reply.name2.size()),
                                             .data_size = static_cast<uint32_t>(reply.data.size())});
  wire::append_bytes(answers, std::span(reply.body).first(reply.header.body_size));
  encoding::put_text(answers, reply.name);
  encoding::put_text(answers, reply.name2);
  wire::append_bytes(answers, reply.data);
  if (answers.size() <= wire::kDataMax) return true;
  answers.resize(before);
  return false;
}

Result<void> answer_batch(Call& call) {
  const int64_t until_ms = boottime_ms() + kBatchMs;
  std::vector<std::byte> answers;
  for (std::span<const std::byte> rest = call.request.data; !rest.empty();) {
    wire::RequestView request;
    const auto query = wire::take_value<wire::BatchedQuery>(rest);
    if (!query || query->name_size > wire::kNameMax || !encoding::take_text(rest, query->name_size, request.name) ||
        query->data_size > rest.size())
      return fail(EPROTO);
    request.data = rest.first(query->data_size);
    rest = rest.subspan(query->data_size);
    wire::ReplyBuilder reply;
    Call one{request,         reply,       call.store, call.locks, call.session,
             call.session_id, call.client, call.note,  call.server};
    const auto status = answer_query(one, query->body);
    if (!append_answer(answers, status, reply) || boottime_ms() >= until_ms) break;
  }
  call.reply.set_body(wire::BatchReply{call.store.directory().pacer().mount_requests()});
  call.reply.data = std::move(answers);
  return {};
}

}  // namespace

void tell_snapshot_list(Call& call) {
  const std::string list = call.server->past.layers.current()->list.to_json();
  wire::append_bytes(call.reply.data, std::as_bytes(std::span(list)));
}

Result<void> op_snapshot_read(Call& call) {
  const auto body = call.request.as<wire::SnapshotReadBody>();
  if (!body) return fail(body.error());
  if (call.server == nullptr) return fail(EINVAL);
  if (body->query == wire::SnapshotQuery::kOpenNames)
    return take_open_names(call.server->past.name_hints, call.request.data);
  return body->query == wire::SnapshotQuery::kBatch ? answer_batch(call) : answer_query(call, *body);
}

}  // namespace voldfs::server
