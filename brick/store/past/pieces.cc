#include "brick/store/past/pieces.h"

#include <fcntl.h>
#include <sys/statvfs.h>

#include <spdlog/spdlog.h>
#include <xxhash.h>

#include <bitset>
#include <sstream>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/sparse_file.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/past/keeper.h"
#include "brick/wire/status.h"

namespace voldfs::store::past {
namespace {

// A writer counts as sequential if it writes this much at once, right behind so many kept pieces.
constexpr uint64_t kSequentialWriteMin = kPieceBytes / 2, kSequentialPieces = 8;

using PieceSet = std::bitset<kSpanPieces>;

// Pieces of one span that are copied together. Its file in `tmp` has all of this but `limit` in its name.
struct Copy {
  Id id{};
  uint64_t layer = 0, span = 0;
  PieceSet pieces{}, lost{};
  uint64_t checksum = 0;
  uint64_t limit = 0;  // no byte from here on is needed

  uint64_t number(size_t piece) const { return span * kSpanPieces + piece; }
  uint64_t offset(size_t piece) const { return number(piece) * kPieceBytes; }
  size_t size(size_t piece) const { return std::min(kPieceBytes, limit - offset(piece)); }
  std::string name() const {
    return fmt::format("{}-{}-{}-{}-{}-{}", id.hex(), layer, span, pieces.to_ullong(), lost.to_ullong(), checksum);
  }
};

std::optional<Copy> parse_copy(const std::string& name) {
  std::string words = name, id;
  std::ranges::replace(words, '-', ' ');
  Copy copy;
  uint64_t pieces = 0, lost = 0;
  std::istringstream(words) >> id >> copy.layer >> copy.span >> pieces >> lost >> copy.checksum;
  copy.id = Id::parse(id).value_or(Id{}), copy.pieces = pieces, copy.lost = lost;
  return copy.name() == name ? std::optional(copy) : std::nullopt;
}

// Zeros at a piece's end are neither stored nor hashed.
std::span<const std::byte> without_last_zeros(std::span<const std::byte> data) {
  static constexpr std::array<std::byte, 512> kZeros{};
  while (data.size() >= kZeros.size() && std::memcmp(data.last(kZeros.size()).data(), &kZeros, kZeros.size()) == 0)
    data = data.first(data.size() - kZeros.size());
  while (!data.empty() && data.back() == std::byte{0}) data = data.first(data.size() - 1);
  return data;
}

uint64_t add_to_checksum(uint64_t checksum, std::span<const std::byte> data) {
  return XXH3_64bits_withSeed(data.data(), data.size(), checksum);
}

Result<uint64_t> limit_of(const Past& past, const Need& need) {
  if (need.kind != Need::Kind::kButState) return 0;
  return read_cut(past.dot, need.paths).map([&](uint64_t cut) { return std::min(cut, need.size); });
}

// Takes out of `copy` what the layer does not need, or has.
Result<void> drop_needless(const Past& past, const Need& need, Copy& copy) {
  for (size_t piece = 0; piece < kSpanPieces; ++piece) {
    if (!copy.pieces[piece]) continue;
    const auto is_needless =
        copy.offset(piece) >= copy.limit ? true : exists_at(past.dot, need.paths.piece(copy.number(piece)).c_str());
    if (!is_needless) return fail(is_needless.error());
    copy.pieces[piece] = !*is_needless;
  }
  return {};
}

bool follows_kept_pieces(const Past& past, const Need& need, uint64_t number) {
  for (uint64_t back = 1; back <= kSequentialPieces; ++back)
    if (back > number || exists_at(past.dot, need.paths.piece(number - back).c_str()) != true) return false;
  return true;
}

// The pieces that are missing in the span where the loss begins.
Result<Copy> plan_copy(Past& past, const Loss& loss) {
  Keeper keeper(past, {loss.id});
  const auto need = keeper.keep_state(RecordKey::file(loss.id), loss.fd);
  if (!need) return fail(need.error());
  if (loss.begin >= std::min(loss.end, need->size)) return Copy{};
  const auto limit = limit_of(past, *need);
  if (!limit) return fail(limit.error());
  Copy copy{.id = loss.id, .layer = need->layer->number, .span = loss.begin / kSpanBytes, .limit = *limit};
  size_t first = loss.begin / kPieceBytes % kSpanPieces;
  for (size_t piece = first; piece < kSpanPieces && copy.offset(piece) < loss.end; ++piece) copy.pieces.set(piece);
  if (auto dropped = drop_needless(past, *need, copy); !dropped) return fail(dropped.error());
  if (copy.pieces.none() || loss.erases || loss.end - loss.begin < kSequentialWriteMin) return copy;
  while (!copy.pieces[first]) ++first;
  if (!follows_kept_pieces(past, *need, copy.number(first)) || !KeepingScope::check_room(kSpanBytes)) return copy;
  copy.pieces |= ~PieceSet() << first;
  return drop_needless(past, *need, copy).map([&] { return copy; });
}

// Gives the file in `tmp` the names of its pieces, and removes it there. False: a newer snapshot needs its own copy.
Result<bool> publish(Past& past, Copy copy) {
  const std::string path = tmp_path(copy.name());
  const Keeper keeper(past, {copy.id});
  const auto need = keeper.need(RecordKey::file(copy.id));
  if (!need) return fail(need.error());
  // With kAll, a restore has meanwhile removed the record of the state.
  const bool is_current =
      !need->is_old() || (need->kind != Need::Kind::kAll && copy.layer >= keeper.set().open().front()->number);
  const auto limit = is_current ? limit_of(past, *need) : 0;
  if (!limit) return fail(limit.error());
  copy.limit = *limit;
  struct stat file {};
  auto done = result_of(::fstatat(past.dot, path.c_str(), &file, 0));
  if (done) done = drop_needless(past, *need, copy);
  if (done && copy.pieces.any()) need->layer->add({file.st_blocks * S_BLKSIZE, 1});
  for (size_t piece = 0; done && piece < kSpanPieces; ++piece) {
    if (!copy.pieces[piece]) continue;
    const std::string name = need->paths.piece(copy.number(piece));
    if (copy.lost[piece]) done = past.records.put(*need->layer, name, std::as_bytes(std::span("lost", 4)));
    else if ((copy.pieces >> piece) != 1) done = past.records.link(path, *need->layer, name);
    else return past.records.rename(path, *need->layer, name).map([] { return true; });
  }
  if (done) done = result_of(disk().unlinkat(past.dot, path.c_str(), 0));
  return done.map([&] { return is_current; });
}

// Each replica copies from its own disk. On a plain brick copy_file_range(2) might clone.
Result<void> copy_bytes(int from, uint64_t offset, uint64_t end, int to, std::span<std::byte> buffer) {
  while (offset < end) {
    if (disk().is_replicated()) {
      auto in = static_cast<off_t>(offset), out = static_cast<off_t>(offset % kSpanBytes);
      const ssize_t size = disk().copy_file_range(from, &in, to, &out, end - offset);
      if (size <= 0) return size < 0 ? fail_errno() : fail(EIO);
      offset += static_cast<uint64_t>(size);
    } else {
      const auto part = buffer.first(std::min<uint64_t>(buffer.size(), end - offset));
      if (auto read = read_padded(from, part, offset); !read) return read;
      if (auto written = disk().write_all(to, part, offset % kSpanBytes); !written) return written;
      offset += part.size();
    }
  }
  return {};
}

using Extents = std::vector<std::pair<uint64_t, uint64_t>>;

// Sets the checksum and the lost pieces. Returns what has to be copied, which is then in the page cache.
Result<Extents> survey(const Past& past, int source, Copy& copy, std::span<std::byte> buffer) {
  constexpr uint64_t kGapMin = 4096;
  Extents extents;
  for (size_t piece = 0; piece < kSpanPieces; ++piece) {
    if (!copy.pieces[piece]) continue;
    const uint64_t offset = copy.offset(piece);
    const auto read = read_padded(source, buffer.first(copy.size(piece)), offset);
    if (!read && (!is_damage(read.error(), past.dot) || is_withheld(source))) return fail(read.error());
    if (!read) spdlog::warn("snapshot_piece_lost file={} offset={}", copy.id.hex(), offset);
    copy.lost[piece] = !read;
    const auto data = without_last_zeros(buffer.first(read ? copy.size(piece) : 0));
    copy.checksum = add_to_checksum(copy.checksum, data);
    if (data.empty()) continue;
    if (extents.empty() || offset - extents.back().second >= kGapMin) extents.emplace_back(offset, 0);
    extents.back().second = offset + data.size();
  }
  return extents;
}

// The checksum in the name lets a start finish the copy, so one sync is enough. Returns as publish().
Result<bool> make_copy(Past& past, int source, Copy copy) {
  Bytes buffer(std::min(kPieceBytes, copy.limit));
  if (auto room = KeepingScope::check_room(copy.pieces.count() * buffer.size()); !room) return fail(room.error());
  const RootScope root;
  const auto extents = survey(past, source, copy, buffer);
  if (!extents) return fail(extents.error());
  const std::string path = tmp_path(copy.name());
  const unique_fd file(disk().openat(past.dot, path.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) return fail_errno();
  Result<void> done = past.records.before_fsync();
  for (const auto& [begin, end] : *extents)
    if (done) done = copy_bytes(source, begin, end, file.get(), buffer);
  if (done) done = result_of(disk().fsync(file.get()));
  const auto is_published = done.and_then([&] { return publish(past, copy); });
  if (!is_published) remove_leftover(past.dot, path.c_str());  // or else the next start does
  return is_published;
}

// Returns the start of the first piece behind the span that has data.
Result<uint64_t> drop_holes(int source, Copy& copy) {
  for (size_t piece = 0;; ++piece) {
    if (piece < kSpanPieces && !copy.pieces[piece]) continue;
    const auto data = next_data(source, copy.offset(piece));
    if (!data || piece == kSpanPieces) return data.map([](uint64_t at) { return at - at % kPieceBytes; });
    copy.pieces[piece] = *data < copy.offset(piece) + copy.size(piece);
  }
}

Id lock_of_span(const Copy& copy) {
  const XXH128_hash_t hash = XXH3_128bits_withSeed(&copy.id, sizeof copy.id, copy.span);
  return Id::from_bytes(&hash);
}

// The bytes that the loss still has to keep. It counts without the id's lock.
Result<uint64_t> count_unkept(const Past& past, const Loss& loss, const Need& need, uint64_t limit) {
  const auto source = reopen_for_reading(loss.fd);
  uint64_t bytes = 0;
  auto data = source ? next_data(source->get(), loss.begin - loss.begin % kPieceBytes) : fail(source.error());
  while (data && *data < std::min(loss.end, limit)) {
    const uint64_t piece = *data / kPieceBytes;
    if (exists_at(past.dot, need.paths.piece(piece).c_str()) == false)
      bytes += std::min(kPieceBytes, limit - piece * kPieceBytes);
    data = next_data(source->get(), (piece + 1) * kPieceBytes);
  }
  return data.map([&](uint64_t) { return bytes; });
}

}  // namespace

// The id's lock is not held over the copy, so changes of what is kept already go on.
Result<uint64_t> keep_first_span(Past& past, const Loss& loss) {
  auto copy = plan_copy(past, loss);
  std::optional<IdLocks::Guard> only_copier;
  if (copy && copy->pieces.any()) {
    only_copier.emplace(past.spans, IdLocks::Ids{lock_of_span(*copy)});
    copy = plan_copy(past, loss);
  }
  if (!copy) return fail(copy.error());
  Result<uint64_t> next = copy->offset(kSpanPieces);
  if (copy->pieces.any()) {
    const auto source = reopen_for_reading(loss.fd);
    if (!source) return fail(source.error());
    if (copy->pieces.count() < kSequentialPieces) ::posix_fadvise(source->get(), 0, 0, POSIX_FADV_RANDOM);
    if (loss.erases) next = drop_holes(source->get(), *copy);
    const auto is_kept = next && copy->pieces.any() ? make_copy(past, source->get(), *copy) : true;
    if (find_id(loss.fd).map(is_kept_id) == true) return fail(wire::kStaleHandle);  // then the copy has been dropped
    if (is_kept != true) return is_kept.map([&](bool) { return loss.begin; });
  }
  return next.map([&](uint64_t at) { return at < copy->limit ? at : UINT64_MAX; });
}

// It counts only on a disk that cannot take the whole range.
Result<void> check_room_for_erasure(Past& past, const Loss& loss) {
  const auto need = Keeper(past, {loss.id}).keep_state(RecordKey::file(loss.id), loss.fd);
  const auto limit = need ? limit_of(past, *need) : fail(need.error());
  if (!limit) return fail(limit.error());
  const uint64_t end = std::min(loss.end, *limit);
  if (end <= loss.begin + kSpanBytes || KeepingScope::check_room(end - loss.begin)) return {};
  return count_unkept(past, loss, *need, *limit).and_then(KeepingScope::check_room);
}

Result<uint64_t> plan_first_cut(Past& past, const Loss& loss) {
  constexpr uint64_t kFolderBytes = uint64_t{64} << 10;  // for the names of the pieces
  const auto need = Keeper(past, {loss.id}).keep_state(RecordKey::file(loss.id), loss.fd);
  const auto limit = need ? limit_of(past, *need) : fail(need.error());
  const auto unkept = limit ? count_unkept(past, loss, *need, *limit) : limit;
  if (!unkept) return unkept;
  struct stat file {};
  if (::fstat(loss.fd, &file) != 0) return fail_errno();
  const uint64_t size = std::max(*limit, loss.begin), allocated = file.st_blocks * S_BLKSIZE;
  if (static_cast<uint64_t>(file.st_size) <= size || allocated <= size) return fail(ENOSPC);
  // The cut frees no inode, and the copy takes one for each span and three for its folders.
  struct statvfs space {};
  if (::fstatvfs(loss.fd, &space) != 0) return fail_errno();
  if (*unkept != 0 && space.f_files != 0 && space.f_ffree < *unkept / kSpanBytes + 4) return fail(ENOSPC);
  const uint64_t freed = allocated - size, needed = *unkept + kFolderBytes;
  if (freed >= needed) return size;
  return KeepingScope::check_room(needed - freed).map([&] { return size; });
}

Result<void> recover_pieces(Past& past, const std::string& name) {
  const std::optional<Copy> copy = parse_copy(name);
  if (!copy) return {};
  const unique_fd file(::openat(past.dot, tmp_path(name).c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!file) return fail_errno();
  Bytes buffer(kPieceBytes);
  uint64_t checksum = 0;
  for (size_t piece = 0; piece < kSpanPieces; ++piece) {
    if (!copy->pieces[piece]) continue;
    if (auto read = read_padded(file.get(), buffer, piece * kPieceBytes); !read) return read;
    checksum = add_to_checksum(checksum, without_last_zeros(buffer));
  }
  if (checksum != copy->checksum) return {};  // then it was never synced, and the file was not changed
  if (disk().fsync(file.get()) != 0) return fail_errno();
  return publish(past, *copy).map([](bool) {});
}

}  // namespace voldfs::store::past
