#include "dht/files/open_names.h"

#include <fcntl.h>

#include <vector>

#include "brick/wire/snapshot.h"
#include "brick/wire/steps.h"

namespace voldfs::dht {

Result<void> tell_open_names(Rpc& rpc, SubvolumeId brick, std::span<const OpenFilePtr> files) {
  std::vector<std::byte> names;
  for (const OpenFilePtr& file : files) {
    if ((file->flags() & O_ACCMODE) == O_RDONLY) continue;
    const Node::Name name = file->node()->name();
    if (!name.parent || !wire::check_name(name.name)) continue;
    if (names.size() + sizeof(wire::OpenName) + name.name.size() > wire::kDataMax) break;
    const wire::OpenName fixed{file->node()->id(), name.parent->id(), static_cast<uint32_t>(name.name.size())};
    wire::append_bytes(names, wire::bytes_of(fixed));
    wire::append_bytes(names, std::as_bytes(std::span(name.name)));
  }
  if (names.empty()) return {};
  const wire::SnapshotReadBody body{.query = wire::SnapshotQuery::kOpenNames};
  const auto told = rpc.call(brick, wire::Request(wire::Op::kSnapshotRead, body, {}, {}, names), {});
  // An older brick is not told, which only makes a diff slower.
  return !told && told.error().code == EHOSTDOWN ? fail(EHOSTDOWN) : Result<void>();
}

}  // namespace voldfs::dht
