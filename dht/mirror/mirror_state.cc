#include "dht/mirror/mirror_state.h"

#include <fmt/format.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <xxhash.h>

#include <algorithm>
#include <array>
#include <charconv>

#include "brick/base/check.h"
#include "brick/base/status/mirror_note.h"
#include "brick/base/text/user_text.h"
#include "dht/components.h"
#include "dht/snapshot/control_calls.h"

namespace voldfs::dht {
namespace {

constexpr int kStateTriesMax = 20;

// XORs a key with a pad that depends on the nonce, which both encrypts and decrypts it.
std::string apply_pad(std::string key, std::string_view nonce, const Secret& servers_key) {
  const std::string text = "voldfs mirror key 1" + std::string(1, '\0') + std::string(nonce);
  std::array<uint8_t, SHA256_DIGEST_LENGTH> pad{};
  const uint8_t* const made = ::HMAC(EVP_sha256(), servers_key.data(), static_cast<int>(servers_key.size()),
                                     reinterpret_cast<const uint8_t*>(text.data()), text.size(), pad.data(), nullptr);
  CHECK(made != nullptr);
  key.resize(pad.size());
  for (size_t i = 0; i < pad.size(); ++i) key[i] = static_cast<char>(static_cast<uint8_t>(key[i]) ^ pad.at(i));
  return key;
}

}  // namespace

Explained<MirrorState> read_mirror_state(Volume& volume) {
  return sync_snapshot_list(volume).map([](const MergedSnapshotList& found) {
    return MirrorState{found.list, mirroring_of(found.list).mirror, found.list.mirroring.writer,
                       joined(found.brick_errors, " ")};
  });
}

Explained<MirrorState> change_mirror_state(Volume& volume, const std::function<Explained<void>(MirrorState&)>& edit) {
  const ControlCalls calls(volume);
  for (int tries = 1;; ++tries) {
    auto state = read_mirror_state(volume);
    if (!state) return state;
    if (auto edited = edit(*state); !edited) return explain(edited.error());
    status::Mirroring records = mirroring_of(state->list);
    records.mirror = state->mirror;
    const MirrorNote before = state->list.mirroring, after = next_note(before, records, state->writer);
    if (after.text == before.text && after.writer == before.writer) return state;

    const std::string json = SnapshotList{.mirroring = after}.to_json();
    const Answer answer =
        calls.send_step_to(calls.root_home(), {.step = wire::SnapshotStep::kSetMirror}, std::as_bytes(std::span(json)));
    if (answer.status == fail(EAGAIN) && tries < kStateTriesMax) continue;
    if (!answer.status) return explain(calls.describe_error(answer));
    // The change has taken effect. The SnapshotAgent passes it on to the bricks that cannot be reached now.
    const auto spread = read_mirror_state(volume);
    state->brick_errors = spread ? spread->brick_errors : spread.error();
    return state;
  }
}

Explained<void> WriteBarrier::sync() {
  const ControlCalls calls(volume_);
  const status::MirrorBricks before = bricks();
  std::map<SubvolumeId, wire::SyncFilesReply> synced;
  for (Answer& answer : calls.send_step(calls.bricks(), {.step = wire::SnapshotStep::kSyncFiles})) {
    const auto identity = answer.reply.body<wire::SyncFilesReply>();
    if (answer.status && !identity) answer.status = fail(EPROTO);
    if (!answer.status) return explain(calls.describe_error(answer));
    synced[answer.ordinal] = *identity;
  }
  synced_ = std::move(synced);
  if (!has_all(before))
    return explain("A brick of the mirror has been removed or replaced, so the work has to be repeated.");
  if (!data_epoch_) data_epoch_ = volume_.grants().data_epoch();
  if (data_epoch_ == volume_.grants().data_epoch() && !volume_.components().topology.is_any_unclean()) return {};
  return explain("A brick of the mirror has restarted or lost power. Wait until it has checked its names.");
}

status::MirrorBricks WriteBarrier::bricks() const {
  const SubvolumeId last = synced_.empty() ? 0 : synced_.rbegin()->first;
  return {last, hash_up_to(last)};
}

Id WriteBarrier::hash_up_to(SubvolumeId last) const {
  std::vector<wire::SyncFilesReply> replies;
  for (const auto& [ordinal, reply] : synced_)
    if (ordinal <= last) replies.push_back(reply);
  if (replies.empty()) return {};
  const XXH128_hash_t hash = XXH3_128bits(replies.data(), std::span(replies).size_bytes());
  return Id::from_bytes(&hash);
}

Explained<void> roll_back_mirror(Volume& volume, const Snapshot& snapshot,
                                 const std::function<bool(const RestoreProgress&)>& progress) {
  const RestoreOptions options{
      .undo_name = std::string(kUndoSnapshotName) + "-mirror",
      .keeps_undo = false,
      .progress = progress,
      .space_advice = "Free some space there, delete older snapshots, or lower brick.min-free."};
  WriteBarrier barrier(volume);
  if (auto synced = barrier.sync(); !synced) return synced;
  // A restore that was killed early has left its snapshot behind.
  const auto found = list_snapshots(volume);
  if (!found) return explain(found.error());
  if (found->list.find(options.undo_name) != nullptr)
    if (auto deleted = delete_snapshot(volume, options.undo_name); !deleted) return deleted;
  if (const auto restored = restore_snapshot(volume, snapshot, options); !restored)
    return explain(fmt::format("The mirror cannot return to snapshot {}. {}", snapshot.name, restored.error()));
  return barrier.sync();
}

std::string seal_key(const Secret& key, const Secret& servers_key) {
  const std::string nonce = Id::random().hex();
  return nonce + to_hex(apply_pad({key.begin(), key.end()}, nonce, servers_key));
}

Secret unseal_key(const std::string& sealed, const Secret& servers_key) {
  const size_t nonce_size = std::min(sealed.size(), 2 * sizeof(Id));
  const std::string key = apply_pad(from_hex(sealed.substr(nonce_size)), sealed.substr(0, nonce_size), servers_key);
  return {key.begin(), key.end()};
}

std::string to_hex(std::string_view bytes) {
  std::string digits;
  for (const char byte : bytes) digits += fmt::format("{:02x}", static_cast<uint8_t>(byte));
  return digits;
}

std::string from_hex(std::string_view digits) {
  std::string bytes;
  for (; digits.size() >= 2; digits.remove_prefix(2)) {
    uint8_t byte = 0;
    std::from_chars(digits.data(), digits.data() + 2, byte, 16);
    bytes += static_cast<char>(byte);
  }
  return bytes;
}

}  // namespace voldfs::dht
