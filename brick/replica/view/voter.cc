#include "brick/replica/view/voter.h"

#include <pthread.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <map>
#include <system_error>
#include <thread>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/config/replica_entry.h"
#include "brick/base/mutex.h"
#include "brick/replica/view/view_file.h"
#include "brick/replica/view/view_machine.h"
#include "brick/replica/view/vote_links.h"
#include "brick/replica/view/watermark_file.h"

namespace voldfs::replica {
namespace {

// Inode keys contain terms, so a new set must not repeat the terms of an earlier set on the same disk. The first term
// is therefore the time in milliseconds since 1970, which grows faster than terms do. It is also higher than the term
// of an earlier view file.
uint64_t founding_term(int folder) {
  constexpr uint64_t kTermsPerGeneration = uint64_t{1} << kGenerationShift;
  const auto now = std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds(1);
  uint64_t term = static_cast<uint64_t>(now) % (kTermsPerGeneration / 2);
  if (const auto earlier = views::ViewFile::read(folder)) {
    term = std::max(term, earlier->record.stamp().term % kTermsPerGeneration);
  }
  return term + 1;
}

std::string explain_view_file(Error error) {
  if (error.code == EPROTONOSUPPORT)
    return "The file .voldfs/replica/view was written by a newer release of voldbrick. Run that release.";
  if (error.code == EBADMSG || error.code == ENOENT) {
    return "The file .voldfs/replica/view is missing or damaged, so this replica cannot safely take part in elections. "
           "Replace the replica with `voldctl volume replace-brick`.";
  }
  return fmt::format("Cannot read or write .voldfs/replica/view: {}. Check the disk.",
                     std::generic_category().message(error.code));
}

}  // namespace

class Voter::Impl {
 public:
  Impl(VoterOptions options, views::ViewFile file)
      : options_(std::move(options)),
        timing_{options_.election_timeout_ms},
        file_(std::move(file)),
        watermarks_(options_.folder),
        machine_(options_.self, timing_, file_.contents().record, Id::random(), boottime_ms()),
        links_(options_.dial, timing_, link_handlers()) {
    take_own_watermark(watermarks_.get(options_.self));
    timer_ = std::thread([this] { run_timer(); });
    writer_ = std::thread([this] { run_writer(); });
  }
  ~Impl() { stop(); }

  void stop() {
    std::call_once(stop_once_, [&] {
      command([&](int64_t now_ms) REQUIRES(mutex_) {
        is_stopped_ = true;
        machine_.resign({}, now_ms);
      });
      links_.stop();
      timer_.join();
      writer_.join();
    });
  }

  void set_replicas(std::vector<Id> ids) {
    const auto is_self = [&](const Id& id) { return is_same_replica(id, options_.self); };
    const auto rank = static_cast<uint8_t>(std::ranges::find_if(ids, is_self) - ids.begin());
    command([&](int64_t) REQUIRES(mutex_) { machine_.set_rank(rank); });
    std::erase_if(ids, is_self);
    links_.set_peers(ids);
  }

  void serve(Link& link) { links_.serve(link); }

  DiskLoad disk_load_of(const Id& voter) const {
    const MutexLock lock(mutex_);
    const views::Heartbeat* const reply = machine_.replies().find(voter);
    return reply != nullptr ? reply->load : DiskLoad{};
  }

  bool is_dialed_by(const Id& voter) const {
    const MutexLock lock(mutex_);
    const auto found = requested_ms_.find(voter);
    return found != requested_ms_.end() && boottime_ms() - found->second < options_.election_timeout_ms;
  }

  VoterState state() const {
    const MutexLock lock(mutex_);
    return state_;
  }

  uint64_t promised() const { return promised_; }

  // The term is checked again to make sure that the end time did not belong to the lease of a later term.
  bool has_lease(uint64_t term) const {
    return lease_term_ == term && boottime_ms() < lease_end_ms_ && lease_term_ == term;
  }

  bool propose(const View& next) {
    bool is_taken = false;
    command([&](int64_t) REQUIRES(mutex_) { is_taken = machine_.propose(next); });
    return is_taken;
  }

  void resign(const Id& successor) {
    command([&](int64_t now_ms) REQUIRES(mutex_) { machine_.resign(successor, now_ms); });
  }

  Explained<void> force_promote() {
    Explained<void> begun = explain("This replica is stopping. Start it, and promote it again.");
    uint64_t term = 0;
    step([](int64_t) {});  // Refresh the machine's state of the tree, by which it decides.
    step([&](int64_t now_ms) REQUIRES(mutex_) {
      begun = machine_.force_promote(now_ms);
      term = machine_.acceptor().record().promised;
    });
    if (!begun) return begun;

    MutexLock lock(mutex_);
    const auto is_stored = [&]() REQUIRES(mutex_) { return machine_.acceptor().stored().promised >= term; };
    wake_.wait_for(lock, std::chrono::milliseconds(views::kPromotionMaxMs),
                   [&]() REQUIRES(mutex_) { return is_stored() || has_write_failed_ || is_stopped_; });
    if (is_stored()) return {};
    return explain(
        "This replica cannot write .voldfs/replica/view. Check its disk. The promotion takes effect "
        "as soon as the write succeeds.");
  }

 private:
  using Event = std::function<void(int64_t now_ms)>;  // An event runs with mutex_ held.

  views::VoteLinks::Handlers link_handlers() {
    views::VoteLinks::Handlers handlers;
    handlers.heartbeat = [this](int64_t asked_ms) {
      const DiskLoad load = options_.disk_load ? options_.disk_load() : DiskLoad{};
      const MutexLock lock(mutex_);
      views::Heartbeat heartbeat = machine_.heartbeat(asked_ms);
      heartbeat.load = load;
      return heartbeat;
    };
    handlers.on_request = [this](const Id& from, const views::Heartbeat& request) {
      step([&](int64_t now_ms) REQUIRES(mutex_) {
        requested_ms_[from] = now_ms;
        machine_.on_request(from, request, now_ms);
      });
    };
    handlers.on_reply = [this](const Id& from, const views::Heartbeat& reply) {
      step([&](int64_t now_ms) REQUIRES(mutex_) { machine_.on_reply(from, reply, now_ms); });
    };
    handlers.watermarks = [this](const Id& to) {
      const Position checkpoint = options_.durable_position ? options_.durable_position() : Position{};
      const MutexLock lock(mutex_);
      const views::VoteRecord& stored = machine_.acceptor().stored();
      return views::Watermarks{{stored.promised, stored.stamp(), checkpoint}, watermarks_.get(to)};
    };
    handlers.on_watermarks = [this](const Id& from, const views::Watermarks& marks) {
      watermarks_.raise(from, marks.sender);
      take_own_watermark(marks.receiver);
    };
    handlers.searches = options_.searches;
    handlers.on_searches = options_.on_searches;
    return handlers;
  }

  TreeState tree_state() const { return options_.is_witness ? TreeState{} : options_.tree_state(); }

  void take_own_watermark(const views::Watermark& mark) {
    const Position position = tree_state().position;
    command([&](int64_t now_ms) REQUIRES(mutex_) {
      const auto floor = machine_.on_watermark(mark, position, now_ms);
      if (!floor) return;
      if (!state_.is_rolled_back)
        spdlog::warn("replica_rolled_back term={} checkpoint={}", floor->promised, to_string(floor->checkpoint));
      watermarks_.raise(options_.self, *floor);
    });
  }

  // Applies an event, and advances the machine.
  void step(const Event& event) {
    const MutexLock in_order(step_mutex_);
    const TreeState tree = tree_state();
    const MutexLock lock(mutex_);
    if (is_stopped_) return;
    const uint64_t revision = machine_.revision();
    const int64_t now_ms = boottime_ms();
    event(now_ms);
    machine_.advance(tree, now_ms);
    publish();
    if (machine_.revision() != revision) links_.broadcast();
    if (has_news_ || machine_.acceptor().is_dirty()) wake_.notify_all();
  }

  // Applies an event, but leaves advancing the machine to the timer thread, because the caller may hold locks that the
  // callbacks take.
  void command(const Event& event) {
    const MutexLock lock(mutex_);
    event(boottime_ms());
    publish();
    has_news_ = true;
    wake_.notify_all();
  }

  // Publishes the machine's state to the rest of this process. This happens under the lock, so that the lease ends
  // locally before any peer can hear that it has ended.
  void publish() REQUIRES(mutex_) {
    const int64_t now_ms = boottime_ms();
    const views::Acceptor& acceptor = machine_.acceptor();
    const views::Leader* leader = machine_.leader();
    VoterState state;
    state.view = acceptor.stored().view;
    state.can_store = acceptor.can_store(now_ms);
    state.is_superseded = acceptor.record().is_superseded();
    state.is_rolled_back = machine_.is_rolled_back();
    state.was_rolled_back = state_.was_rolled_back || state.is_rolled_back;
    for (const auto& [from, reply] : machine_.replies().all()) state.reachable.push_back(from);
    if (leader != nullptr && leader->committed()) {
      state.led = leader->committed();
      state.is_proposing = leader->is_proposing();
      state.elected_as = leader->elected_as();
      state.elected_ms = leader->elected_ms();
    }

    const uint64_t term = leader != nullptr ? leader->term() : 0;
    const int64_t end_ms = leader != nullptr ? leader->lease_end_ms() : 0;
    if (lease_term_ != term) lease_term_ = 0;
    const int64_t last_end_ms = lease_end_ms_.exchange(end_ms);
    lease_term_ = term;
    // The lease may have expired and been renewed since the last call, and another thread may have seen the gap.
    const bool is_leased = now_ms < end_ms;
    if (std::exchange(was_leased_, is_leased) != is_leased || (is_leased && last_end_ms <= boottime_ms()))
      has_news_ = true;

    const uint64_t promised = acceptor.stored().promised;
    if (promised_.exchange(promised) != promised || state != state_) has_news_ = true;
    state_ = std::move(state);
  }

  void run_timer() {
    ::pthread_setname_np(::pthread_self(), "vote-timer");
    const std::chrono::milliseconds tick(std::min(views::kTickMaxMs, timing_.heartbeat_ms() / 2));
    while (true) {
      MutexLock lock(mutex_);
      wake_.wait_for(lock, tick, [&]() REQUIRES(mutex_) { return has_news_ || is_stopped_; });
      if (is_stopped_) return;
      const bool has_news = std::exchange(has_news_, false);
      lock.unlock();
      step([](int64_t) {});
      if (has_news && options_.changed) options_.changed();
    }
  }

  void run_writer() {
    ::pthread_setname_np(::pthread_self(), "vote-writer");
    MutexLock lock(mutex_);
    while (true) {
      wake_.wait(lock, [&]() REQUIRES(mutex_) { return machine_.acceptor().is_dirty() || is_stopped_; });
      if (is_stopped_) return;
      const views::VoteRecord record = machine_.acceptor().record();
      const bool is_retry = has_write_failed_;
      lock.unlock();
      store(record, is_retry);
      lock.lock();
      if (!has_write_failed_) continue;
      wake_.wait_for(lock, std::chrono::milliseconds(timing_.heartbeat_ms()),
                     [&]() REQUIRES(mutex_) { return is_stopped_; });
    }
  }

  void store(const views::VoteRecord& record, bool is_retry) {
    const bool is_new_view = record.stamp() != file_.contents().record.stamp();
    const Result<void> written = file_.write(record);
    step([&](int64_t now_ms) REQUIRES(mutex_) {
      has_write_failed_ = !written;
      written ? machine_.on_stored(record, now_ms) : machine_.on_store_failed();
    });
    if (!written) {
      if (is_retry) return;
      spdlog::warn("view_unwritten effect=\"this replica does not vote\" error=\"{}\"",
                   std::generic_category().message(written.error().code));
    } else if (record.is_superseded()) {
      spdlog::warn("replica_superseded reason=\"another was promoted by force; this one keeps its files\"");
    } else if (record.view && is_new_view) {
      spdlog::info("view_stored view=\"{}\"", to_string(*record.view));
    }
  }

  const VoterOptions options_;
  const views::Timing timing_;
  views::ViewFile file_;  // Only the writer thread uses the file.
  views::WatermarkFile watermarks_;

  Mutex<LockLevel::kVoteStep> step_mutex_;  // This lock keeps an older state of the tree from overtaking a newer one.
  mutable Mutex<LockLevel::kAboveLeaf> mutex_;
  ConditionVariable wake_;
  views::ViewMachine machine_ GUARDED_BY(mutex_);
  VoterState state_ GUARDED_BY(mutex_);
  std::map<Id, int64_t> requested_ms_ GUARDED_BY(mutex_);  // When each voter has last sent a heartbeat request.
  bool has_news_ GUARDED_BY(mutex_) = true;  // If true, the timer advances the machine and calls `changed`.
  bool was_leased_ GUARDED_BY(mutex_) = false;
  bool has_write_failed_ GUARDED_BY(mutex_) = false;
  bool is_stopped_ GUARDED_BY(mutex_) = false;
  // These members are written with mutex_ held, and read without it.
  std::atomic<uint64_t> promised_ = 0, lease_term_ = 0;
  std::atomic<int64_t> lease_end_ms_ = 0;

  views::VoteLinks links_;
  std::once_flag stop_once_;
  std::thread timer_, writer_;
};

Result<void> Voter::create(int folder, const Id& self, bool is_first, const Id& boot) {
  if (!is_first) return views::ViewFile::create(folder, self, {});
  return views::ViewFile::create(folder, self, views::founding_record(self, Id::random(), founding_term(folder), boot));
}

Result<std::optional<View>> Voter::read_view(int folder) {
  Result<views::ViewFile::Contents> contents = views::ViewFile::read(folder);
  if (!contents) return fail(contents.error());
  return std::move(contents->record.view);
}

Explained<std::unique_ptr<Voter>> Voter::start(VoterOptions options) {
  if (options.election_timeout_ms < views::kElectionTimeoutMinMs) {
    return explain(fmt::format("The election timeout must be at least {} ms.", views::kElectionTimeoutMinMs));
  }
  Result<views::ViewFile> file = views::ViewFile::open(options.folder);
  if (!file) return explain(explain_view_file(file.error()));
  if (file->contents().voter != options.self) {
    return explain(
        "The file .voldfs/replica/view belongs to another replica. "
        "Replace this replica with `voldctl volume replace-brick`.");
  }
  return std::unique_ptr<Voter>(new Voter(std::make_unique<Impl>(std::move(options), std::move(*file))));
}

Voter::Voter(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Voter::~Voter() = default;

void Voter::stop() { impl_->stop(); }
void Voter::set_replicas(std::vector<Id> ids_in_map) { impl_->set_replicas(std::move(ids_in_map)); }
void Voter::serve(Link& link) { impl_->serve(link); }
VoterState Voter::state() const { return impl_->state(); }
bool Voter::is_dialed_by(const Id& voter) const { return impl_->is_dialed_by(voter); }
DiskLoad Voter::disk_load_of(const Id& voter) const { return impl_->disk_load_of(voter); }
uint64_t Voter::promised() const { return impl_->promised(); }
bool Voter::has_lease(uint64_t term) const { return impl_->has_lease(term); }
bool Voter::propose(const View& next) { return impl_->propose(next); }
void Voter::resign(const Id& successor) { impl_->resign(successor); }
Explained<void> Voter::force_promote() { return impl_->force_promote(); }

}  // namespace voldfs::replica
