#include "brick/replica/role/secondary.h"

#include <spdlog/spdlog.h>

#include <chrono>

#include "brick/base/check.h"
#include "brick/replica/heal/heal_target.h"
#include "brick/replica/role/update_conflict.h"
#include "brick/replica/stream/copy_read.h"
#include "brick/replica/tree/item_codec.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {

void Secondary::serve(LinkKind kind, Link& link) {
  const store::RootScope root;
  auto rest = expect_message(link, kStreamOpening, context_.timeouts.stall_ms());
  if (!rest) return;
  const auto opening = take_struct<Opening>(*rest);
  if (opening && kind == LinkKind::kRelay) return serve_relay(link, *opening, *rest);
  if (!opening || (kind != LinkKind::kVerify && !rest->empty()))
    return spdlog::warn("opening_refused replica={}", link.peer().uuid());
  if (kind == LinkKind::kVerify) return serve_verification(link, *opening, *rest);

  if (const auto answer = admit(*opening, &link); answer != Greeting::Answer::kAccepted) {
    static_cast<void>(greet(link, answer));  // The primary tries again either way.
    return;
  }
  serve_writer(kind, link, *opening);
  const MutexLock lock(mutex_);
  CHECK(writer_ == &link);
  writer_ = nullptr;
  changed_.notify_all();
}

void Secondary::serve_writer(LinkKind kind, Link& link, const Opening& opening) {
  LocalCopy& copy = context_.copy;
  CHECK(opening.term <= context_.voter.promised() && follower_.stream_number() == 0);  // FENCE: one writer at a time
  if (kind != LinkKind::kStream || opening.term != copy.journal().state().position.term)
    copy.journal().end_provisional();
  if (kind == LinkKind::kStream) {
    const Follower::Refused* refused = follower_.refused();
    // A refusal from another term is not reported, because this primary may not have that update.
    if (refused != nullptr && refused->term != opening.term) refused = nullptr;
    if (!greet(link, Greeting::Answer::kAccepted, refused) || !copy.is_exact() || refused != nullptr) return;
    const auto may_follow = [&] {
      return context_.voter.promised() == opening.term && !copy.tree().metadata_watch().is_erased();
    };
    const Error end = follower_.follow(link, opening, may_follow);
    return spdlog::info("stream_ended primary={} error={}", link.peer().uuid(), end.code);
  }
  follower_.await_syncs();
  copy.await_checkpoints();
  follower_.accept_repair();
  if (!greet(link, Greeting::Answer::kAccepted)) return;
  if (const auto healed = serve_heal(copy.tree(), copy.journal(), copy.quarantine(), link); !healed)
    spdlog::warn("heal_failed primary={} reason=\"{}\"", link.peer().uuid(), healed.error());
}

void Secondary::serve_verification(Link& link, const Opening& opening, std::span<const std::byte> suspects) {
  const Greeting::Answer answer = admit(opening, nullptr);
  const bool is_accepted = answer == Greeting::Answer::kAccepted;
  if (is_accepted && !suspects.empty()) {
    const auto items = decode_items(suspects);
    if (!items) return spdlog::warn("opening_refused replica={}", link.peer().uuid());
    // With kLinkRepair, the primary has already marked the inodes.
    if (link.features() & kLinkRepair) context_.copy.journal().demand_heal({});
    else context_.copy.accept_repair(*items, kOutvotedReason);
  }
  if (!greet(link, answer) || !is_accepted || !suspects.empty()) return;
  if (const auto verified = serve_comparison(context_.copy.as_compared_copy(), link, context_.directory->pacer());
      !verified)
    spdlog::info("verification_failed reason=\"{}\"", verified.error());
}

// Within a term, a position identifies one history. If this replica's buffer contains the tail's position, the records
// after it are the ones that the tail needs.
void Secondary::serve_relay(Link& link, const Opening& opening, std::span<const std::byte> rest) {
  const auto position = whole_struct<Position>(rest);
  if (!position) return spdlog::warn("opening_refused replica={}", link.peer().uuid());
  const Error end =
      position->term == opening.term && follows(opening) ? follower_.relay(link, *position) : Error(ESTALE);
  spdlog::debug("relay_ended tail={} error={}", link.peer().uuid(), end.code);
}

bool Secondary::follows(const Opening& opening) const {
  const std::optional<View> view = context_.voter.state().view;
  return view && view->lineage == opening.lineage && view->term == opening.term &&
         context_.voter.promised() == opening.term;
}

// An accepted `writer` remains the only writer until serve() clears writer_.
Greeting::Answer Secondary::admit(const Opening& opening, Link* writer) {
  using Answer = Greeting::Answer;
  if (follower_.is_stopping() || !context_.disk.is_ok() || boottime_ms() < context_.unavailable_until_ms.load())
    return Answer::kUnavailable;
  MutexLock lock(mutex_);
  // The opening may overtake the view that announces its term, or the end of our own term.
  changed_.wait_for(lock, std::chrono::milliseconds(kRoleChangeMs),
                    [&]() REQUIRES(mutex_) { return !is_suspended_ && follows(opening); });
  if (!follows(opening)) return Answer::kOtherTerm;
  if (writer != nullptr) {
    const std::pair own{opening.term, opening.attempt};
    if (own <= newest_) return Answer::kOtherTerm;
    newest_ = own;
    if (writer_ != nullptr) writer_->shut_down();
    const std::chrono::milliseconds timeout(context_.timeouts.silence_ms);
    if (!changed_.wait_for(lock, timeout, [this]() REQUIRES(mutex_) { return writer_ == nullptr; }))
      return Answer::kUnavailable;
    if (own != newest_ || !follows(opening)) return Answer::kOtherTerm;
  }
  if (is_suspended_) return Answer::kUnavailable;
  if (writer != nullptr) writer_ = writer;
  return Answer::kAccepted;
}

Result<void> Secondary::greet(Link& link, Greeting::Answer answer, const Follower::Refused* refused) {
  const TreeState state = context_.copy.journal().state();
  const bool is_full = answer == Greeting::Answer::kAccepted && follower_.take_is_full();
  const bool may_defer = (link.features() & kLinkProvisional) != 0 && !context_.copy.journal().has_failed_sync() &&
                         !context_.voter.state().was_rolled_back && !state.is_modified_out_of_band;
  const Greeting greeting{
      state.position, answer, state.condition, is_full, refused != nullptr, refused != nullptr && refused->is_confirmed,
      may_defer,      {}};
  if (refused == nullptr) return link.send(kStreamGreeting, {struct_bytes(greeting)});
  return link.send(kStreamGreeting, {struct_bytes(greeting), struct_bytes(refused->conflict.obstacle)});
}

void Secondary::suspend() {
  {
    MutexLock lock(mutex_);
    is_suspended_ = true;
    if (writer_ != nullptr) writer_->shut_down();
    changed_.wait(lock, [this]() REQUIRES(mutex_) { return writer_ == nullptr; });
  }
  follower_.await_syncs();
}

void Secondary::resume() {
  const MutexLock lock(mutex_);
  is_suspended_ = false;
  changed_.notify_all();
}

void Secondary::wake() {
  const MutexLock lock(mutex_);
  if (writer_ != nullptr && newest_.first != context_.voter.promised()) writer_->shut_down();
  changed_.notify_all();
}

Result<size_t> Secondary::read(const wire::CopyReadBody& request, std::span<std::byte> into) {
  if (!context_.disk.is_ok()) return fail(EIO);
  if (leaves_reads_to_primary()) return fail(EBUSY);
  const Pacer::Request of_client(context_.directory->pacer());
  const auto size = read_copy(context_.copy, follower_, request, into);
  read_bytes_ += size.value_or(0);
  return size;
}

bool Secondary::leaves_reads_to_primary() const {
  if (!context_.disk_meter.load(boottime_ms()).reads_slowly) return false;
  const std::optional<View> view = context_.voter.state().view;
  return view && !context_.voter.disk_load_of(view->primary).reads_slowly;
}

bool Secondary::has_link() const {
  const MutexLock lock(mutex_);
  return writer_ != nullptr;
}

}  // namespace voldfs::replica
