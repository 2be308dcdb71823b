#pragma once

#include <array>
#include <string_view>

#include "brick/wire/message.h"

namespace voldfs::server {

// What a request may read or change, as far as movers care. Borrows from the request. Unused ids are none.
struct Footprint {
  struct Name {
    Id dir;
    std::string_view name;
  };

  std::array<Name, 2> names;  // that it may change
  std::array<Id, 2> files;    // that it reaches; the one that it may change comes first
  Id record;                  // the directory whose record or attributes it may change
  wire::DirRef read{};        // the directory that it reads
  bool is_through_open = false;
  bool is_for_home = false;  // only the home of `record` may carry it out

  // REQUIRES: the body has the operation's size.
  static Footprint of(const wire::RequestView& request);
};

// The bytes of `files[0]` that the request may have changed.
struct ChangedBytes {
  uint64_t offset = 0, size = 0;
};
ChangedBytes bytes_changed_by(const wire::RequestView& request, const wire::ReplyBuilder& reply);

}  // namespace voldfs::server
