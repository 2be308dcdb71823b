#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <string_view>

#include "dht/node/node.h"

namespace voldfs::fuse {

// Which directory the kernel takes a name to lead to. It does not say so with an rmdir or a rename, but afterwards lets
// nobody into that directory any more (fs/namei.c, S_DEAD), though another mount may have given the name to another one
// in between. The last some thousand names are remembered. Any thread.
class KnownDirectories {
 public:
  // The kernel is told that the name leads to the node; null: to nothing.
  void note(const dht::Node& parent, std::string_view name, const dht::Node* node);
  // Forgets the name. Null: it was no directory's, or is not remembered.
  dht::NodePtr take(dht::NodeTable& nodes, const dht::Node& parent, std::string_view name);

 private:
  // A slot holds the rest of its name's hash above NodeTable::hash_of() the directory; 0: nothing.
  static constexpr uint64_t kNodeMask = (uint64_t{1} << dht::NodeTable::kHashBits) - 1;
  static bool is_of_name(uint64_t held, uint64_t name) {
    return held != 0 && (held & ~kNodeMask) == (name & ~kNodeMask);
  }

  std::array<std::atomic<uint64_t>, 8'192> slots_{};
};

}  // namespace voldfs::fuse
