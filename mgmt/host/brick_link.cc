#include "mgmt/host/brick_link.h"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <ctime>
#include <future>
#include <system_error>

#include "brick/base/clock.h"
#include "brick/base/text/json_input.h"
#include "brick/client/connection.h"
#include "mgmt/host/status_fields.h"
#include "mgmt/util/secret.h"

namespace voldfs::mgmt {

using nlohmann::json;

namespace {

constexpr size_t kAskedAtOnce = 32;

client::BrickAddress address_of(const BrickContact& contact) {
  client::BrickAddress address;
  address.brick = contact.brick.brick_id;
  address.ordinal = contact.brick.ordinal;
  address.host = contact.brick.host;
  address.port = contact.brick.port;
  address.unix_socket = contact.brick.unix_socket;
  return address;
}

client::ClientOptions options_of(const BrickContact& contact, uint32_t timeout_ms) {
  client::ClientOptions options;
  options.volume = contact.volume;
  options.client = Id::random();
  const std::string secret = from_hex(contact.secret).value_or("");
  options.secret.assign(secret.begin(), secret.end());
  options.connect_timeout_ms = timeout_ms;
  return options;
}

// Whether the error tells that the brick is down: its host has answered, and nobody listens there, or another brick.
bool says_down(int error) { return error == ECONNREFUSED || error == EXDEV || error == ENODEV; }

json ask_one(const BrickContact& contact, int64_t timeout_ms, BrickDetail detail) {
  const json unsure = {{"online", false}, {"unsure", true}};
  if (timeout_ms <= 0) return unsure;
  const int64_t until = boottime_ms() + timeout_ms;
  const auto answer =
      client::ask(address_of(contact), options_of(contact, static_cast<uint32_t>(timeout_ms)), wire::Op::kStatus);
  if (!answer && answer.error().code == EACCES && std::time(nullptr) < contact.previous_until)
    return ask_one({contact.volume, contact.previous_secret, contact.brick}, until - boottime_ms(), detail);
  if (!answer) return says_down(answer.error().code) ? json{{"online", false}} : unsure;
  const auto* text = reinterpret_cast<const char*>(answer->data());
  const json status = parse_json_or_null({text, answer->size()}, kSmallJson);
  if (!status.is_object()) return unsure;
  json out = {{"online", true}};
  const std::pair<const char*, const char*> fields[] = {{"pid", "pid"},
                                                        {"listen", "listen"},
                                                        {"started", "since"},
                                                        {"map_version", "map_version"},
                                                        {"bytes_total", "total_bytes"},
                                                        {"bytes_available", "free_bytes"},
                                                        {"inodes_total", "total_inodes"},
                                                        {"inodes_free", "free_inodes"},
                                                        {"clients", "clients"},
                                                        {"unclean", "unclean"},
                                                        {"unreadable", "unreadable"},
                                                        {"follows_moves", "follows_moves"},
                                                        {"encryption", "encryption"},
                                                        {"read_only", "read_only"},
                                                        {"secret_id", "secret_id"},
                                                        {"previous_secret_until", "rotation_ends"},
                                                        {"file_system", "file_system"},
                                                        {"adopting", "adopting"},
                                                        {"replica", "replica"},
                                                        {"mover", "mover"}};
  for (const auto& [theirs, ours] : fields) {
    if (const auto found = status.find(theirs); found != status.end()) out[ours] = *found;
  }
  for (const char* key : {"operations", "uptime_s", "open_files"}) {
    if (detail == BrickDetail::kCounters && status.contains(key)) out[key] = status.at(key);
  }
  if (const auto found = status.find("descriptors"); found != status.end() && found->contains("pinned"))
    out["pinned_files"] = found->at("pinned");
  if (const auto disk = status.find("disk"); disk != status.end() && disk->is_string())  // an older brick has none
    out.update(disk_status(contact.brick.path, parse_disk_health(disk->get<std::string>())));
  return out;
}

}  // namespace

json disk_status(const std::string& brick_path, DiskHealth health) {
  json fields = {{"disk", to_string(health)}};
  if (health != DiskHealth::kOk)
    fields["trouble"] = "The brick " + brick_path + " cannot be written: " + disk_fault(health) + ". " + kDiskFaultRemedy;
  return fields;
}

std::vector<json> ask_bricks(const std::vector<BrickContact>& bricks, uint32_t timeout_ms, BrickDetail detail) {
  std::vector<json> answers(bricks.size());
  std::atomic<size_t> next{0};
  const int64_t until = boottime_ms() + timeout_ms;
  const auto work = [&] {
    for (size_t i; (i = next.fetch_add(1)) < bricks.size();)
      answers[i] = ask_one(bricks[i], until - boottime_ms(), detail);
  };
  std::vector<std::future<void>> workers;
  for (size_t i = 1; i < std::min(bricks.size(), kAskedAtOnce); ++i)
    workers.push_back(std::async(std::launch::async, work));
  work();
  workers.clear();  // waits for them
  return answers;
}

std::string endpoint_of(const dht::BrickEntry& brick) {
  return (brick.host.find(':') == std::string::npos ? brick.host : "[" + brick.host + "]") + ":" +
         std::to_string(brick.port);
}

Result<void> push_map(const BrickContact& brick, const std::string& map, uint32_t timeout_ms) {
  const auto bytes = std::as_bytes(std::span(map));
  const auto put = client::ask(address_of(brick), options_of(brick, timeout_ms), wire::Op::kMapPut, bytes);
  return put ? Result<void>{} : fail(put.error());
}

Explained<json> command_replica(const BrickContact& replica, const json& command, uint32_t timeout_ms) {
  const std::string text = command.dump(), name = replica.brick.node + ":" + replica.brick.path;
  const auto answer = client::ask(address_of(replica), options_of(replica, timeout_ms), wire::Op::kReplicaCommand,
                                  std::as_bytes(std::span(text)));
  if (!answer && answer.error().code == EACCES && std::time(nullptr) < replica.previous_until)
    return command_replica({replica.volume, replica.previous_secret, replica.brick}, command, timeout_ms);
  if (!answer)
    return explain("Brick " + name + " does not answer: " + std::generic_category().message(answer.error().code) + ".");
  const json reply = parse_json_or_null({reinterpret_cast<const char*>(answer->data()), answer->size()}, kSmallJson);
  if (!reply.is_object()) return explain("The answer of brick " + name + " cannot be read.");
  return reply.contains("error") ? explain(text_in(reply, "error")) : Explained<json>(reply);
}

}  // namespace voldfs::mgmt
