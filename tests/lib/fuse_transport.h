#pragma once

#include <filesystem>
#include <string>

// Chooses how the tests' mounts talk to the kernel. They use /dev/fuse, as on Debian, unless VOLDFS_TEST_MOUNT_OPTIONS
// has io-uring=on. With that option, every test skips if the kernel does not offer FUSE over io_uring.
namespace voldfs::test {

// The mount options that precede a test's own. May be empty.
std::string common_mount_options();

// Whether a mount that this thread starts with these options of its own has to use io_uring.
bool must_use_io_uring(const std::string& own_options);

// Fails the test if the mount has to use io_uring and does not.
void expect_fuse_transport(const std::filesystem::path& mount, const std::string& own_options);

}  // namespace voldfs::test
