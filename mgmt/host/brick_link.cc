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

// Whether the error tells that the brick is down: its host has answered, and nobody listens there, or another brick.
bool says_down(int error) { return error == ECONNREFUSED || error == EXDEV || error == ENODEV; }

status::Brick ask_one(const BrickContact& contact, int64_t timeout_ms, BrickDetail detail) {
  const auto answer = call_brick(contact, timeout_ms, wire::Op::kStatus);
  if (!answer) return status::Brick::silent(!says_down(answer.error().code));
  auto brick = status::Brick::from_wire(*answer);
  brick.origin = {};
  if (detail != BrickDetail::kCounters) brick.operations = {}, brick.uptime_s = brick.open_files = {};
  if (brick.disk.has_value()) note_disk(contact.brick.path, parse_disk_health(brick.disk->word), brick);
  if (brick.replica->erased)
    brick.trouble = "The brick " + contact.brick.path + " has left its replica set. " + kErasedRemedy;
  return brick;
}

}  // namespace

void note_disk(const std::string& path, DiskHealth health, status::Brick& brick) {
  brick.disk = OpenEnum(health);
  if (health != DiskHealth::kOk)
    brick.trouble = "The brick " + path + " cannot be written: " + disk_fault(health) + ". " + kDiskFaultRemedy;
}

status::Bricks ask_bricks(const std::vector<BrickContact>& bricks, uint32_t timeout_ms, BrickDetail detail) {
  std::vector<status::Brick> answers(bricks.size());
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
  status::Bricks by_id;
  for (size_t i = 0; i < bricks.size(); ++i) by_id[bricks[i].brick.id.uuid()] = std::move(answers[i]);
  return by_id;
}

Result<std::string> call_brick(const BrickContact& contact, int64_t timeout_ms, wire::Op op, std::string_view data) {
  if (timeout_ms <= 0) return fail(ETIMEDOUT);
  const int64_t until = boottime_ms() + timeout_ms;
  const BrickInstance& brick = contact.brick;
  const std::string secret = from_hex(contact.secret).value_or("");
  client::ClientOptions options;
  options.volume = contact.volume;
  options.client = Id::random();
  options.secret.assign(secret.begin(), secret.end());
  options.connect_timeout_ms = static_cast<uint32_t>(timeout_ms);
  const auto answer = client::ask({brick.brick_id, brick.ordinal, brick.host, brick.port, brick.unix_socket}, options,
                                  op, std::as_bytes(std::span(data)));
  if (answer) return std::string(reinterpret_cast<const char*>(answer->data()), answer->size());
  if (answer.error().code != EACCES || std::time(nullptr) >= contact.previous_until) return fail(answer.error());
  return call_brick({contact.volume, contact.previous_secret, brick}, until - boottime_ms(), op, data);
}

Result<void> push_map(const BrickContact& brick, const std::string& map, uint32_t timeout_ms) {
  return call_brick(brick, timeout_ms, wire::Op::kMapPut, map).map([](const std::string&) {});
}

Explained<json> command_replica(const BrickContact& replica, const json& command, uint32_t timeout_ms) {
  const std::string name = replica.brick.node + ":" + replica.brick.path;
  const auto answer = call_brick(replica, timeout_ms, wire::Op::kReplicaCommand, command.dump());
  if (!answer)
    return explain("Brick " + name +
                   " is offline or does not respond: " + std::generic_category().message(answer.error().code) + ".");
  const json reply = parse_json_or_null(*answer, kSmallJson);
  if (!reply.is_object()) return explain("The reply from brick " + name + " is not valid.");
  return reply.contains("error") ? explain(text_in(reply, "error")) : Explained<json>(reply);
}

}  // namespace voldfs::mgmt
