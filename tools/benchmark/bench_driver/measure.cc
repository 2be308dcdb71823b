#include "tools/benchmark/bench_driver/measure.h"

#include <sched.h>

#include <algorithm>
#include <atomic>
#include <barrier>
#include <chrono>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <limits>
#include <map>
#include <numeric>
#include <thread>

namespace voldfs::bench {
namespace {

using Clock = std::chrono::steady_clock;

constexpr uint64_t kStepsForParts = 16;  // so that, also where each takes long, every part has some of them

// Of all processes that can be seen. The kernel's own count (/proc/stat) is too coarse for rows of some milliseconds.
std::map<pid_t, double> cpu_seconds() {
  std::map<pid_t, double> seconds;
  for (const auto& entry : std::filesystem::directory_iterator("/proc")) {
    const pid_t pid = std::atoi(entry.path().filename().c_str());
    clockid_t clock;
    timespec time;
    if (pid > 0 && ::clock_getcpuclockid(pid, &clock) == 0 && ::clock_gettime(clock, &time) == 0)
      seconds[pid] = static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
  }
  return seconds;
}

double cpu_seconds_since(std::map<pid_t, double> before) {
  double sum = 0;
  for (const auto& [pid, seconds] : cpu_seconds()) sum += seconds - before[pid];
  return sum;
}

// What one thread did in a workload.
struct Done {
  Clock::time_point begin, end;
  std::vector<uint32_t> latencies_ns;  // of each step, in order
};

uint32_t nanoseconds(Clock::duration time) {
  const auto count = std::chrono::duration_cast<std::chrono::nanoseconds>(time).count();
  return static_cast<uint32_t>(std::min<int64_t>(count, std::numeric_limits<uint32_t>::max()));
}

// Threads that are woken together start on one CPU, and the shortest rows are over before the scheduler has spread
// them. So the `number`th one waits on a CPU of its turn, and is free again from the start on.
void wait_on_own_cpu(size_t number, std::barrier<>& start) {
  cpu_set_t all, one;
  check(::sched_getaffinity(0, sizeof all, &all) == 0, "read", "the CPU affinity");
  CPU_ZERO(&one);
  number %= static_cast<size_t>(CPU_COUNT(&all));
  for (int cpu = 0; CPU_COUNT(&one) == 0; ++cpu)
    if (CPU_ISSET(cpu, &all) && number-- == 0) CPU_SET(cpu, &one);
  check(::sched_setaffinity(0, sizeof one, &one) == 0, "set", "the CPU affinity");
  start.arrive_and_wait();
  check(::sched_setaffinity(0, sizeof all, &all) == 0, "set", "the CPU affinity");
}

Done work(const Workload& workload, Worker& worker, double seconds, const std::function<void()>& await_start) {
  const auto limit = std::chrono::duration<double>(seconds);
  const uint64_t count = workload.count(worker);
  const uint64_t at_least = workload.parts.empty() ? 1 : kStepsForParts;
  Done done;
  done.latencies_ns.reserve(std::min<uint64_t>(count, 1 << 20));
  await_start();
  done.begin = done.end = Clock::now();
  for (uint64_t step = 0; step < count && (step < at_least || done.end - done.begin < limit); ++step) {
    workload.step(worker, step);
    const Clock::time_point now = Clock::now();
    done.latencies_ns.push_back(nanoseconds(now - done.end));
    done.end = now;
  }
  return done;
}

Measured whole(const Workload& workload, const std::vector<Done>& done) {
  Measured measured{workload.name, workload.unit, 0, {}};
  Clock::time_point begin = done.front().begin, end = done.front().end;
  for (const Done& d : done) {
    begin = std::min(begin, d.begin), end = std::max(end, d.end);
    measured.latencies_ns.insert(measured.latencies_ns.end(), d.latencies_ns.begin(), d.latencies_ns.end());
  }
  const double seconds = std::chrono::duration<double>(end - begin).count();
  measured.rate = workload.amount * static_cast<double>(measured.latencies_ns.size()) / seconds;
  return measured;
}

Measured part_of(const Workload& workload, const Workload::Part& part, const Workers& workers,
                 const std::vector<Done>& done) {
  Measured measured{part.name, workload.unit, 0, {}};
  for (size_t t = 0; t < done.size(); ++t) {
    for (size_t i = 0; i < done[t].latencies_ns.size(); ++i) {
      if (part.of(*workers[t], i)) measured.latencies_ns.push_back(done[t].latencies_ns[i]);
    }
  }
  const double nanoseconds = std::accumulate(measured.latencies_ns.begin(), measured.latencies_ns.end(), 0.0);
  const double seconds_a_thread = nanoseconds / 1e9 / static_cast<double>(done.size());
  if (seconds_a_thread > 0)
    measured.rate = workload.amount * static_cast<double>(measured.latencies_ns.size()) / seconds_a_thread;
  return measured;
}

}  // namespace

std::vector<Measured> measure(const Workload& workload, const Workers& workers, const Options& options) {
  for (const auto& worker : workers) workload.open(*worker);
  std::barrier start(static_cast<std::ptrdiff_t>(workers.size() + (workload.beside ? 1 : 0)));
  std::vector<Done> done(workers.size());
  std::vector<std::thread> threads;
  std::atomic<bool> over = false;
  std::thread beside;
  if (workload.beside) {
    beside = std::thread([&, dir = options.beside + '/' + workers.front()->name] {
      start.arrive_and_wait();
      for (uint64_t i = 0; !over; ++i) workload.beside(dir, i);
    });
  }
  const Clock::time_point begin = Clock::now();
  auto cpu_before = cpu_seconds();
  for (size_t t = 0; t < workers.size(); ++t) {
    const auto await_start = [&, t] { workers.size() == 1 ? start.arrive_and_wait() : wait_on_own_cpu(t, start); };
    threads.emplace_back([&, t, await_start] { done[t] = work(workload, *workers[t], options.seconds, await_start); });
  }
  for (std::thread& thread : threads) thread.join();
  const double cpu_s = cpu_seconds_since(std::move(cpu_before));
  const double busy_cpus = cpu_s / std::chrono::duration<double>(Clock::now() - begin).count();
  over = true;
  if (beside.joinable()) beside.join();
  for (const auto& worker : workers) worker->fd.reset();

  std::vector<Measured> rows = {whole(workload, done)};
  for (const Workload::Part& part : workload.parts) rows.push_back(part_of(workload, part, workers, done));
  for (Measured& row : rows) {
    std::sort(row.latencies_ns.begin(), row.latencies_ns.end());
    row.busy_cpus = busy_cpus;
  }
  return rows;
}

}  // namespace voldfs::bench
