#include <getopt.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <climits>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <iostream>
#include <string>
#include <thread>
#include <vector>

// mount.voldfs SOURCE DIRECTORY [-sfnv] [-N NAMESPACE] [-o OPTIONS]: what mount(8) calls for `mount -t voldfs` and for
// fstab. It runs voldfs, which checks the options and returns when the mount works.
namespace {

constexpr int kUsage = 1;
// systemd gives an automount up for good at the sixth start within 10 s, and programs then write into the bare
// directory (DefaultStartLimitBurst in systemd-system.conf(5)).
constexpr std::chrono::seconds kFailureTimeMin{3};
constexpr char kUsageText[] =
    "usage: mount.voldfs MAPFILE|SERVER[,SERVER..]:/VOLUME[/SUBDIRECTORY] DIRECTORY [-sfnvrw] [-N NAMESPACE] "
    "[-o OPTIONS]\n"
    "Example: mount -t voldfs server1,server2,server3:/vol /mnt\n"
    "The flags are those of mount(8). See mount.voldfs(8) for the options.\n";

// voldfs from beside this program, as in a build directory, else from where it is installed. Returns only if
// there is none, with the exit status.
int become_voldfs(std::vector<char*>& arguments) {
  char self[PATH_MAX];
  if (const ssize_t size = ::readlink("/proc/self/exe", self, sizeof self - 1); size > 0) {
    std::string path(self, static_cast<size_t>(size));
    path.replace(path.rfind('/') + 1, std::string::npos, "voldfs");
    ::execv(path.c_str(), arguments.data());
  }
  for (const char* path : {"/usr/sbin/voldfs", "/usr/local/sbin/voldfs", "/sbin/voldfs"})
    ::execv(path, arguments.data());
  ::execvp("voldfs", arguments.data());
  std::cerr << "mount.voldfs: cannot run voldfs: " << std::strerror(errno) << "\n";
  return kUsage;
}

// systemd sets the variable for all that it starts. The options tell a line of fstab.
bool may_be_automount(const std::string& options) {
  const auto has = [list = ',' + options + ','](const char* option) { return list.find(option) != std::string::npos; };
  return ::getenv("INVOCATION_ID") != nullptr || has(",_netdev,") || has(",x-systemd.automount,");
}

// Returns the exit status.
int run_voldfs(std::vector<char*>& arguments) {
  ::signal(SIGCHLD, SIG_DFL);  // if the caller ignores it, there is no status to wait for
  const pid_t child = ::fork();
  if (child == 0) ::_exit(become_voldfs(arguments));
  int status = 0;
  if (child < 0 || ::waitpid(child, &status, 0) != child) {
    std::cerr << "mount.voldfs: cannot run voldfs: " << std::strerror(errno) << "\n";
    return kUsage;
  }
  if (WIFEXITED(status)) return WEXITSTATUS(status);
  std::cerr << "mount.voldfs: voldfs was terminated by signal " << WTERMSIG(status) << "\n";
  return kUsage;
}

}  // namespace

int main(int argc, char** argv) {
  std::vector<std::string> places;
  std::vector<std::string> flags;  // of voldfs
  std::string options;
  bool fake = false, verbose = false;
  const auto add = [&options](const char* more) { options += (options.empty() ? "" : ",") + std::string(more); };
  const option long_flags[] = {{"help", no_argument, nullptr, 'h'}, {"version", no_argument, nullptr, 'V'}, {}};
  // mount(8) puts the flags behind the places. The leading dash has them read so under POSIXLY_CORRECT too.
  for (int letter; (letter = ::getopt_long(argc, argv, "-sfnvrwN:o:t:hV", long_flags, nullptr)) != -1;) {
    switch (letter) {
      case 1: places.push_back(optarg); break;
      case 's': flags.push_back("--sloppy"); break;
      case 'f': fake = true; break;
      case 'v': verbose = true; break;
      case 'r': add("ro"); break;
      case 'w': add("rw"); break;
      case 'o': add(optarg); break;
      case 'N':
        if (*optarg == 0) return std::cerr << "mount.voldfs: -N requires a process id or a namespace file\n", kUsage;
        flags.push_back("--namespace=" + std::string(optarg));
        break;
      case 'n':         // no /etc/mtab: there is none
      case 't': break;  // there is one type
      case 'h': return std::cout << kUsageText, 0;
      case 'V': return std::cout << "mount.voldfs version " VOLDFS_VERSION "\n", 0;
      default: return std::cerr << kUsageText, kUsage;
    }
  }
  places.insert(places.end(), argv + optind, argv + argc);
  if (places.size() != 2) return std::cerr << kUsageText, kUsage;
  std::vector<std::string> words = {"voldfs", "-o", options.empty() ? "rw" : options};
  words.insert(words.end(), flags.begin(), flags.end());
  words.push_back("--");
  words.insert(words.end(), places.begin(), places.end());
  if (verbose || fake) {
    for (const std::string& word : words) std::cout << word << " ";
    std::cout << std::endl;
  }
  if (fake) words.insert(words.begin() + 1, "--fake");
  std::vector<char*> arguments;
  for (std::string& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  if (fake || !may_be_automount(options)) return become_voldfs(arguments);
  const auto earliest_failure = std::chrono::steady_clock::now() + kFailureTimeMin;
  const int status = run_voldfs(arguments);
  if (status != 0) std::this_thread::sleep_until(earliest_failure);
  return status;
}
