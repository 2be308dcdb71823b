#pragma once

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
// Null for an option or alias of voldfs, and for an unknown key.
const ForeignOptions* find_foreign_option(std::string_view key);

}  // namespace voldfs::mgmt
