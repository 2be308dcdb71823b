#include "tests/lib/endless_rebalance.h"

#include <gtest/gtest.h>
#include <signal.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <iostream>
#include <nlohmann/json.hpp>
#include <span>
#include <string>
#include <utility>

#include "brick/client/connection.h"
#include "dht/map/brick_address.h"
#include "tests/lib/eventually.h"

namespace voldfs::test {
namespace {

constexpr std::chrono::milliseconds kMoverPoll{40};
// A task never completes while a file is open by passthrough or a disk is damaged, so it is cut: early if it has moved
// something or met the damage. A batch that ends after the cut is in no report, and is not counted.
constexpr std::chrono::seconds kTaskTimeMin{2}, kTaskTimeMax{15};
constexpr std::chrono::seconds kLastTaskTimeMax{90};  // it may wait for the session of a killed mount

bool have_movers_ended(const std::vector<status::MoverReport>& reports) {
  return std::ranges::none_of(reports, [](const auto& each) { return each.state == status::TaskState::kInProgress; });
}

bool has_met_damage(const status::MoverReport& report) {
  return std::ranges::any_of(report.waiting, [](const status::Waiting& each) {
    return each.reason.ends_with("cannot read it.") || each.reason.find("reported an error") != std::string::npos;
  });
}

std::chrono::seconds time_of_task(const std::vector<status::MoverReport>& reports) {
  const bool has_moved = std::ranges::any_of(reports, [](const auto& each) { return each.files != 0; });
  return (has_moved || std::ranges::any_of(reports, has_met_damage) ? kTaskTimeMin : kTaskTimeMax) * time_scale();
}

}  // namespace

EndlessRebalance::EndlessRebalance(dht::VolumeMap map, std::filesystem::path map_file)
    : map_file_(std::move(map_file)), map_(std::move(map)), told_versions_(map_.bricks.size()) {
  client_.client = Id::random();
  client_.volume = map_.volume;
  client_.secret = dht::read_secret(map_file_.string() + ".secret").value();
  map_.options["cluster.rebal-throttle"] = "aggressive";
  begin_task();
  thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
}

EndlessRebalance::~EndlessRebalance() {
  thread_.request_stop();
  thread_.join();
  map_.task = dht::Task{.id = Id::random(), .kind = dht::TaskKind::kFixLayout};
  ++map_.version;
  std::vector<status::MoverReport> reports;
  const auto has_ended = [&] {
    std::this_thread::sleep_for(kMoverPoll);
    reports = poll();
    return reports.size() < map_.bricks.size() || have_movers_ended(reports);  // a task waits for a dead brick
  };
  if (!eventually(has_ended, kLastTaskTimeMax))
    ADD_FAILURE() << "the last task does not end: " << nlohmann::json(reports);
  std::ofstream(map_file_) << map_.to_json();
  std::cout << "rebalanced: tasks=" << map_.layouts.size() - 1 << " flips=" << flips_ << " moves=" << moves_ << '\n';
}

void EndlessRebalance::run(const std::stop_token& stop) {
  sigset_t all;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_BLOCK, &all, nullptr);  // the test's signals are for its own threads
  for (;; begin_task()) {
    const auto begin = std::chrono::steady_clock::now();
    std::vector<status::MoverReport> reports;
    do {
      reports = poll();
      // Later tasks take longer, so that the map has room for the layouts of the longest test.
      std::this_thread::sleep_for(kMoverPoll + std::chrono::milliseconds(map_.layouts.size()));
    } while (!stop.stop_requested() && !have_movers_ended(reports) &&
             std::chrono::steady_clock::now() < begin + time_of_task(reports));
    for (const status::MoverReport& report : reports) moves_ += report.files, flips_ += report.directories;
    if (stop.stop_requested()) return;
  }
}

void EndlessRebalance::begin_task() {
  const uint32_t epoch = map_.newest_layout().epoch() + 1;
  std::vector<dht::Target> targets = map_.layouts.front().targets();
  if (targets.size() > 1) targets[epoch % targets.size()].weight = 0;
  map_.layouts.emplace_back(epoch, map_.newest_layout().rule(), std::move(targets));
  map_.task = dht::Task{.id = Id::random(), .kind = dht::TaskKind::kRebalance, .force = true};
  ++map_.version;
}

std::vector<status::MoverReport> EndlessRebalance::poll() {
  std::vector<status::MoverReport> reports;
  for (const dht::BrickEntry& brick : map_.bricks) {
    const client::BrickAddress address = dht::address_of(brick);
    if (uint64_t& told = told_versions_.at(brick.ordinal - 1U); told != map_.version) {
      const std::string text = map_.to_json();
      if (client::ask(address, client_, wire::Op::kMapPut, std::as_bytes(std::span(text)))) told = map_.version;
    }
    const auto answer = client::ask(address, client_, wire::Op::kStatus);
    if (!answer) continue;
    const auto* text = reinterpret_cast<const char*>(answer->data());
    const auto report = nlohmann::json::parse(text, text + answer->size())["mover"].get<status::MoverReport>();
    reports.push_back(report.task == map_.task->id ? report : status::MoverReport());
  }
  return reports;
}

}  // namespace voldfs::test
