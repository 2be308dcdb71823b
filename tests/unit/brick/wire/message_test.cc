#include "brick/wire/message.h"

#include <gtest/gtest.h>

#include <cstdio>
#include <fstream>

#include "brick/wire/frame.h"
#include "brick/wire/op_info.h"
#include "brick/wire/proof.h"
#include "brick/wire/steps.h"

namespace voldfs::wire {
namespace {

std::string hex(const void* data, size_t size) {
  static const char* digits = "0123456789abcdef";
  std::string out;
  for (size_t i = 0; i < size; ++i) {
    const auto byte = static_cast<const uint8_t*>(data)[i];
    out += digits[byte >> 4];
    out += digits[byte & 15];
  }
  return out;
}

std::string bytes_of(const Request& request) {
  const Gather message = gather(request);
  std::string out;
  for (size_t i = 0; i < message.count; ++i) {
    out.append(static_cast<const char*>(message.parts[i].iov_base), message.parts[i].iov_len);
  }
  return out;
}

Request lookup() {
  NameBody body{};
  body.dir.id = kRootId;
  body.dir.change = 0x1122334455667788;
  body.dir.epoch = 2;
  Request request(Op::kLookup, body, "name");
  RequestHeader& header = request.header();
  header.magic = kRequestMagic, header.version = kVersion, header.slot = 3, header.flags = kRequestFlagResend;
  header.session = 0x0102030405060708, header.sequence = 9, header.uid = 1000, header.gid = 100, header.pid = 77;
  header.umask = 022, header.map_version = 5;
  return request;
}

// What a byte was in the first release it stays.
TEST(WireGolden, Lookup_Bytes) {
  const std::string bytes = bytes_of(lookup());
  EXPECT_EQ(
      "564c4451"
      "0100"
      "1000"
      "2000"
      "0400"
      "0000"
      "0100"
      "00000000"
      "0300"
      "0000"
      "0807060504030201"
      "0900000000000000"
      "e8030000"
      "64000000"
      "4d000000"
      "12000000"
      "0500000000000000"
      "0000000000000000"
      "00000000000000000000000000000001"
      "8877665544332211"
      "02000000"
      "00000000"
      "6e616d65",
      hex(bytes.data(), bytes.size()));
}

// The payload of a request that brings directories, and its flag.
TEST(WireGolden, BroughtDirectories_Bytes) {
  Request request = lookup();
  const std::array<std::byte, 2> directories{std::byte{0xd1}, std::byte{0xd2}};
  const std::string before = bytes_of(request);
  request.bring(directories);
  std::string expected = before + "\xd1\xd2";
  expected[14] = 0x11;  // flags: 1 was there, and 16
  expected[16] = 2;     // data_size
  EXPECT_EQ(hex(expected.data(), expected.size()), hex(bytes_of(request).data(), expected.size()));
  EXPECT_TRUE(check_header(request.header()));
}

TEST(WireGolden, ReplyHeader_Bytes) {
  ReplyBuilder reply;
  reply.header = {kReplyMagic, kVersion, 16, 0, 0, 0, kReplyFlagReplayed, 0, 1011, 2, 3, 4, 5, 6, 0};
  EXPECT_EQ(
      "564c4452"
      "0100"
      "1000"
      "0000"
      "0000"
      "0000"
      "0100"
      "00000000"
      "f3030000"
      "0200000000000000"
      "0300000000000000"
      "0400000000000000"
      "0500000000000000"
      "06000000"
      "00000000",
      hex(&reply.header, sizeof reply.header));
}

TEST(WireGolden, Proof_Bytes) {
  ProofParts parts;
  parts.client_nonce.fill(1), parts.brick_nonce.fill(2);
  parts.volume.bytes.fill(3), parts.client.bytes.fill(4), parts.brick.bytes.fill(5);
  const std::vector<uint8_t> secret(32, 0xaa);
  const Proof brick = make_proof(secret, Side::kBrick, parts), client = make_proof(secret, Side::kClient, parts);
  EXPECT_EQ("a6cbd1834ccbaf37bbd6706dff9cd776f354eed9e212acf8a0f46e14cbeb0934", hex(brick.data(), brick.size()));
  EXPECT_EQ("d95a9132fe41c9e6677da262870b5de05236fb5f26b1bc12071071c78bb4ed5f", hex(client.data(), client.size()));
  EXPECT_TRUE(same_proof(brick, brick));
  EXPECT_FALSE(same_proof(brick, client));
}

TEST(WireGolden, MoverBodies_Bytes) {
  const auto hex_of = [](const auto& body) { return hex(&body, sizeof body); };
  const std::string root = "00000000000000000000000000000001";
  EXPECT_EQ(root + "0201000000000000", hex_of(MoverBody{kRootId, 0x0102, {}}));
  EXPECT_EQ("0300000000000000", hex_of(HeldBody{3, {}}));
  EXPECT_EQ("fb03000005000000", hex_of(StepResult{kHeld, 5}));
  EXPECT_EQ(root + "0400000000000000", hex_of(HoldKey{kRootId, HoldKind::kSource}));
  EXPECT_EQ(root + "02000000030000000400050000000000", hex_of(RecordStep{kRootId, 2, 3, 4, 5, 0}));
  EXPECT_EQ(root + "0000000000000000ffffffff01000000", hex_of(DirRef{kRootId, 0, kAnyEpoch, kDirRefListing}));
}

// Journals on disk hold steps in this form.
TEST(WireGolden, Step_Bytes) {
  std::vector<std::byte> list;
  const std::array<std::byte, 2> data{std::byte{0xd1}, std::byte{0xd2}};
  append_step(list, Step::kNameGet, std::as_bytes(std::span(kRootId.bytes)), "name", data);
  EXPECT_EQ(
      "1000"
      "10"
      "04"
      "02000000"
      "00000000000000000000000000000001"
      "6e616d65"
      "d1d2",
      hex(list.data(), list.size()));
}

// Records of holds on disk have this id.
TEST(WireGolden, NameHoldId_Bytes) {
  const Id id = name_hold_id(kRootId, "name");
  EXPECT_EQ("4a8ee7337321c5a2b7708b5ed1a6335c", hex(&id, sizeof id));
}

TEST(CheckHeader, EachLimit_IsRefused) {
  const RequestHeader good = lookup().header();
  EXPECT_TRUE(check_header(good));
  const auto refused = [&good](auto change) {
    RequestHeader header = good;
    change(header);
    return !check_header(header).has_value();
  };
  EXPECT_TRUE(refused([](auto& h) { h.magic ^= 1; }));
  EXPECT_TRUE(refused([](auto& h) { h.version = 2; }));
  EXPECT_TRUE(refused([](auto& h) { h.body_size = kBodyMax + 1; }));
  EXPECT_TRUE(refused([](auto& h) { h.name_size = kNameMax + 1; }));
  EXPECT_TRUE(refused([](auto& h) { h.name2_size = kTextMax + 1; }));
  EXPECT_TRUE(refused([](auto& h) { h.data_size = kDataMax + 1; }));
  EXPECT_TRUE(refused([](auto& h) { h.slot = kSlotsMax; }));
  EXPECT_TRUE(refused([](auto& h) { h.flags = 0x8000; }));
  EXPECT_TRUE(refused([](auto& h) { h.reserved2 = 1; }));
  EXPECT_TRUE(refused([](auto& h) { h.umask = 010000; }));
}

TEST(CheckName, WhatIsNoName_IsRefused) {
  EXPECT_TRUE(check_name("a"));
  EXPECT_TRUE(check_name(std::string(255, 'x')));
  EXPECT_EQ(ENAMETOOLONG, check_name(std::string(256, 'x')).error().code);
  for (const std::string& bad :
       {std::string(), std::string("."), std::string(".."), std::string("a/b"), std::string("a\0b", 3)}) {
    EXPECT_EQ(EINVAL, check_name(bad).error().code);
  }
}

TEST(Xattrs, AppendThenParse_GivesThemBack) {
  std::vector<std::byte> list;
  const std::byte value[3] = {std::byte{1}, std::byte{2}, std::byte{3}};
  append_xattr(list, "user.a", value);
  append_xattr(list, "user.empty", {});
  const auto parsed = parse_xattrs(list);
  ASSERT_TRUE(parsed);
  ASSERT_EQ(2u, parsed->size());
  EXPECT_EQ("user.a", (*parsed)[0].name);
  EXPECT_EQ(3u, (*parsed)[0].value.size());
  EXPECT_TRUE((*parsed)[1].value.empty());
  for (size_t cut = 1; cut < list.size(); ++cut) {
    const auto part = parse_xattrs(std::span(list).first(cut));
    if (part) {
      EXPECT_EQ(1u, part->size());
    }
  }
}

TEST(Gather, Advance_AnyNumberOfBytes_LeavesTheRest) {
  const Request request = lookup();
  const std::string whole = bytes_of(request);
  for (size_t sent = 0; sent <= whole.size(); ++sent) {
    Gather message = gather(request);
    message.advance(sent);
    std::string rest;
    for (size_t i = 0; i < message.count; ++i) {
      rest.append(static_cast<const char*>(message.parts[i].iov_base), message.parts[i].iov_len);
    }
    EXPECT_EQ(whole.substr(sent), rest);
    EXPECT_EQ(rest.size(), message.bytes);
  }
}

TEST(Batch, Requests_ComeOutAsTheyWentIn) {
  std::vector<std::byte> batch;
  const std::array<std::byte, 3> data{std::byte{1}, std::byte{2}, std::byte{3}};
  append_request(batch, lookup());
  append_request(batch, Request(Op::kMaterialize, MaterializeBody{}, "directory", {}, data));
  append_request(batch, Request(Op::kBye));
  const auto parsed = parse_batch(batch);
  ASSERT_TRUE(parsed.has_value());
  ASSERT_EQ(parsed->size(), 3u);
  EXPECT_EQ((*parsed)[0].op(), Op::kLookup);
  EXPECT_EQ((*parsed)[0].name, "name");
  EXPECT_EQ((*parsed)[0].header.uid, 1000u);
  EXPECT_TRUE((*parsed)[1].as<MaterializeBody>().has_value());
  EXPECT_TRUE(std::equal(data.begin(), data.end(), (*parsed)[1].data.begin(), (*parsed)[1].data.end()));
  EXPECT_EQ((*parsed)[2].op(), Op::kBye);
  // Cut anywhere but between two of them, it is nothing.
  size_t good = 0;
  for (size_t size = 0; size < batch.size(); ++size) good += parse_batch(std::span(batch).first(size)) ? 1 : 0;
  EXPECT_EQ(good, 3u);
}

TEST(OpInfo, Once_IsAsThePageSays) {
  std::ifstream page(VOLDFS_SOURCE_DIR "/docs/reference/wire-protocol.md");
  size_t found = 0;
  bool is_here = false;
  for (std::string line; std::getline(page, line);) {
    if (line.starts_with("## ")) is_here = line == "## Operations";
    int number = 0;
    char name[32], once[8];
    if (!is_here || std::sscanf(line.c_str(), "| %d | k%31s | %7s", &number, name, once) != 3) continue;
    const OpInfo* info = op_info(static_cast<Op>(number));
    ASSERT_TRUE(info) << line;
    EXPECT_EQ(info->once(), std::string_view(once) == "once") << line;
    ++found;
  }
  EXPECT_EQ(all_op_infos().size(), found);
}

TEST(OpInfo, EveryOperation_IsFoundByItsNumber) {
  for (const OpInfo& info : all_op_infos()) EXPECT_EQ(&info, op_info(info.op));
  EXPECT_EQ(nullptr, op_info(static_cast<Op>(0)));
  EXPECT_EQ(nullptr, op_info(static_cast<Op>(15)));
  EXPECT_EQ(nullptr, op_info(static_cast<Op>(60'000)));
}

}  // namespace
}  // namespace voldfs::wire
