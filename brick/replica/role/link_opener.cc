#include "brick/replica/role/link_opener.h"

namespace voldfs::replica {

Result<OpenLink> LinkOpener::open(const Id& replica, LinkKind kind, std::span<const std::byte> rest) {
  if (is_cancelled_.load()) return fail(ECANCELED);
  auto dialed = term_.context.dial(replica, kind);
  if (!dialed) return fail(dialed.error());
  const std::shared_ptr<Link> link = std::move(*dialed);
  {
    const MutexLock lock(mutex_);
    if (is_cancelled_.load()) return fail(ECANCELED);
    std::erase_if(links_, [](const auto& old) { return old.expired(); });
    links_.push_back(link);
  }
  const Opening opening{term_.first_view.lineage, term_.first_view.term, ++term_.attempts};
  if (const auto sent = link->send(kStreamOpening, {struct_bytes(opening), rest}); !sent) return fail(sent.error());
  auto payload = expect_message(*link, kStreamGreeting, term_.context.timeouts.stall_ms());
  const auto greeting = payload ? take_struct<Greeting>(*payload) : fail(payload.error());
  if (!greeting) return fail(greeting.error());
  if (greeting->has_refused == 0) return payload->empty() ? Result<OpenLink>(OpenLink{link, *greeting}) : fail(EPROTO);
  return whole_struct<InodeKey>(*payload).map([&](const InodeKey& key) { return OpenLink{link, *greeting, key}; });
}

Result<std::shared_ptr<Link>> LinkOpener::open_verification(const Id& voter, std::span<const std::byte> rest) {
  const auto opened = open(voter, LinkKind::kVerify, rest);
  if (!opened) return fail(opened.error());
  if (!opened->is_accepted() || opened->link->peer() != voter) return fail(EHOSTDOWN);
  return opened->link;
}

Result<std::unique_ptr<ComparisonGroup>> LinkOpener::open_group(std::span<const Id> voters) {
  std::vector<std::shared_ptr<Link>> links;
  for (const Id& voter : voters) {
    const auto link = open_verification(voter);
    if (!link) return fail(link.error());
    links.push_back(*link);
  }
  return std::make_unique<ComparisonGroup>(term_.context.copy.as_compared_copy(), term_.context.self(),
                                           std::move(links));
}

Transit LinkOpener::transit() {
  MutexLock lock(mutex_);
  const auto link = links_.empty() ? nullptr : links_.back().lock();
  lock.unlock();
  return link ? link->transit() : Transit{};
}

void LinkOpener::cut() {
  const MutexLock lock(mutex_);
  for (const auto& known : links_)
    if (const auto link = known.lock()) link->shut_down();
}

void LinkOpener::cancel() {
  is_cancelled_ = true;
  cut();
}

}  // namespace voldfs::replica
