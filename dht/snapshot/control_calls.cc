#include "dht/snapshot/control_calls.h"

#include <fmt/format.h>

#include <system_error>

#include "dht/components.h"

namespace voldfs::dht {

ControlCalls::ControlCalls(Volume& volume) : topology_(volume.components().topology), rpc_(volume.components().rpc) {}

std::vector<Answer> ControlCalls::ask(const std::vector<SubvolumeId>& bricks, const wire::Request& request) const {
  return rpc_.ask(
      bricks, [&](SubvolumeId) { return request; }, unless_down({}));
}

std::vector<Answer> ControlCalls::send_step(const std::vector<SubvolumeId>& bricks,
                                            const wire::SnapshotControlBody& body,
                                            std::span<const std::byte> data) const {
  return ask(bricks, wire::Request(wire::Op::kSnapshotControl, body, {}, {}, data));
}

Answer ControlCalls::send_step_to(SubvolumeId brick, const wire::SnapshotControlBody& body,
                                  std::span<const std::byte> data) const {
  return std::move(send_step({brick}, body, data).front());
}

Result<void> ControlCalls::refresh_map(const std::vector<Answer>& answers) const {
  for (const Answer& answer : answers) {
    if (answer.reply.header.map_version <= topology_.map()->version) continue;
    if (auto fetched = topology_.fetch_map(answer.ordinal); !fetched) return fetched;
  }
  return {};
}

std::vector<Answer> ControlCalls::fetch_lists() const {
  const wire::Request request(wire::Op::kSnapshotRead, wire::SnapshotReadBody{.query = wire::SnapshotQuery::kList});
  const std::vector<SubvolumeId> asked = bricks();
  std::vector<Answer> answers = ask(asked, request);
  if (refresh_map(answers) && bricks() != asked) return ask(bricks(), request);
  return answers;
}

Explained<SnapshotList> ControlCalls::parse_list(const Answer& answer) const {
  if (!answer.status) return explain(describe_error(answer));
  auto list = SnapshotList::parse({reinterpret_cast<const char*>(answer.reply.data.data()), answer.reply.data.size()});
  if (!list) return explain(name_of(answer.ordinal) + " has a snapshot list that this release of voldfs cannot read.");
  return std::move(*list);
}

MergedSnapshotList ControlCalls::merge_lists(const std::vector<Answer>& lists) const {
  MergedSnapshotList found;
  for (const Answer& answer : lists) {
    if (const auto list = parse_list(answer)) {
      found.list.merge(*list);
      found.is_authoritative |= answer.ordinal == root_home();
    } else {
      found.brick_errors.push_back(list.error());
    }
  }
  return found;
}

std::vector<Answer> ControlCalls::push_list(const SnapshotList& list, const std::vector<Answer>& lists) const {
  std::vector<SubvolumeId> behind;
  for (const Answer& answer : lists)
    if (has_replied(answer) && parse_list(answer) != list) behind.push_back(answer.ordinal);
  const std::string json = list.to_json();
  return send_step(behind, {.step = wire::SnapshotStep::kMerge}, std::as_bytes(std::span(json)));
}

std::string ControlCalls::describe_error(const Answer& answer) const {
  const std::string brick = name_of(answer.ordinal);
  const Error error = answer.status.error();
  if (!has_replied(answer) || !error.is_errno()) return brick + " does not respond.";
  if (!answer.reply.name2.empty()) return brick + ": " + answer.reply.name2;
  if (error.code == EROFS)
    return brick + " refuses the change, because the volume is a mirror or the disk is read-only.";
  if (error.code == ENOSYS) return brick + " runs a release that does not support snapshots. Upgrade and restart it.";
  return fmt::format("{}: {}.", brick, std::generic_category().message(error.code));
}

std::string ControlCalls::name_of(SubvolumeId ordinal) const {
  const auto map = topology_.map();
  const BrickEntry* brick = map->brick(ordinal);
  if (brick == nullptr) return fmt::format("Brick {}", ordinal);
  return fmt::format("{} {}:{}", brick->replicas.empty() ? "Brick" : "The replica set of",
                     brick->node.empty() ? brick->host : brick->node, brick->path);
}

}  // namespace voldfs::dht
