#include "dht/node/node.h"

#include <cstring>
#include <tuple>

namespace voldfs::dht {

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
  delete as_directory_.load();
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

NodePtr make_plain_node(const Id& id, wire::ObjectType type) { return std::make_shared<Node>(id, type); }

Node::AsDirectory& Node::as_directory() const {
  AsDirectory* there = as_directory_.load(std::memory_order_acquire);
  if (there) return *there;
  auto made = std::make_unique<AsDirectory>();
  return as_directory_.compare_exchange_strong(there, made.get()) ? *made.release() : *there;
}

Location Node::location() const {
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

bool Node::is_name_durable(uint64_t change) const {
  std::lock_guard guard(mutex_);
  return is_name_durable_ && (!is_directory() || as_directory().durable_change >= change);
}

void Node::set_name_durable(uint64_t change) {
  std::lock_guard guard(mutex_);
  is_name_durable_ = true;
  if (is_directory()) as_directory().durable_change = change;
}

void Node::set_removed(const wire::Attr& last) {
  std::lock_guard guard(mutex_);
  removed_ = std::make_unique<wire::Attr>(last);
  removed_->nlink = 0;
}

std::optional<wire::Attr> Node::removed() const {
  std::lock_guard guard(mutex_);
  return removed_ ? std::optional(*removed_) : std::nullopt;
}

wire::DirRecord Node::record() const {
  std::lock_guard lock(mutex_);
  if (const AsDirectory* directory = as_directory_.load(); directory && directory->record) return *directory->record;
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
  const uint32_t epoch = std::max(record.epoch, directory.record ? directory.record->epoch : 0);
  if (!directory.record || age(record) >= age(*directory.record)) directory.record = record;
  if (epoch > 1) directory.record->epoch = epoch;  // a flip does not count as a change
  if (directory.record->home_generation > wire::kFirstGeneration) brick_ = directory.record->home;
  // Names may be on any brick again, and only home has been told so.
  if (directory.record->epoch == 0 && record.epoch == 0) directory.state.names.end();
}

void Node::raise_epoch(uint32_t epoch) {
  std::lock_guard lock(mutex_);
  if (auto& record = as_directory().record; record && epoch > 1) record->epoch = std::max(record->epoch, epoch);
}

bool Node::knows_newer(std::span<const Grant> grants) const {
  return is_directory() ? directory().attrs.has_newer(grants) : state_.has_newer(grants);
}

void Node::end_open(std::shared_ptr<Durability> used) {
  state_.end_open(std::move(used));
  open_ended();
}

}  // namespace voldfs::dht
