#include "tools/ctl/cluster/activity/activity.h"
#include "tools/ctl/cluster/client/instances.h"

#include <algorithm>
#include <map>

namespace voldfs::ctl {
namespace {

Json with_rates(Json row, const Work& work, double seconds) {
  const auto rate = [&](uint64_t amount) { return seconds > 0 ? static_cast<double>(amount) / seconds : 0.0; };
  row["ops_per_s"] = rate(work.calls);
  row["read_bytes_per_s"] = rate(work.read_bytes);
  row["written_bytes_per_s"] = rate(work.written_bytes);
  row["latency_us"] = work.calls == 0 || work.microseconds == 0 ? Json() : Json(work.average_us());
  return row;
}

// Sums work by a key. The first row that is given for a key describes it.
class WorkSums {
 public:
  void add(const std::string& key, const Json& row, const Work& work) {
    sums_.try_emplace(key, row, Work{}).first->second.second += work;
  }

  Json busiest_first(double seconds) const {
    Json::array_t rows;
    for (const auto& [key, sum] : sums_) rows.push_back(with_rates(sum.first, sum.second, seconds));
    std::ranges::stable_sort(rows, std::greater(), [](const Json& row) { return row.at("ops_per_s").get<double>(); });
    return rows;
  }

 private:
  std::map<std::string, std::pair<Json, Work>> sums_;
};

// Returns the brick's total.
Work add_operations(const status::Brick& before, const status::Brick& after, WorkSums& sums) {
  Work total;
  for (const auto& [name, counters] : *after.operations) {
    const Work work = Work::of_operation(after, name).since(Work::of_operation(before, name));
    if (work.calls == 0 || !is_file_operation(name)) continue;
    sums.add(name, {{"name", name}}, work);
    total += work;
  }
  return total;
}

// A client's counters begin anew with each session.
void add_clients(const std::string& volume, const status::Brick& before, const status::Brick& after, WorkSums& sums) {
  std::map<uint64_t, Work> earlier;
  for (const status::Client& client : *before.clients) earlier[client.session] = Work::of_client(client);
  for (const status::Client& client : *after.clients) {
    const std::string id = client.client;
    sums.add(volume + id, {{"volume", volume}, {"client", id}, {"host", client.host}},
             Work::of_client(client).since(earlier[client.session]));
  }
}

}  // namespace

Work Work::of_operation(const status::Brick& live, const std::string& name) {
  if (!live.operations->contains(name)) return {};
  const status::Operation& sums = live.operations->at(name);
  return {sums.count, sums.errors, sums.microseconds, sums.bytes_out, sums.bytes_in};
}

Work Work::of_client(const status::Client& client) {
  return {client.requests, 0, client.microseconds, client.bytes_out, client.bytes_in};
}

Work& Work::operator+=(const Work& other) {
  calls += other.calls;
  errors += other.errors;
  microseconds += other.microseconds;
  read_bytes += other.read_bytes;
  written_bytes += other.written_bytes;
  return *this;
}

Work Work::since(const Work& before) const {
  const auto grown = [&](uint64_t Work::*counter) {
    return this->*counter - std::min(this->*counter, before.*counter);
  };
  return {grown(&Work::calls), grown(&Work::errors), grown(&Work::microseconds), grown(&Work::read_bytes),
          grown(&Work::written_bytes)};
}

double Work::average_us() const {
  return calls == 0 ? 0 : static_cast<double>(microseconds) / static_cast<double>(calls);
}

bool is_file_operation(const std::string& name) {
  // The requests in a batch are counted under their own names.
  constexpr std::string_view kOthers[] = {"hello",   "auth",   "heartbeat", "bye",  "map_get",
                                          "map_put", "status", "ack",       "batch"};
  return std::ranges::find(kOthers, name) == std::end(kOthers);
}

bool is_same_process(const status::Brick& live_before, const status::Brick& live_after) {
  return live_before.operations.has_value() && live_after.operations.has_value() &&
         *live_before.pid == *live_after.pid && *live_before.since == *live_after.since;
}

Json activity_between(const Reading& before, const Reading& after, double seconds) {
  Json bricks = Json::array();
  WorkSums clients, operations;
  for (const auto& [name, volume] : after.state.at("volumes").items()) {
    if (!volume.value("started", false)) continue;
    for (const Json& brick : volume.at("map").at("bricks")) {
      if (is_gone(brick)) continue;
      const status::Brick &was = before.live(brick), &now = after.live(brick);
      const std::string place = host_and_path(serving_instance(brick, now));
      Json row = {{"volume", name}, {"id", brick.at("id")}, {"brick", place}, {"online", now.online}};
      if (is_same_process(was, now)) {
        row = with_rates(std::move(row), add_operations(was, now, operations), seconds);
        add_clients(name, was, now, clients);
      }
      bricks.push_back(std::move(row));
    }
  }
  return {{"seconds", seconds},
          {"bricks", std::move(bricks)},
          {"clients", clients.busiest_first(seconds)},
          {"operations", operations.busiest_first(seconds)}};
}

}  // namespace voldfs::ctl
