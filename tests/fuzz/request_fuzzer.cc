// What a peer may send as a request: header, front, and the structures in them; and what the operations make of it that
// change nothing on the disk. For the others: tests/cluster/garbled_requests_test.cc.

#include <stdlib.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "brick/server/state/lock_table.h"
#include "brick/server/ops/operations.h"
#include "brick/server/ops/ops_lock.h"
#include "brick/store/tables/store.h"
#include "brick/wire/frame.h"
#include "tests/lib/private_directory.h"

namespace {

using namespace voldfs;

// A brick whose operations are called directly; gone with the process.
class Brick {
 public:
  Brick() {
    const std::string path = directory_ / "brick", map = directory_ / "map.json";
    std::filesystem::create_directory(path);
    const std::string id = Id::random().hex();
    std::ofstream(map) << R"({"format": 1, "volume": {"id": ")" << id << R"(", "name": "fuzz"}, "incarnation": ")" << id
                       << R"(", "version": 1, "root_home": 1, "bricks": [{"id": ")" << id
                       << R"(", "ordinal": 1, "path": ")" << path << R"("}], "layouts": [{"epoch": 1}]})";
    std::ofstream(map + ".secret") << std::string(64, 'a') << "\n";
    store::StoreOptions options;
    options.path = path, options.map_file = map, options.init = true;
    auto store = store::Store::open(options);
    if (!store) std::abort();
    store_ = std::move(*store);
  }

  void carry_out(const server::Operation& operation, const wire::RequestView& request) {
    wire::ReplyBuilder reply;
    reply.data_room = room_;
    Nowhere note;
    server::Call call{request, reply, *store_, locks_, nullptr, 1, Id{}, note};
    (void)operation.handler(call);
    if (reply.header.data_size > room_.size() || reply.header.body_size > wire::kBodyMax) __builtin_trap();
  }

 private:
  struct Nowhere : server::IntentNote {
    void write(const server::Intent&) override {}
    void done(wire::ReplyBuilder&) override {}
  };

  const test::PrivateDirectory directory_;
  std::unique_ptr<store::Store> store_;
  server::LockTable locks_{[](uint64_t, const wire::LockBody&, int) {}};
  std::vector<std::byte> room_ = std::vector<std::byte>(wire::kDataMax);
};

bool only_reads(wire::Op op) {
  using wire::Op;
  constexpr Op kReading[] = {Op::kLookup,   Op::kReaddir,    Op::kDirGet,   Op::kDirExport, Op::kDirList,
                             Op::kGetattr,  Op::kReadlink,   Op::kRelease,  Op::kRead,      Op::kLseek,
                             Op::kGetxattr, Op::kListxattr,  Op::kFlagsGet, Op::kStatfs,    Op::kGetattrMany,
                             Op::kLock,     Op::kLockCancel, Op::kLockDrop, Op::kLockWaits, Op::kTxnStatus,
                             Op::kTxnList,  Op::kBackupGet};
  return std::find(std::begin(kReading), std::end(kReading), op) != std::end(kReading);
}

void take_payload(const wire::RequestView& view) {
  if (const auto xattrs = wire::parse_xattrs(view.data)) {
    for (const wire::XattrView& xattr : *xattrs) {
      if (xattr.value.data() + xattr.value.size() > view.data.data() + view.data.size()) __builtin_trap();
    }
  }
  if (const auto batch = wire::parse_batch(view.data)) {
    for (const wire::RequestView& request : *batch) {
      if (request.data.data() + request.data.size() > view.data.data() + view.data.size()) __builtin_trap();
      (void)wire::check_name(request.name);
    }
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  wire::RequestHeader header;
  if (size < sizeof header) return 0;
  std::memcpy(&header, data, sizeof header);
  if (!wire::check_header(header)) return 0;
  const auto* front = reinterpret_cast<const std::byte*>(data) + sizeof header;
  const size_t left = size - sizeof header;
  const size_t front_size = wire::front_size(header);
  if (front_size > wire::kFrontMax) __builtin_trap();
  if (left < front_size) return 0;
  wire::RequestView view = wire::view_request(header, front);
  view.data = std::span(front + front_size, std::min<size_t>(left - front_size, header.data_size));
  (void)wire::check_name(view.name);
  (void)wire::check_name(view.name2);
  take_payload(view);
  if (const auto lock = view.as<wire::LockBody>()) (void)server::check_lock(*lock);
  static Brick brick;
  if (const auto* operation = server::find_operation(view.op()); operation && only_reads(view.op()))
    brick.carry_out(*operation, view);
  return 0;
}
