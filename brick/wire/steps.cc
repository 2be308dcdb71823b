#include "brick/wire/steps.h"

#include <xxhash.h>

#include <algorithm>

namespace voldfs::wire {

Id name_hold_id(const Id& dir, std::string_view name) {
  const XXH128_hash_t hash = XXH3_128bits_withSeed(name.data(), name.size(), IdHash{}(dir));
  return Id::from_bytes(&hash);
}

void append_step(std::vector<std::byte>& list, Step step, std::span<const std::byte> body, std::string_view name,
                 std::span<const std::byte> data) {
  const StepHeader header{step, static_cast<uint8_t>(body.size()), static_cast<uint8_t>(name.size()),
                          static_cast<uint32_t>(data.size())};
  for (const auto part : {bytes_of(header), body, std::as_bytes(std::span(name)), data}) append_bytes(list, part);
}

Result<StepView> take_step(std::span<const std::byte>& list) {
  std::span<const std::byte> rest = list;
  const auto header = take_value<StepHeader>(rest);
  if (!header) return fail(header.error());
  const size_t front = size_t{header->body_size} + header->name_size;
  if (header->data_size > kStepDataMax || front + header->data_size > rest.size()) return fail(EPROTO);
  const StepView view{header->step,
                      rest.first(header->body_size),
                      {reinterpret_cast<const char*>(rest.data()) + header->body_size, header->name_size},
                      rest.subspan(front, header->data_size),
                      list.first(sizeof(StepHeader) + front + header->data_size)};
  list = list.subspan(view.whole.size());
  return view;
}

std::vector<std::string_view> split_texts(std::span<const std::byte> texts) {
  std::vector<std::string_view> all;
  for (std::string_view rest(reinterpret_cast<const char*>(texts.data()), texts.size()); !rest.empty();) {
    all.push_back(rest.substr(0, rest.find('\0')));
    rest.remove_prefix(std::min(rest.size(), all.back().size() + 1));
  }
  return all;
}

void append_text(std::vector<std::byte>& texts, std::string_view text) {
  append_bytes(texts, std::as_bytes(std::span(text)));
  texts.push_back(std::byte{0});
}

}  // namespace voldfs::wire
