#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "brick/base/id.h"
#include "brick/base/status/status.h"

namespace voldfs::dht {

// How far a mover has come with its task. It is shown in the brick's status, and lets the next mover go on.
struct Progress {
  using State = status::TaskState;

  // What cannot be done yet, or has failed. An empty path stands for the whole brick.
  class Waiting {
   public:
    static constexpr size_t kListedMax = 1'000, kBytesMax = 128u << 10;

    bool has_room() const { return reasons_.size() < kListedMax && bytes_ < kBytesMax; }
    void add(std::string path, std::string reason);
    void count_unlisted() { ++unlisted_; }
    uint64_t count() const { return reasons_.size() + unlisted_; }
    const std::multimap<std::string, std::string>& reasons() const { return reasons_; }

   private:
    std::multimap<std::string, std::string> reasons_;
    size_t bytes_ = 0;
    uint64_t unlisted_ = 0;
  };

  Id task;
  State state = State::kInProgress;
  bool layouts_done = false;  // all directories whose home is this brick have the newest layout
  uint64_t directories = 0, scanned = 0, files = 0, bytes = 0, skipped = 0;
  uint64_t run_time_ms = 0;

  bool is_surveyed = false;               // the next two are known
  uint64_t files_due = 0, bytes_due = 0;  // all that was to move, including what has
  uint64_t moving_ms = 0;                 // the part of the run time since the survey

  Id cursor;                     // the files of the directories up to this one have been looked at
  bool has_work_behind = false;  // but not all of them are done

  Waiting waiting{}, failed{};

  std::string to_json() const;
  // What is missing or damaged counts as not begun: the task is compared with the brick in any case.
  static Progress parse(std::string_view json);
};

}  // namespace voldfs::dht
