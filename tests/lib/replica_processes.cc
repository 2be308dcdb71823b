#include "tests/lib/replica_processes.h"

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <signal.h>

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <span>
#include <utility>

#include "brick/client/connection.h"
#include "tests/lib/programs.h"
#include "tests/lib/seed.h"

namespace voldfs::test {
namespace {

constexpr int kReplicaWaitMs = 60'000;  // for a start or a stop, which sync the disk

Result<nlohmann::json> ask_replica_process(const Id& volume, const ReplicaEntry& entry, wire::Op op,
                                           const std::string& request) {
  client::BrickAddress address;
  address.host = "127.0.0.1";  // the test holds this port, also if the replica is on another host
  address.port = entry.port;
  address.unix_socket = entry.unix_socket;
  client::ClientOptions options;
  options.volume = volume;
  const auto answer = client::ask(address, options, op, std::as_bytes(std::span(request)));
  if (!answer) return fail(answer.error());
  const auto* text = reinterpret_cast<const char*>(answer->data());
  return nlohmann::json::parse(text, text + answer->size());
}

// With VOLDFS_TEST_OLD_BRICK, every second start is of that program. With VOLDFS_TEST_ALL_OLD=1 too, each is.
std::string next_replica_program() {
  static std::atomic<unsigned> starts = 0;
  // NOLINTNEXTLINE(concurrency-mt-unsafe): tests change the environment only before they start threads
  const char* const old = std::getenv("VOLDFS_TEST_OLD_BRICK");
  const bool is_old = old != nullptr && (starts++ % 2 == 1 || environment("VOLDFS_TEST_ALL_OLD", 0) != 0);
  return is_old ? std::filesystem::absolute(old).string() : "voldbrick";
}

}  // namespace

ReplicaProcesses::ReplicaProcesses(const dht::BrickEntry& brick, Replicas replicas, Spawner& spawner, Options options)
    : ReplicaSet(brick, replicas), spawner_(spawner), options_(std::move(options)) {
  if (options_.hosts == nullptr) return;
  for (size_t i = 0; i < size(); ++i) set_host(i, Hosts::address(i));
}

void ReplicaProcesses::launch(size_t index, bool is_first) {
  const ReplicaEntry& entry = entries().at(index);
  std::vector<std::string> flags = options_.flags;
  flags.insert(flags.end(), {"--init", "--path=" + entry.path, "--replica=" + entry.id.uuid(),
                             fmt::format("--listen={}:{}", entry.host, entry.port), "--unix=" + entry.unix_socket});
  if (is_first) flags.emplace_back("--first_replica");
  const std::string log = entry.path + ".log";
  const std::string network = options_.hosts != nullptr ? options_.hosts->namespace_file(index) : "";
  spawner_.run([&] {
    processes_.at(index) = std::make_unique<Process>(next_replica_program(), flags, log, options_.descriptors, network);
  });
  if (wait_until(kReplicaWaitMs, [&] { return !is_running(index) || !status(index).empty(); }) && is_running(index))
    return;
  if (may_refuse_) return;
  std::fprintf(stderr, "the replica %s does not start:\n%s", entry.path.c_str(), read_text(log).c_str());
  std::abort();
}

bool ReplicaProcesses::try_start(size_t index) {
  may_refuse_ = true;
  start(index);
  may_refuse_ = false;
  return is_running(index);
}

void ReplicaProcesses::stop(size_t index) {
  if (!is_running(index)) return;
  EXPECT_EQ(process(index).terminate(kReplicaWaitMs), 0) << read_text(entries()[index].path + ".log");
}

void ReplicaProcesses::kill(size_t index) {
  if (is_running(index)) process(index).kill_hard();
}

bool ReplicaProcesses::is_running(size_t index) {
  if (!processes_.at(index) || process(index).pid() < 0) return false;
  if (process(index).is_running()) return true;
  // The others would hide a crash.
  EXPECT_EQ(process(index).how_it_ended(), may_refuse_ ? "with status 1" : "by signal 9")
      << read_text(entries()[index].path + ".log");
  return false;
}

bool ReplicaProcesses::is_frozen(size_t index) {
  return read_text(fmt::format("/proc/{}/stat", process(index).pid())).find(") T ") != std::string::npos;
}

void ReplicaProcesses::freeze(size_t index) {
  ASSERT_TRUE(is_running(index));
  ASSERT_EQ(::kill(process(index).pid(), SIGSTOP), 0);
  EXPECT_TRUE(wait_until(kReplicaWaitMs, [&] { return is_frozen(index); }));
}

void ReplicaProcesses::thaw(size_t index) {
  if (is_running(index)) ::kill(process(index).pid(), SIGCONT);
}

nlohmann::json ReplicaProcesses::brick_status(size_t index) {
  if (!is_running(index) || is_frozen(index)) return nlohmann::json::object();
  return ask_replica_process(options_.volume, entries()[index], wire::Op::kStatus, "")
      .value_or(nlohmann::json::object());
}

nlohmann::json ReplicaProcesses::command(size_t index, const nlohmann::json& request) {
  const auto answer =
      ask_replica_process(options_.volume, entries().at(index), wire::Op::kReplicaCommand, request.dump());
  if (answer) return *answer;
  return {{"error", fmt::format("no answer: error {}", answer.error().code)}};
}

}  // namespace voldfs::test
