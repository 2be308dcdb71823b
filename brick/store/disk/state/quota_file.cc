#include "brick/store/disk/state/quota_file.h"

#include <fcntl.h>
#include <xxhash.h>

#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/wire/steps.h"

namespace voldfs::store {
namespace {

constexpr size_t kQuotaFilePage = 4096;

struct QuotaFileHead {
  uint64_t generation;
  int64_t counted_at_s;
  uint64_t seal;    // 0: not exact
  uint64_t nested;  // the number of NestedQuotas, which follow the rows
};
static_assert(sizeof(QuotaFileHead) == sizeof(wire::QuotaRow), "no row spans two sectors");

struct NestedQuota {
  uint32_t inner, outer;
};

uint64_t quota_seal(std::span<const std::byte> after_head) {
  return XXH3_64bits(after_head.data(), after_head.size()) | 1U;
}

}  // namespace

Result<QuotaFile::Content> QuotaFile::read() {
  auto text = read_small_file(dot_, kQuotaFileName);
  if (!text) return text.error().code == ENOENT ? Result<Content>() : fail(text.error());
  image_ = std::move(*text);
  std::span<const std::byte> rest = std::as_bytes(std::span(image_));
  const auto head = wire::take_value<QuotaFileHead>(rest).value_or(QuotaFileHead{});
  Content content{head.generation, head.counted_at_s, head.seal == quota_seal(rest)};
  auto nested = rest.last(std::min(head.nested, rest.size() / sizeof(NestedQuota)) * sizeof(NestedQuota));
  rest = rest.first(rest.size() - nested.size());
  while (const auto row = wire::take_value<wire::QuotaRow>(rest)) content.rows.push_back(*row);
  while (const auto each = wire::take_value<NestedQuota>(nested)) content.outers[each->inner] = each->outer;
  content.is_exact &= rest.empty() && content.outers.size() == head.nested;
  return content;
}

Result<void> QuotaFile::write(const Content& content) {
  std::vector<std::byte> body;
  wire::append_bytes(body, std::as_bytes(std::span(content.rows)));
  for (const auto& [inner, outer] : content.outers) wire::append_bytes(body, wire::bytes_of(NestedQuota{inner, outer}));
  const QuotaFileHead head{content.generation, content.counted_at_s, content.is_exact ? quota_seal(body) : 0,
                           content.outers.size()};
  std::string image(reinterpret_cast<const char*>(&head), sizeof head);
  image.append(reinterpret_cast<const char*>(body.data()), body.size());
  if (image == image_) return {};
  const auto written = write_changes(image);
  image_ = written ? std::move(image) : "";
  // A former seal must not outlast the changes that follow.
  if (!written && disk().unlinkat(dot_, kQuotaFileName, 0) != 0 && errno != ENOENT) return fail_errno();
  return written;
}

Result<void> QuotaFile::write_changes(const std::string& image) {
  const int flags = O_WRONLY | O_CLOEXEC | (image_.empty() ? O_CREAT : 0);
  const unique_fd file(disk().openat(dot_, kQuotaFileName, flags, 0600));
  if (!file) return fail_errno();
  for (size_t at = 0; at < image.size(); at += kQuotaFilePage) {
    const std::string_view page = std::string_view(image).substr(at, kQuotaFilePage);
    if (at < image_.size() && image_.compare(at, page.size(), page) == 0) continue;
    if (auto written = disk().write_all(file.get(), std::as_bytes(std::span(page)), at); !written) return written;
  }
  if (image.size() != image_.size() && disk().ftruncate(file.get(), std::ssize(image)) != 0) return fail_errno();
  return {};
}

}  // namespace voldfs::store
