#pragma once

#include <span>
#include <string_view>

namespace voldfs::ctl {

struct PageFile {
  std::string_view name, content;  // string literals
};

// The files of page/, and the plot library. dashboard.cmake generates the definition.
std::span<const PageFile> page_files();

}  // namespace voldfs::ctl
