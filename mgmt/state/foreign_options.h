#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

// The options of GlusterFS that voldfs does not have. docs/options.md lists them for users.
namespace voldfs::mgmt {

struct ForeignOptions {
  // Separated by spaces. A '*' stands for any text.
  const char* patterns;
  // Null: the options only tune GlusterFS, and any value is kept without effect. Otherwise their absence would mislead,
  // and only this value is kept, which describes what voldfs does. Empty: none does.
  const char* true_value;
  const char* advice;  // sentences; may be empty if any value is kept
};

// The first entry that matches a key counts.
std::span<const ForeignOptions> foreign_options();
// Null for an option or alias of voldfs, for a CheckedOption that has an effect, and for an unknown key.
const ForeignOptions* find_foreign_option(std::string_view key);

// An option of GlusterFS whose value is checked as it is there, and stored as it was typed.
struct CheckedOption {
  enum class Type { kTime, kCount, kPercent, kSwitch };

  const char* key;
  Type type;
  uint32_t high;
  const char* default_value;
  bool has_effect;
};

inline constexpr const char* kSoftLimitKey = "features.default-soft-limit";

std::span<const CheckedOption> checked_options();
const CheckedOption* find_checked_option(std::string_view key);  // null: there is none
// A percentage as GlusterFS takes it, such as "75.5%", as the nearest soft limit below: 1 to 100.
std::optional<uint32_t> parse_soft_limit(std::string_view text);

}  // namespace voldfs::mgmt
