#pragma once

#include <bit>
#include <cstddef>
#include <cstring>
#include <span>
#include <string_view>
#include <type_traits>
#include <vector>

// Fields one after the other, little-endian and unaligned.
namespace voldfs::encoding {

static_assert(std::endian::native == std::endian::little);

inline std::string_view as_text(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

inline void put_text(std::vector<std::byte>& out, std::string_view text) {
  const auto bytes = std::as_bytes(std::span(text));
  out.insert(out.end(), bytes.begin(), bytes.end());
}

template <class T>
void put(std::vector<std::byte>& out, const T& value) {
  static_assert(std::has_unique_object_representations_v<T>);
  const size_t at = out.size();
  out.resize(at + sizeof value);
  std::memcpy(out.data() + at, &value, sizeof value);
}

// Both take from the front of `in`. False: it is too short.
template <class T>
bool take(std::span<const std::byte>& in, T& value) {
  if (in.size() < sizeof value) return false;
  std::memcpy(&value, in.data(), sizeof value);
  in = in.subspan(sizeof value);
  return true;
}

template <class Text>
bool take_text(std::span<const std::byte>& in, size_t size, Text& text) {
  if (in.size() < size) return false;
  text = as_text(in.first(size));
  in = in.subspan(size);
  return true;
}

}  // namespace voldfs::encoding
