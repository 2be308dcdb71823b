#include "tools/ctl/cluster/activity.h"
#include "tools/ctl/cluster/instances.h"

#include <algorithm>
#include <map>

namespace voldfs::ctl {
namespace {

Work work_in(const Json& counters, const char* calls) {
  const auto number = [&](const char* key) { return counters.value(key, uint64_t{0}); };
  return {number(calls), number("errors"), number("microseconds"), number("bytes_out"), number("bytes_in")};
}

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
Work add_operations(const Json& before, const Json& after, WorkSums& sums) {
  Work total;
  for (const auto& [name, counters] : after.at("operations").items()) {
    const Work work = Work::of_operation(after, name).since(Work::of_operation(before, name));
    if (work.calls == 0 || !is_file_operation(name)) continue;
    sums.add(name, {{"name", name}}, work);
    total += work;
  }
  return total;
}

// A client's counters begin anew with each session.
void add_clients(const std::string& volume, const Json& before, const Json& after, WorkSums& sums) {
  std::map<uint64_t, Work> earlier;
  for (const Json& client : before.at("clients")) earlier[client.at("session")] = Work::of_client(client);
  for (const Json& client : after.at("clients")) {
    const std::string id = client.at("client");
    sums.add(volume + id, {{"volume", volume}, {"client", id}, {"host", client.value("host", "")}},
             Work::of_client(client).since(earlier[client.at("session")]));
  }
}

}  // namespace

Work Work::of_operation(const Json& live, const std::string& name) {
  const auto operations = live.find("operations");
  return operations != live.end() && operations->contains(name) ? work_in(operations->at(name), "count") : Work{};
}

Work Work::of_client(const Json& client) { return work_in(client, "requests"); }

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

bool is_same_process(const Json& live_before, const Json& live_after) {
  return live_before.contains("operations") && live_after.contains("operations") &&
         live_before.value("pid", Json()) == live_after.at("pid") &&
         live_before.value("since", Json()) == live_after.at("since");
}

Json activity_between(const Reading& before, const Reading& after, double seconds) {
  Json bricks = Json::array();
  WorkSums clients, operations;
  for (const auto& [name, volume] : after.state.at("volumes").items()) {
    if (!volume.value("started", false)) continue;
    for (const Json& brick : volume.at("map").at("bricks")) {
      if (is_gone(brick)) continue;
      const Json &was = before.live(brick), &now = after.live(brick);
      const std::string place = host_and_path(serving_instance(brick, now));
      Json row = {{"volume", name}, {"id", brick.at("id")}, {"brick", place}, {"online", now.at("online")}};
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
