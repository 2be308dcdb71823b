#pragma once

#include <utility>

namespace voldfs::store {

// While it lives, no quota refuses the calling thread's changes. They are still counted. A restore checks beforehand
// that its result fits, but no order of its steps keeps every state in between within the limits: two files may have to
// trade places between two full quotas.
class QuotaExemption {
 public:
  explicit QuotaExemption(bool applies) : outer_(std::exchange(applies_, applies)) {}
  ~QuotaExemption() { applies_ = outer_; }
  QuotaExemption(const QuotaExemption&) = delete;
  QuotaExemption& operator=(const QuotaExemption&) = delete;

  static bool applies() { return applies_; }

 private:
  static inline thread_local bool applies_ = false;

  const bool outer_;
};

}  // namespace voldfs::store
