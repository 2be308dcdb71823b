#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "brick/wire/message.h"

// What each operation changes. Both ends read this one table: a brick to recall other clients' grants, and a client to
// update its caches of files, because no brick recalls a client's own changes.
namespace voldfs::wire {

// A request and its reply. Borrows from both.
struct Exchange {
  Op op{};
  std::span<const std::byte> request_body;
  std::string_view name, name2;
  std::span<const std::byte> reply_body;
  std::string_view reply_name2;
  int status = 0;

  static Exchange of(const Request& request, const Reply& reply);
  static Exchange of(const RequestView& request, const ReplyBuilder& reply, int status);
};

// What the application whose call has caused a change learns of it. A cache that follows the application's calls, such
// as the kernel's, needs this to know what it has missed.
enum class Visibility : uint8_t {
  kReported,  // the call returns the new attributes, or they follow from its arguments
  kImplied,   // the call is known to change the object, but does not return the new attributes
  kHidden,    // nothing in the call shows that this object changes
};

// One object that an operation may have changed.
struct Effect {
  enum class Kind : uint8_t {
    kEntries,     // a directory's names, and with them its attributes
    kAttributes,  // and a file's content
    kRights,      // attributes, among them the mode, the owner, an ACL or capabilities
    kOwner,       // as kRights; the owner or the group is among them
    kAccessTime,  // the time of last access alone, which is not recalled
    kPending,     // an earlier request has changed the attributes, and its recalls may still be under way
  };
  Id object;
  Kind kind{};
  Visibility visibility{};
};

// One name that may lead to something else now.
struct NameEffect {
  Id directory;
  std::string_view name;
};

// A short list without an allocation.
template <class Item>
class EffectList {
 public:
  void push_back(const Item& item) { items_.at(size_++) = item; }
  const Item* begin() const { return items_.data(); }
  const Item* end() const { return items_.data() + size_; }

 private:
  std::array<Item, 4> items_;
  size_t size_ = 0;
};

// Includes the effects of a failed request, which may have done a part of its work.
EffectList<Effect> effects_of(const Exchange& exchange);

// A new name comes before the old one. The names of a refused request are left out, because a client unmounts what is
// mounted on a recalled name.
EffectList<NameEffect> name_effects_of(const Exchange& exchange);

}  // namespace voldfs::wire
