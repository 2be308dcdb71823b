#include "dht/node/node.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <tuple>
#include <utility>
#include <vector>

#include "dht/node/durability.h"

namespace voldfs::dht {

// With its counts of references and malloc's header it fills 368 bytes; 16 more are 1.5 MiB for 100,000 files.
static_assert(sizeof(Node) <= 344);

uint64_t inode_number(const Id& id) {
  constexpr uint64_t kRootInode = 1;  // FUSE_ROOT_ID
  if (id == kRootId) return kRootInode;
  uint64_t low, high;
  std::memcpy(&low, id.bytes.data(), 8);
  std::memcpy(&high, id.bytes.data() + 8, 8);
  const uint64_t number = low ^ high;
  return number > kRootInode ? number : number + 2;  // 0 is no inode
}

// A node may be the last holder of its parent, and that of its own: as deep as a user likes, and so in a loop. A node
// that ends inside of the loop hands its parent over to it.
Node::~Node() {
  static thread_local NodePtr* next = nullptr;
  NodePtr parent = std::move(name_.parent);
  if (next) {
    next->swap(parent);
    return;
  }
  next = &parent;
  while (parent) std::exchange(parent, nullptr).reset();
  next = nullptr;
}

Node::AsDirectory& Node::as_directory() {
  if (!as_directory_) as_directory_ = std::make_unique<AsDirectory>();
  return *as_directory_;
}

Node::AsFile& Node::as_file() {
  if (!as_file_) as_file_ = std::make_unique<AsFile>();
  return *as_file_;
}

Node::Location Node::location() const {
  std::lock_guard lock(mutex_);
  return {brick_, handle_};
}

void Node::set_location(const Location& location) {
  std::lock_guard lock(mutex_);
  brick_ = location.brick;
  handle_ = location.handle;
}

Node::Name Node::name() const {
  std::lock_guard lock(mutex_);
  return name_;
}

void Node::set_name(NodePtr parent, std::string_view name) {
  {
    std::lock_guard lock(mutex_);
    if (name_.name != name || name_.parent != parent) {
      is_name_durable_ = false;
      name_grant_ = {};
    }
    if (name_.name != name) name_.name = name;
    name_.parent.swap(parent);
  }
  // The old parent may end here, outside of the lock.
}

bool Node::note_name_grant(const Node& parent, std::string_view name, const Grant& told) {
  std::lock_guard lock(mutex_);
  if (name_.parent.get() != &parent || name_.name != name) return false;
  name_grant_ = told;
  return true;
}

Grant Node::name_grant(const Node& parent, std::string_view name) const {
  std::lock_guard lock(mutex_);
  return name_.parent.get() == &parent && name_.name == name ? name_grant_ : Grant{};
}

void Node::note_file_attr(const FileAttr& told) {
  std::lock_guard lock(mutex_);
  if (!is_open_locked()) known_attr_.note(told.attr, told.grant);
}

void Node::forget_file_attr(const Grant& since) {
  std::lock_guard lock(mutex_);
  known_attr_.forget(since);
}

std::optional<Node::FileAttr> Node::file_attr() const {
  std::lock_guard lock(mutex_);
  const auto known = is_open_locked() ? std::nullopt : known_attr_.get();
  if (!known) return std::nullopt;
  return FileAttr{*known, known_attr_.grant()};
}

bool Node::is_name_durable(uint64_t change) const {
  std::lock_guard guard(mutex_);
  return is_name_durable_ && (!as_directory_ || as_directory_->durable_change >= change);
}

void Node::set_name_durable(uint64_t change) {
  std::lock_guard guard(mutex_);
  is_name_durable_ = true;
  if (is_directory()) as_directory().durable_change = change;
}

void Node::set_removed(const wire::Attr& last) {
  std::lock_guard guard(mutex_);
  std::unique_ptr<wire::Attr>& removed = is_directory() ? as_directory().removed : as_file().removed;
  removed = std::make_unique<wire::Attr>(last);
  removed->nlink = 0;
}

std::optional<wire::Attr> Node::removed() const {
  std::lock_guard guard(mutex_);
  if (as_directory_ && as_directory_->removed) return *as_directory_->removed;
  if (as_file_ && as_file_->removed) return *as_file_->removed;
  return std::nullopt;
}

wire::DirRecord Node::record() const {
  std::lock_guard lock(mutex_);
  if (as_directory_ && as_directory_->record) return *as_directory_->record;
  wire::DirRecord none{};
  none.id = id_;
  return none;
}

void Node::update_record(const wire::DirRecord& record) {
  std::lock_guard lock(mutex_);
  // A copy that has missed the growth of the set alone may be as new as home otherwise.
  const auto age = [](const wire::DirRecord& r) {
    return std::tuple(r.home_generation, r.change, r.role & wire::kRoleHome);
  };
  AsDirectory& directory = as_directory();
  if (directory.record && age(record) < age(*directory.record)) return;
  directory.record = record;
  // Names may be on any brick again, and only home has been told so.
  if (record.epoch == 0 && directory.known_names) directory.known_names->end();
}

void Node::note_attr(const BrickAttr& told) {
  std::lock_guard lock(mutex_);
  for (BrickAttr& known : as_directory().brick_attrs) {
    if (known.grant.brick != told.grant.brick) continue;
    if (age(told.grant) >= age(known.grant)) known = told;
    return;
  }
  as_directory().brick_attrs.push_back(told);
}

void Node::forget_attrs() {
  std::lock_guard lock(mutex_);
  for (BrickAttr& known : as_directory().brick_attrs) known.grant.may_be_kept = false;
}

void Node::use_kernel_listing(const std::function<void(KernelListing&)>& use) {
  std::lock_guard lock(mutex_);
  use(as_directory().listing);
}

void Node::note_postponed(uint16_t brick) {
  std::lock_guard lock(mutex_);
  std::vector<uint16_t>& bricks = as_directory().postponed;
  std::erase(bricks, brick);
  bricks.push_back(brick);
}

std::vector<uint16_t> Node::postponed_bricks() const {
  std::lock_guard lock(mutex_);
  return as_directory_ ? as_directory_->postponed : std::vector<uint16_t>();
}

void Node::note_change_at(uint16_t brick) {
  const uint64_t change = changes.fetch_add(1) + 1;
  std::lock_guard lock(mutex_);
  for (auto& [known, last] : as_directory().unsynced)
    if (known == brick) return void(last = std::max(last, change));
  as_directory().unsynced.emplace_back(brick, change);
}

bool Node::has_unsynced(uint16_t brick) const {
  std::lock_guard lock(mutex_);
  return as_directory_ &&
         std::ranges::any_of(as_directory_->unsynced, [&](const auto& at) { return at.first == brick; });
}

void Node::note_synced(uint16_t brick, uint64_t changes) {
  std::lock_guard lock(mutex_);
  if (!as_directory_) return;
  std::erase_if(as_directory_->unsynced, [&](const auto& at) { return at.first == brick && at.second <= changes; });
}

void Node::use_known_names(const std::function<void(KnownNames&)>& use) {
  std::lock_guard lock(mutex_);
  std::unique_ptr<KnownNames>& names = as_directory().known_names;
  if (!names) names = std::make_unique<KnownNames>();
  use(*names);
}

Grant Node::grant_of_missing(std::string_view name, uint16_t authority) const {
  std::lock_guard lock(mutex_);
  if (!as_directory_ || !as_directory_->known_names) return {};
  return as_directory_->known_names->grant_of_missing(name, authority);
}

std::vector<Grant> Node::grants_of_missing(std::string_view name) const {
  std::lock_guard lock(mutex_);
  return as_directory_ && as_directory_->known_names ? as_directory_->known_names->grants_of_missing(name)
                                                     : std::vector<Grant>();
}

bool Node::make_kernel_pages(const wire::Attr& as_opened, const Grant& grant) {
  std::lock_guard guard(mutex_);
  std::shared_ptr<KernelPages>& pages = as_file().kernel_pages;
  if (pages) return false;
  pages = std::make_shared<KernelPages>(as_opened, grant, data_stamp_.is_known() ? Grant{} : data_stamp_.grant());
  has_kernel_pages_.store(true, std::memory_order_release);
  return true;
}

std::shared_ptr<Durability> Node::durability() {
  std::lock_guard guard(mutex_);
  std::shared_ptr<Durability>& durability = as_file().durability;
  if (!durability) durability = std::make_shared<Durability>();
  return durability;
}

bool Node::is_open() const {
  std::lock_guard guard(mutex_);
  return is_open_locked();
}

void Node::end_open(std::shared_ptr<Durability> used) {
  used.reset();
  std::lock_guard guard(mutex_);
  known_attr_.forget();  // what was done through the open, reading included, is not in them
  if (!as_file_) return;
  AsFile& file = *as_file_;
  if (file.kernel_pages && !is_open_locked()) {
    if (!data_stamp_.is_known()) data_stamp_ = SmallStamp(file.kernel_pages->verified_by());
    file.kernel_pages.reset();
    has_kernel_pages_.store(false, std::memory_order_release);
  }
  if (file.durability && file.durability.use_count() == 1 && file.durability->is_clean()) file.durability.reset();
  if (!file.durability && !file.kernel_pages && !file.removed && file.xattrs_changed.sequence == 0) as_file_.reset();
}

void Node::note_close() { closed_ms_.store(static_cast<uint32_t>(boottime_ms()), std::memory_order_relaxed); }

bool Node::was_closed_lately() const {
  constexpr uint32_t kCloseTakesMs = 100;
  const uint32_t closed_ms = closed_ms_.load(std::memory_order_relaxed);  // before the clock: it is not to be later
  return static_cast<uint32_t>(boottime_ms()) - closed_ms < kCloseTakesMs;
}

int64_t Node::end_of_validity(double seconds) {
  constexpr int64_t kTicksMs = 20;    // the kernel rounds up to its own
  constexpr double kMaxMs = 1 << 30;  // of attribute-timeout, which asks for no coherence
  return kernel_ms() + static_cast<int64_t>(std::min(seconds * 1'000, kMaxMs)) + kTicksMs;
}

// One that is weeks old may seem not to have, which costs an invalidation.
bool Node::has_run_out() const {
  const uint32_t until_ms = kept_until_ms_.load(std::memory_order_relaxed);
  return until_ms != 0 && static_cast<int32_t>(static_cast<uint32_t>(kernel_ms()) - until_ms) > 0;
}

void Node::note_kept(double seconds, uint32_t mode) {
  if (seconds <= 0) return;
  kept_until_ms_.store(static_cast<uint32_t>(end_of_validity(seconds)), std::memory_order_relaxed);
  if (mode & (S_ISUID | S_ISGID)) kept_set_id_.store(true, std::memory_order_release);
  told_to_keep_ms_.store(kernel_ms(), std::memory_order_release);
  is_kept_.store(true, std::memory_order_release);
}

namespace {

constexpr uint16_t kNobody = 0, kSeveral = UINT16_MAX;

constexpr uint16_t kUnsettled = 0x4000;  // beside that hash: it is new, since told_to_keep_ms_

// Never 0, and never the same for two modes with the same owners.
uint16_t hash_of_permissions(const wire::Attr& attr) {
  const uint32_t owners = attr.uid * 0x9e3779b1u + attr.gid * 0x85ebca6bu;
  return static_cast<uint16_t>(0x8000 | ((attr.mode & 07777) ^ (owners >> 18)));
}

uint16_t hash_of_thread(uint32_t thread) {
  return thread == 0 ? kSeveral : static_cast<uint16_t>(1 + thread % (kSeveral - 1));
}

}  // namespace

void Node::note_told_to(uint32_t thread) {
  const uint16_t own = hash_of_thread(thread);
  uint16_t before = kNobody;
  if (!told_to_.compare_exchange_strong(before, own) && before != own) told_to_ = kSeveral;
}

bool Node::tell_permissions(const wire::Attr& attr) {
  const uint16_t hash = hash_of_permissions(attr);
  uint16_t before = permissions_.load();
  if (before == hash) return true;
  if (before != 0 && before != (hash | kUnsettled)) {
    told_to_keep_ms_ = kernel_ms();  // first, for another thread that tells the same
    permissions_ = hash | kUnsettled;
    return false;
  }
  if (before != 0 && kernel_ms() - told_to_keep_ms() < kKernelSettleMs) return false;
  return permissions_.compare_exchange_strong(before, hash) || before == hash;
}

void Node::note_permissions_taken(const wire::Attr& attr) { permissions_ = hash_of_permissions(attr); }

bool Node::end_told_to_others(uint32_t thread) {
  const uint16_t told = told_to_.exchange(kNobody);
  return told == kSeveral || (told != kNobody && told != hash_of_thread(thread));
}

// Answers overtake each other: "none" may come behind this mount's own change.
bool Node::is_newer_than_xattrs(const Grant& told) const {
  return age(told) > age(as_directory_ ? as_directory_->xattrs_changed : as_file_ ? as_file_->xattrs_changed : Grant{});
}

void Node::note_no_capability(const Grant& grant) {
  std::lock_guard lock(mutex_);
  if (as_file_ && is_newer_than_xattrs(grant)) as_file_->no_capability = grant;
}

Grant Node::no_capability() const {
  std::lock_guard lock(mutex_);
  return as_file_ ? as_file_->no_capability : Grant{};
}

void Node::note_no_xattrs(const Grant& grant) {
  std::lock_guard lock(mutex_);
  if (is_newer_than_xattrs(grant)) no_xattrs_ = grant;
}

void Node::note_xattrs_changed(const Grant& when, bool capability) {
  std::lock_guard lock(mutex_);
  (is_directory() ? as_directory().xattrs_changed : as_file().xattrs_changed) = when;
  no_xattrs_ = {};
  if (capability && as_file_) as_file_->no_capability = {};
}

Grant Node::no_xattrs() const {
  std::lock_guard lock(mutex_);
  return no_xattrs_;
}

void Node::forget_attr(Grant since) {
  since.may_be_kept = false;
  std::lock_guard lock(mutex_);
  for (BrickAttr& known : as_directory().brick_attrs) {
    if (known.grant.brick != since.brick) continue;
    if (age(since) >= age(known.grant)) known.grant = since;
    return;
  }
  as_directory().brick_attrs.push_back({since});
}

bool Node::knows_newer(std::span<const Grant> grants) const {
  std::lock_guard lock(mutex_);
  if (!is_directory())
    return std::ranges::any_of(grants, [&](const Grant& told) { return known_attr_.is_newer_than(told); });
  if (!as_directory_) return false;
  for (const BrickAttr& known : as_directory_->brick_attrs)
    for (const Grant& grant : grants)
      if (grant.brick == known.grant.brick && age(grant) < age(known.grant)) return true;
  return false;
}

std::optional<Node::BrickAttr> Node::attr_of(uint16_t brick) const {
  std::lock_guard lock(mutex_);
  if (!as_directory_) return std::nullopt;
  for (const BrickAttr& known : as_directory_->brick_attrs)
    if (known.grant.brick == brick) return known;
  return std::nullopt;
}

}  // namespace voldfs::dht
