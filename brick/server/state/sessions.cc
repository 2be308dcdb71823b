#include "brick/server/state/sessions.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <system_error>

#include "brick/base/disk/listing.h"
#include "brick/server/state/limits.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/tables/store.h"
#include "brick/store/tables/subdirectories.h"
#include "brick/wire/op_info.h"

namespace voldfs::server {

namespace {

uint64_t random_session_id() {
  uint64_t id = 0;
  while (id == 0) std::memcpy(&id, Id::random().bytes.data(), sizeof id);
  return id;
}

// Of a directory whose number of subdirectories a cut operation may have left as it was.
Result<void> count_again(store::Store& store, const Id& id) {
  auto dir = store.directories().find(id);
  if (!dir)
    return dir.error().code == wire::kDirAbsent || dir.error().code == wire::kDirRemoved ? Result<void>()
                                                                                         : fail(dir.error());
  return store::recount_subdirectories(**dir);
}

// A file without a name that was made for a client which has not heard of it: the client does not reclaim it, and it
// would be deleted after the grace period. One that has been closed is gone.
void keep_unheard(store::Store& store, const SlotFile& file) {
  for (uint32_t slot = 0; slot < file.slots(); ++slot) {
    if (file.state(slot) != SlotState::kDone) continue;
    wire::ReplyBuilder reply;
    file.recall(slot, reply);
    const wire::EntryBody entry = opened_by(reply);
    if (entry.open == 0 || reply.header.op != static_cast<uint16_t>(wire::Op::kTmpfile)) continue;
    auto fd = store.open_files().open_nameless(entry.object.id, O_RDWR);
    if (!fd && fd.error().code == wire::kStaleHandle) continue;
    const auto kept = fd ? store.open_files().insert(file.header().session, entry.object.id, std::move(*fd),
                                                     static_cast<int>(file.intent(slot).flags), entry.open)
                         : fail(fd.error());
    if (!kept) spdlog::warn("tmpfile_not_kept file={} error={}", entry.object.id.hex(), kept.error().code);
  }
}

// Decides each slot that noted an intent without a result. `to_count`: directories whose subdirectories have to be
// counted again when all slots are settled.
void recover_slots(store::Store& store, SlotFile& file, IntentRecovery recover_intent, std::set<Id>& to_count) {
  for (uint32_t slot = 0; slot < file.slots(); ++slot) {
    if (file.state(slot) != SlotState::kNoted) continue;
    if (file.intent(slot).counts != 0) to_count.insert({file.intent(slot).dir, file.intent(slot).dir2});
    wire::ReplyBuilder reply;
    const Outcome outcome = recover_intent(store, file.header().session, file.intent(slot), reply);
    const char* word = outcome == Outcome::kHappened ? "happened" : outcome == Outcome::kDidNot ? "did_not" : "unknown";
    spdlog::info("slot_settled session={} slot={} operation={} outcome={}", file.header().session, slot,
                 wire::op_name(static_cast<wire::Op>(file.intent(slot).op)), word);
    if (outcome == Outcome::kHappened) {
      file.finish_with(slot, static_cast<int>(reply.header.status), reply);
    } else if (outcome == Outcome::kDidNot) {
      file.forget(slot);
    } else {
      wire::ReplyBuilder nothing;
      file.finish_with(slot, wire::kUnsettled, nothing);
    }
  }
}

}  // namespace

Sessions::Sessions(int dot, const Id& boot, uint32_t lease_ms, CleanUp clean_up)
    : dot_(dot), boot_(boot), lease_ms_(lease_ms), clean_up_(std::move(clean_up)) {}

Result<void> Sessions::load(store::Store& store, IntentRecovery recover_intent) {
  std::set<Id> to_count;  // when all is settled
  const auto names = names_in(dot_, "sessions");
  if (!names) return names.error().code == ENOENT ? Result<void>{} : fail(names.error());
  for (const std::string& name : *names) {
    if (name.starts_with('.')) continue;
    auto file = SlotFile::open(dot_, boot_, name);
    bool may_return = true;
    if (const auto header = SlotFile::header_of(dot_, name)) {
      // With the host's memory it may be lost that there are some.
      const bool is_known = header->boot == boot_ || !store.unclean();
      may_return = !is_known || !wire::caches_nothing(header->client);
      const uint64_t id = header->boot == boot_ ? header->session : 0;
      if (!header->lockless || !is_known) lock_holders_[header->client] = file ? id : 0;
      if (header->write_grants && is_known) writers_[header->client] = id;
    }
    if (!file && (file.error().code == ESTALE || file.error().code == EPROTO)) {
      spdlog::info("session_dropped session={} reason={}", name,
                   file.error().code == ESTALE ? "earlier_boot" : "cut_or_damaged");
      ++died_;
      if (file.error().code == ESTALE && may_return) of_earlier_boot_.push_back(name);
      else remove_file(name);
      continue;
    }
    if (!file) return fail(file.error());
    recover_slots(store, **file, recover_intent, to_count);
    // Only a restore needs its slots and its open files again, as a mount does.
    if (wire::caches_nothing((*file)->header().client) && (*file)->header().restores == 0) {
      remove_file(name);
      continue;
    }
    keep_unheard(store, **file);
    auto session = std::make_shared<Session>(std::move(*file), lease_ms_, true);
    spdlog::info("session_restored session={} client={}", session->id(), session->client().hex());
    std::lock_guard lock(mutex_);
    sessions_.emplace(session->id(), std::move(session));
  }
  for (const Id& id : to_count) {
    if (auto counted = count_again(store, id); !counted)
      spdlog::warn("subdirectories_not_counted dir={} error={}", id.hex(), counted.error().code);
  }
  return {};
}

void Sessions::end_grace() {
  if (frozen_.load()) return;
  for (const std::string& name : of_earlier_boot_) remove_file(name);
}

Result<std::unique_ptr<SlotFile>> Sessions::make_file(uint64_t id, const Id& client, uint32_t key_number) {
  auto file = SlotFile::create(dot_, boot_, id, client, wire::kSlotsMax, key_number);
  if (file) return file;
  spdlog::warn(
      "session_volatile session={} error={}: its client may cache nothing, and a resend over a restart of the brick will not be recognized",
      id, file.error().code);
  return SlotFile::create_volatile(boot_, id, client, wire::kSlotsMax, key_number);
}

std::vector<std::shared_ptr<Session>> Sessions::ended_of(const Id& client) {
  std::vector<std::shared_ptr<Session>> found;
  std::lock_guard lock(mutex_);
  std::erase_if(ended_, [](const auto& session) { return session.expired(); });
  for (const auto& each : ended_)
    if (auto session = each.lock(); session && session->client() == client) found.push_back(std::move(session));
  return found;
}

Result<std::shared_ptr<Session>> Sessions::create(const Id& client, uint32_t key_number) {
  for (const auto& earlier : ended_of(client))
    if (!earlier->await_idle(kSlotWaitMs)) return fail(EAGAIN);
  {
    std::lock_guard lock(mutex_);
    if (sessions_.size() >= kSessionsMax) return fail(EUSERS);
  }
  const uint64_t id = random_session_id();
  auto file = make_file(id, client, key_number);
  if (!file) return fail(file.error());
  std::shared_ptr<Session> session;
  try {
    session = std::make_shared<Session>(std::move(*file), lease_ms_, false);
  } catch (const std::system_error& error) {  // no descriptor left for its notifications
    remove_file(std::to_string(id));
    return fail(error.code().value());
  }
  std::lock_guard lock(mutex_);
  sessions_.emplace(id, session);
  return session;
}

std::shared_ptr<Session> Sessions::find(uint64_t id, const Id& client) const {
  std::lock_guard lock(mutex_);
  const auto found = sessions_.find(id);
  if (found == sessions_.end() || found->second->client() != client || found->second->ended()) return nullptr;
  return found->second;
}

std::shared_ptr<Session> Sessions::find(uint64_t id) const {
  std::lock_guard lock(mutex_);
  const auto found = sessions_.find(id);
  return found == sessions_.end() ? nullptr : found->second;
}

void Sessions::end(const std::shared_ptr<Session>& session) {
  {
    std::lock_guard lock(mutex_);
    if (sessions_.erase(session->id()) == 0) return;
    session->end();
    lately_ended_.try_emplace(session->id(), Ended{session->grants_end(), false});
    ended_.push_back(session);
  }
  if (!said_bye(session->id())) ++died_;
  clean_up_(session->id());
  if (!frozen_.load()) remove_file(std::to_string(session->id()));
}

void Sessions::remove_file(const std::string& name) {
  if (store::disk().unlinkat(dot_, ("sessions/" + name).c_str(), 0) != 0 && errno != ENOENT) {
    spdlog::warn("session_file_left session={} error={}", name, errno);
  }
}

void Sessions::note_bye(uint64_t id) {
  std::lock_guard lock(mutex_);
  lately_ended_[id] = {boottime_ms() + lease_ms_, true};
}

bool Sessions::said_bye(uint64_t id) const {
  std::lock_guard lock(mutex_);
  const auto found = lately_ended_.find(id);
  return found != lately_ended_.end() && found->second.said_bye;
}

int64_t Sessions::believes_until(uint64_t id) const {
  std::lock_guard lock(mutex_);
  if (const auto found = sessions_.find(id); found != sessions_.end()) return found->second->grants_end();
  const auto found = lately_ended_.find(id);
  return found == lately_ended_.end() || found->second.said_bye ? 0 : found->second.lease_end;
}

size_t Sessions::expire(const std::optional<LockTimeout>& lock_timeout) {
  const int64_t now = boottime_ms();
  const int64_t shortest_ms = std::min<int64_t>(lease_ms_, lock_timeout ? lock_timeout->length_ms : INT64_MAX);
  // A brick that was stopped itself (SIGSTOP, the host's suspend) has not heard yet what its clients have said since.
  // Half of the time: whoever speaks in time had more than that left.
  const bool was_stopped = now - looked_ms_.exchange(now) > shortest_ms / 2;
  {
    std::lock_guard lock(mutex_);
    std::erase_if(lately_ended_, [now](const auto& ended) { return ended.second.lease_end < now; });
  }
  size_t ended = 0;
  for (const auto& session : all()) {
    if (was_stopped) session->touch();
    if (session->stalls.load() != 0) session->renew();
    const bool has_lock_timeout =
        lock_timeout && now - session->touched_ms() >= shortest_ms && lock_timeout->applies(*session);
    const int64_t silent_ms = now - session->touched_ms();
    if (silent_ms < (has_lock_timeout ? lock_timeout->length_ms : lease_ms_)) {
      session->save_lease();
      continue;
    }
    spdlog::warn("session_expired session={} client={} silent_ms={}", session->id(), session->client().hex(),
                 silent_ms);
    end(session);
    ++ended;
  }
  return ended;
}

bool Sessions::all_reclaimed() const {
  std::lock_guard lock(mutex_);
  return of_earlier_boot_.empty() &&
         std::none_of(sessions_.begin(), sessions_.end(), [](const auto& entry) { return entry.second->to_reclaim(); });
}

bool Sessions::is_absent(uint64_t id) const {
  const auto session = find(id);
  return !session || session->to_reclaim();
}

bool Sessions::awaits_writer(const Id& but) const {
  return std::ranges::any_of(writers_, [&](const auto& each) { return each.first != but && is_absent(each.second); });
}

// Not one whose session has ended since, for its locks have ended with that.
bool Sessions::awaits_lock_holder() const {
  return std::ranges::any_of(lock_holders_, [&](const auto& each) {
    const auto session = find(each.second);
    return each.second == 0 || (session && session->to_reclaim());
  });
}

bool Sessions::has_writer_of_earlier_boot() const {
  return std::ranges::any_of(writers_, [](const auto& each) { return each.second == 0; });
}

std::vector<std::shared_ptr<Session>> Sessions::all() const {
  std::lock_guard lock(mutex_);
  std::vector<std::shared_ptr<Session>> out;
  out.reserve(sessions_.size());
  for (const auto& [id, session] : sessions_) out.push_back(session);
  return out;
}

void Sessions::freeze() {
  frozen_.store(true);
  for (const auto& session : all()) session->file().freeze();
}

}  // namespace voldfs::server
