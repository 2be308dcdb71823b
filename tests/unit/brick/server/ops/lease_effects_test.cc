#include "brick/server/ops/lease_effects.h"

#include <gtest/gtest.h>

#include <cstring>
#include <set>
#include <vector>

#include "brick/server/ops/operations.h"
#include "brick/wire/op_info.h"

namespace voldfs::server {
namespace {

// Who adds an operation and forgets this would leave others with what is no longer true.
TEST(LeaseEffects, OperationsThatMustHappenOnce_AreChangesOrNamedHere) {
  const std::set<wire::Op> tell_nobody = {wire::Op::kTmpfile, wire::Op::kLockCancel, wire::Op::kTxnPrepare,
                                          wire::Op::kTxnAbort, wire::Op::kTxnFinish};
  for (const wire::OpInfo& info : wire::all_op_infos()) {
    const Operation* operation = find_operation(info.op);
    if (!info.once() || !operation) continue;
    EXPECT_NE(operation->recalls(), tell_nobody.contains(info.op)) << info.name;
  }
}

// Of requests and replies with every bit set, so that all objects have an id and all flags are there.
TEST(LeaseEffects, OperationsThatChange_NameWhat_AndNoOthers) {
  for (const wire::OpInfo& info : wire::all_op_infos()) {
    const Operation* operation = find_operation(info.op);
    if (!operation || info.op == wire::Op::kMover) continue;  // its steps recall by themselves
    const std::vector<std::byte> body(operation->body_size, std::byte{0xff});
    wire::RequestView request;
    request.header.op = static_cast<uint16_t>(info.op);
    request.header.body_size = operation->body_size;
    request.body = body.data();
    bool names_something = false;
    for (const size_t size : {sizeof(wire::EntryBody), sizeof(wire::TxnRecord)}) {
      wire::ReplyBuilder reply;
      reply.header.body_size = static_cast<uint16_t>(size);
      std::memset(reply.body.data(), 0xff, size);
      names_something |= !changed_by(request, reply).empty();
    }
    EXPECT_EQ(operation->recalls(), names_something) << info.name;
  }
}

}  // namespace
}  // namespace voldfs::server
