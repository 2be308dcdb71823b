#include "brick/store/disk/attributes/record.h"

#include <gtest/gtest.h>

#include <cstring>

// What an attribute was in the first release it stays: disk-format.md, "Extended attributes", byte by byte.
namespace voldfs::store {
namespace {

std::string hex(std::span<const std::byte> value) {
  std::string out;
  for (const std::byte byte : value) {
    char digits[3];
    std::snprintf(digits, sizeof digits, "%02x", static_cast<unsigned>(byte));
    out += digits;
  }
  return out;
}

Id id_of(uint8_t byte) {
  Id id;
  id.bytes.fill(byte);
  return id;
}
std::string digits_of(const char* byte) {
  std::string out;
  for (int i = 0; i < 16; ++i) out += byte;
  return out;
}

// No part of a value is a value, nor is one with something behind it.
template <class Decode>
void expect_whole_or_nothing(Bytes value, const Decode& decode) {
  for (size_t size = 0; size < value.size(); ++size)
    EXPECT_FALSE(decode(std::span(value).first(size)).has_value()) << size << " of " << value.size();
  value.push_back(std::byte{0});
  EXPECT_FALSE(decode(value).has_value());
}

wire::DirRecord directory() {
  wire::DirRecord record{};
  record.id = id_of(0xee), record.parent = id_of(0xaa), record.txn = id_of(0xbb);
  record.role = wire::kRoleHome | wire::kRoleMember, record.state = wire::DirState::kRemoving;
  record.epoch = 3, record.home = 7, record.backup = 9, record.home_generation = 17;
  record.change = 0x0102030405060708, record.subdirectories = 34;
  record.set.add(7), record.set.add(9);
  return record;
}

TEST(RecordGolden, Directory_Bytes) {
  const std::string fields =
      "05"
      "01"
      "03000000"
      "0700"
      "0900"
      "11000000"
      "0807060504030201"
      "22000000" +
      digits_of("aa") + digits_of("bb") + "0200" + "0000";
  wire::DirRecord record = directory();
  EXPECT_EQ("0100" + fields + "8002", hex(encode_directory(record)));
  record.times_change = 51;
  EXPECT_EQ("0200" + fields + "33000000" + "8002", hex(encode_directory(record)));
}

TEST(Record, Directory_ComesBack) {
  wire::DirRecord record = directory();
  for (const uint32_t times : {0u, 51u}) {
    record.times_change = times;
    const auto back = decode_directory(encode_directory(record), record.id);
    ASSERT_TRUE(back.has_value());
    EXPECT_EQ(0, std::memcmp(&record, &*back, sizeof record));
    expect_whole_or_nothing(encode_directory(record), [](auto value) { return decode_directory(value, id_of(0xee)); });
  }
}

TEST(RecordGolden, Link_Bytes) {
  wire::Link link{};
  link.brick = id_of(0xaa), link.object = id_of(0xbb), link.txn = id_of(0xcc);
  link.state = wire::LinkState::kPending, link.type = wire::ObjectType::kFile;
  link.handle.size = 3, link.handle.type = 0x08000081, link.handle.mac = 0x0102030405060708;
  link.handle.bytes[0] = 0x10, link.handle.bytes[1] = 0x20, link.handle.bytes[2] = 0x30;
  EXPECT_EQ(
      "0100"
      "02"
      "08"
      "00000000" +
          digits_of("aa") + digits_of("bb") + digits_of("cc") +
          "03"
          "000000"
          "81000008"
          "0807060504030201"
          "102030",
      hex(encode_link(link)));
  const auto back = decode_link(encode_link(link));
  ASSERT_TRUE(back.has_value());
  EXPECT_EQ(0, std::memcmp(&link, &*back, sizeof link));
  expect_whole_or_nothing(encode_link(link), [](auto value) { return decode_link(value); });
}

TEST(RecordGolden, Leaving_Bytes) {
  const Leaving mark{id_of(0xaa), id_of(0xbb), id_of(0xcc), "old"};
  EXPECT_EQ(
      "0100"
      "0300" +
          digits_of("aa") + digits_of("bb") + digits_of("cc") + "6f6c64",
      hex(encode_leaving(mark)));
  const auto back = decode_leaving(encode_leaving(mark));
  ASSERT_TRUE(back.has_value());
  EXPECT_EQ("old", back->name);
  EXPECT_EQ(mark.authority, back->authority);
  expect_whole_or_nothing(encode_leaving(mark), [](auto value) { return decode_leaving(value); });
}

TEST(RecordGolden, Transaction_Bytes) {
  TxnValue txn{{}, "old", "newer"};
  txn.record.txn = id_of(0xaa), txn.record.kind = wire::TxnKind::kRename, txn.record.state = wire::TxnState::kPrepared;
  const std::string value = hex(encode_txn(txn));
  EXPECT_EQ(
      "0100"
      "0300"
      "0500"
      "0000" +
          digits_of("aa"),
      value.substr(0, 48));
  EXPECT_EQ(
      "6f6c64"
      "6e65776572",
      value.substr(2 * (8 + sizeof(wire::TxnRecord))));
  const auto back = decode_txn(encode_txn(txn));
  ASSERT_TRUE(back.has_value());
  EXPECT_EQ("newer", back->new_name);
  expect_whole_or_nothing(encode_txn(txn), [](auto value) { return decode_txn(value); });
}

}  // namespace
}  // namespace voldfs::store
