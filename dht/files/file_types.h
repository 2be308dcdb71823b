#pragma once

#include <cstdint>
#include <memory>

#include "brick/wire/ops.h"
#include "dht/node/entry.h"

namespace voldfs::dht {

class OpenFile;  // open_file.h
using OpenFilePtr = std::shared_ptr<OpenFile>;

struct Created {
  Entry entry;
  OpenFilePtr file;
  Grant write_grant{};
};

struct LockRequest {
  wire::LockKind kind;
  wire::LockType type;
  uint64_t owner, start, end;  // bytes, both inside
  uint32_t pid;
};

}  // namespace voldfs::dht
