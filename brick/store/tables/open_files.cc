#include "brick/store/tables/open_files.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/random.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>

#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/magic_link.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/tables/linked_labels.h"
#include "brick/wire/open_flags.h"
#include "brick/wire/status.h"

namespace voldfs::store {

namespace {

// Numbers start anywhere, so that a new open hardly ever takes one that is yet to be reclaimed.
uint32_t random_start() {
  uint32_t start = 1;
  if (::getrandom(&start, sizeof start, 0) != sizeof start) return 1;
  return start;
}

Result<std::vector<Id>> ids_in(int dir) {
  const auto names = names_in(dir);
  if (!names) return fail(names.error());
  std::vector<Id> ids;
  for (const std::string& name : *names)
    if (const auto id = Id::parse(name)) ids.push_back(*id);
  return ids;
}

int descriptors_of(const OpenFile& file) { return file.direct ? 2 : 1; }

// The flags of a descriptor that decide what can be done with it.
int access_flags(int fd) { return ::fcntl(fd, F_GETFL) & (O_ACCMODE | O_APPEND | O_NOATIME); }

// Two files have one id if somebody has copied one on the brick with its attributes.
bool is_same_inode(int one, int other) {
  struct stat first, second;
  return ::fstat(one, &first) == 0 && ::fstat(other, &second) == 0 && first.st_ino == second.st_ino &&
         first.st_dev == second.st_dev;
}

// Removes open/ID. The file may have been made immutable or append-only since it lost its name (chattr(1)). These
// flags guard users' names, and this entry is none.
Result<void> unlink_kept(QuotaLedger* quotas, int open_dir, const Id& id) {
  const std::string name = id.hex();
  if (unlink_counted(quotas, open_dir, name.c_str()) == 0 || errno == ENOENT) return {};
  if (errno != EPERM) return fail_errno();
  const unique_fd file(::openat(open_dir, name.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
  if (!file) return fail_errno();
  RootScope scope;
  const auto flags = unprotect(file.get());
  if (!flags) return fail(flags.error());
  const Result<void> removed = unlink_counted(quotas, open_dir, name.c_str()) == 0 ? Result<void>() : fail_errno();
  const Result<void> restored = protect(file.get(), *flags);  // it may have another name
  return removed ? restored : removed;
}

}  // namespace

unique_fd reopen_direct(int fd) {
  if (disk().is_replicated()) return {};  // a failed direct write leaves data that no update describes
  return unique_fd(::open(MagicLink(fd).c_str(), access_flags(fd) | O_DIRECT | O_CLOEXEC));
}

OpenFiles::OpenFiles(int open_dir, bool grace, uint64_t opens_max, QuotaLedger* quotas)
    : open_dir_(open_dir), quotas_(quotas), opens_max_(opens_max), grace_(grace), next_number_(random_start()) {}

Result<void> OpenFiles::load() {
  auto ids = ids_in(open_dir_);
  if (!ids) return fail(ids.error());
  for (const Id& id : *ids) {
    struct stat attr;
    if (::fstatat(open_dir_, id.hex().c_str(), &attr, AT_SYMLINK_NOFOLLOW) < 0) return fail_errno();
    if (attr.st_nlink > 1) {  // it has got a name, and the brick was killed before it could say so here
      if (auto removed = unlink_kept(quotas_, open_dir_, id); !removed) return removed;
      continue;
    }
    set_nameless(id, true);
    remove_if_unused(id);
  }
  return {};
}

OpenFiles::NumberShard& OpenFiles::shard(const Key& key) const { return numbers_[KeyHash()(key) % kShards]; }
OpenFiles::ObjectShard& OpenFiles::shard(const Id& id) const { return objects_[IdHash()(id) % kShards]; }

Result<void> OpenFiles::check_room(uint64_t session) const {
  std::lock_guard lock(counts_mutex_);
  const auto found = counts_.find(session);
  const Counts own = found == counts_.end() ? Counts{} : found->second;
  if (total_.descriptors + own.descriptors >= opens_max_ || own.opens >= kSessionOpensMax) return fail(ENFILE);
  return {};
}

void OpenFiles::count(uint64_t session, int opens, int descriptors) {
  std::lock_guard lock(counts_mutex_);
  const auto own = counts_.try_emplace(session).first;
  for (Counts* counts : {&own->second, &total_})
    counts->opens += static_cast<uint64_t>(opens), counts->descriptors += static_cast<uint64_t>(descriptors);
  if (own->second.opens == 0) counts_.erase(own);
}

std::shared_ptr<OpenFile> OpenFiles::begin_use(uint64_t session, const Id& id, unique_fd fd, int flags) {
  const bool may_share = (flags & O_ACCMODE) == O_RDONLY || !(flags & O_DSYNC);  // O_SYNC has that bit too
  unique_fd direct = flags & wire::kOpenDirect ? reopen_direct(fd.get()) : unique_fd();
  const int access = access_flags(fd.get()) | (direct ? O_DIRECT : 0);
  // If it is not needed, it is closed after the lock has been released.
  const auto own = std::make_shared<SharedDescriptor>(std::move(fd), std::move(direct), may_share);
  ObjectShard& objects = shard(id);
  std::lock_guard lock(objects.mutex);
  std::vector<DescriptorUse>& uses = objects.objects.at(id).descriptors;
  const auto fits = [&](const DescriptorUse& use) {
    return use.takes_more && use.session == session && use.flags == access &&
           is_same_inode(use.descriptor->fd().get(), own->fd().get());
  };
  const auto shared = may_share ? std::ranges::find_if(uses, fits) : uses.end();
  const bool joins = shared != uses.end();
  auto file = joins ? std::make_shared<OpenFile>(shared->descriptor, shared->descriptor->join())
                    : std::make_shared<OpenFile>(own, 0);
  file->session = session, file->flags = flags, file->id = id;
  if (joins) ++shared->opens;
  else uses.push_back({own, session, access, 1, may_share});
  count(session, descriptors_of(*file), joins ? 0 : descriptors_of(*file));
  return file;
}

void OpenFiles::end_use(const OpenFile& file) {
  {
    ObjectShard& objects = shard(file.id);
    std::lock_guard lock(objects.mutex);
    std::vector<DescriptorUse>& uses = objects.objects.at(file.id).descriptors;
    const auto use = std::ranges::find(uses, file.descriptor, &DescriptorUse::descriptor);
    const bool was_last = --use->opens == 0;
    if (was_last) uses.erase(use);
    count(file.session, -descriptors_of(file), was_last ? -descriptors_of(file) : 0);
  }
  release(file.id);
}

// The only open of a file lends its own open file description, which is cheaper than a new one, and shares it with
// nobody from then on.
unique_fd OpenFiles::copy_for_client(const OpenFile& file) {
  bool is_only_open = false;
  {
    ObjectShard& objects = shard(file.id);
    std::lock_guard lock(objects.mutex);
    const auto at = objects.objects.find(file.id);
    if (at != objects.objects.end() && at->second.descriptors.size() == 1) {
      DescriptorUse& use = at->second.descriptors.front();
      is_only_open = use.descriptor == file.descriptor && use.opens == 1;
      if (is_only_open) use.takes_more = false;
    }
  }
  if (is_only_open) return unique_fd(::fcntl((file.direct ? file.direct : file.fd).get(), F_DUPFD_CLOEXEC, 0));
  if (file.direct) return reopen_direct(file.fd.get());
  return unique_fd(::open(MagicLink(file.fd.get()).c_str(), access_flags(file.fd.get()) | O_CLOEXEC));
}

Result<std::shared_ptr<OpenFile>> OpenFiles::insert(uint64_t session, const Id& id, unique_fd fd, int flags,
                                                    uint32_t wanted) {
  if (auto held = hold(id); !held) return fail(held.error());
  const auto file = begin_use(session, id, std::move(fd), flags);
  for (;;) {
    const uint32_t number = wanted ? wanted : next_number_.fetch_add(1, std::memory_order_relaxed);
    if (number == 0) continue;
    file->number = number;
    NumberShard& numbers = shard(Key{session, number});
    std::unique_lock lock(numbers.mutex);
    auto [at, fresh] = numbers.files.try_emplace(Key{session, number}, file);
    if (fresh) return file;
    if (!wanted) continue;
    auto known = at->second;
    lock.unlock();
    end_use(*file);
    if (known->id != id) return fail(wire::kOpenUnknown);
    return known;
  }
}

std::shared_ptr<OpenFile> OpenFiles::find(uint64_t session, uint32_t number) const {
  const NumberShard& numbers = shard(Key{session, number});
  std::lock_guard lock(numbers.mutex);
  auto at = numbers.files.find(Key{session, number});
  return at == numbers.files.end() ? nullptr : at->second;
}

Result<std::shared_ptr<OpenFile>> OpenFiles::close(uint64_t session, uint32_t number) {
  NumberShard& numbers = shard(Key{session, number});
  std::shared_ptr<OpenFile> file;
  {
    std::lock_guard lock(numbers.mutex);
    auto at = numbers.files.find(Key{session, number});
    if (at == numbers.files.end()) return fail(wire::kOpenUnknown);
    file = std::move(at->second);
    numbers.files.erase(at);
  }
  end_use(*file);
  return file;
}

std::vector<std::shared_ptr<OpenFile>> OpenFiles::close_session(uint64_t session) {
  std::vector<std::shared_ptr<OpenFile>> all;
  for (NumberShard& numbers : numbers_) {
    std::vector<std::shared_ptr<OpenFile>> closed;
    {
      std::lock_guard lock(numbers.mutex);
      for (auto at = numbers.files.begin(); at != numbers.files.end();) {
        if (at->first.session != session) {
          ++at;
          continue;
        }
        closed.push_back(std::move(at->second));
        at = numbers.files.erase(at);
      }
    }
    for (auto& file : closed) {
      end_use(*file);
      all.push_back(std::move(file));
    }
  }
  return all;
}

Result<void> OpenFiles::hold(const Id& id) {
  ObjectShard& objects = shard(id);
  std::lock_guard lock(objects.mutex);
  Object& object = objects.objects[id];
  if (object.removing) return fail(wire::kStaleHandle);
  ++object.opens;
  return {};
}

void OpenFiles::release(const Id& id) {
  {
    ObjectShard& objects = shard(id);
    std::lock_guard lock(objects.mutex);
    auto at = objects.objects.find(id);
    if (at == objects.objects.end() || --at->second.opens > 0) return;
    if (!at->second.nameless) {
      objects.objects.erase(at);
      return;
    }
  }
  remove_if_unused(id);
}

void OpenFiles::note_new(const Id& id) {
  if (!grace_) return;
  ObjectShard& objects = shard(id);
  std::lock_guard lock(objects.mutex);
  if (objects.made_in_grace.size() == kNewFilesMax) objects.made_in_grace.clear();
  objects.made_in_grace.insert(id);
}

bool OpenFiles::is_needless_in_grace(const Id& id) const {
  ObjectShard& objects = shard(id);
  std::unique_lock lock(objects.mutex);
  const bool is_new = objects.made_in_grace.contains(id);
  lock.unlock();
  return is_needless_ && is_needless_(id, is_new);
}

void OpenFiles::remove_if_unused(const Id& id) {
  if (grace_ && !is_needless_in_grace(id)) return;
  ObjectShard& objects = shard(id);
  {
    std::lock_guard lock(objects.mutex);
    auto at = objects.objects.find(id);
    if (at == objects.objects.end()) return;
    Object& object = at->second;
    if (object.opens > 0 || !object.nameless || object.removing) return;
    object.removing = true;
    objects.made_in_grace.erase(id);
  }
  // Frees the file's blocks, which takes long for a large one: outside the lock.
  const auto removed = unlink_kept(quotas_, open_dir_, id);
  const bool is_put_off = !removed && is_full(removed.error());  // a snapshot needs it: remove_unused() tries again
  if (!removed && !is_put_off) {
    spdlog::warn("open_unlinked_not_removed id={} error=\"{}\": it goes at the next start", id.hex(),
                 std::strerror(removed.error().code));
  }
  std::lock_guard lock(objects.mutex);
  const auto at = objects.objects.find(id);
  if (at == objects.objects.end() || !at->second.removing) return;  // it got a name meanwhile: named()
  if (is_put_off) return void(at->second.removing = false);
  objects.objects.erase(at);
  nameless_.fetch_sub(1);
}

bool OpenFiles::is_open(const Id& id) const {
  if (grace_) return true;
  const ObjectShard& objects = shard(id);
  std::lock_guard lock(objects.mutex);
  auto at = objects.objects.find(id);
  return at != objects.objects.end() && at->second.opens > 0;
}

bool OpenFiles::is_nameless(const Id& id) const {
  if (nameless_.load(std::memory_order_acquire) == 0) return false;
  const ObjectShard& objects = shard(id);
  std::lock_guard lock(objects.mutex);
  auto at = objects.objects.find(id);
  return at != objects.objects.end() && at->second.nameless;
}

Result<unique_fd> OpenFiles::open_nameless(const Id& id, int flags) const {
  const int fd = ::openat(open_dir_, id.hex().c_str(), (flags & O_ACCMODE) | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
  if (fd < 0) return errno == ENOENT ? fail(wire::kStaleHandle) : fail_errno();
  return unique_fd(fd);
}

void OpenFiles::set_nameless(const Id& id, bool nameless) {
  ObjectShard& objects = shard(id);
  std::lock_guard lock(objects.mutex);
  auto at = objects.objects.try_emplace(id).first;
  if (at->second.nameless != nameless) nameless_.fetch_add(nameless ? 1 : -1);
  at->second.nameless = nameless;
  if (!nameless && at->second.opens == 0) objects.objects.erase(at);
}

Result<void> OpenFiles::keep(int dir, const char* name, const Id& id) {
  RootScope scope;  // open/ may need another block, and find only those that are kept for root
  const std::string kept = id.hex();
  // rename(2) of one link of a file onto another of its links does nothing, hence NOREPLACE.
  if (disk().renameat2(dir, name, open_dir_, kept.c_str(), RENAME_NOREPLACE) < 0) {
    const bool no_room = errno == ENOSPC && !disk().keeps_removed();  // a kept file takes no more writes
    if (errno != EEXIST && !no_room) return fail_errno();
    if (unlink_counted(quotas_, dir, name) < 0) return fail_errno();
    if (no_room) return {};
  }
  set_nameless(id, true);
  remove_if_unused(id);  // its last close may have come in between
  return {};
}

Result<void> OpenFiles::keep_new(int fd, const Id& id) {
  RootScope scope;  // as in keep()
  if (const CountedInode counted(quotas_, fd); disk().linkat(fd, "", open_dir_, id.hex().c_str(), AT_EMPTY_PATH) < 0)
    return fail_errno();
  set_nameless(id, true);
  remove_if_unused(id);  // its last close may have come in between
  return {};
}

Result<void> OpenFiles::named(const Id& id) {
  if (auto removed = unlink_kept(quotas_, open_dir_, id); !removed) return removed;
  set_nameless(id, false);
  return {};
}

void OpenFiles::end_grace(bool remove) {
  grace_ = false;
  for (ObjectShard& objects : objects_) {
    std::lock_guard lock(objects.mutex);
    objects.made_in_grace = std::unordered_set<Id>();
  }
  if (remove) remove_unused();
}

void OpenFiles::remove_unused() {
  std::vector<Id> nameless;
  for (ObjectShard& objects : objects_) {
    std::lock_guard lock(objects.mutex);
    for (const auto& [id, object] : objects.objects) {
      if (object.nameless && object.opens == 0) nameless.push_back(id);
    }
  }
  for (const Id& id : nameless) remove_if_unused(id);
}

void OpenFiles::spare(std::vector<Id> files) {
  std::erase_if(files, [this](const Id& id) { return !hold(id); });
  spared_.swap(files);
  for (const Id& id : files) release(id);
}

uint64_t OpenFiles::count() const {
  std::lock_guard lock(counts_mutex_);
  return total_.opens;
}

uint64_t OpenFiles::descriptors() const {
  std::lock_guard lock(counts_mutex_);
  return total_.descriptors;
}

uint64_t OpenFiles::nameless_count() const { return nameless_; }

std::vector<std::shared_ptr<SharedDescriptor>> OpenFiles::descriptors_of_file(const Id& id) const {
  std::vector<std::shared_ptr<SharedDescriptor>> descriptors;
  const ObjectShard& objects = shard(id);
  std::lock_guard lock(objects.mutex);
  if (const auto at = objects.objects.find(id); at != objects.objects.end())
    for (const DescriptorUse& use : at->second.descriptors) descriptors.push_back(use.descriptor);
  return descriptors;
}

std::vector<Id> OpenFiles::open_for_writing() const {
  const auto writes = [](const DescriptorUse& use) { return (use.flags & O_ACCMODE) != O_RDONLY; };
  std::vector<Id> files;
  for (ObjectShard& objects : objects_) {
    const std::lock_guard lock(objects.mutex);
    for (const auto& [id, object] : objects.objects)
      if (std::ranges::any_of(object.descriptors, writes)) files.push_back(id);
  }
  return files;
}

std::vector<uint64_t> OpenFiles::sessions_of(const Id& id) const {
  std::vector<uint64_t> sessions;
  const ObjectShard& objects = shard(id);
  std::lock_guard lock(objects.mutex);
  const auto at = objects.objects.find(id);
  if (at == objects.objects.end()) return sessions;
  for (const DescriptorUse& use : at->second.descriptors)
    if (std::ranges::find(sessions, use.session) == sessions.end()) sessions.push_back(use.session);
  return sessions;
}

}  // namespace voldfs::store
