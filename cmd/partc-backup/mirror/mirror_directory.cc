#include "cmd/partc-backup/mirror/mirror_directory.h"

#include <unistd.h>

#include <cerrno>

#include "cmd/partc-backup/backup/segment_file.h"
#include "lib/common/daemon/output_file.h"

namespace cantle::mirror {
namespace {

constexpr base::Duration kLockRetry = std::chrono::milliseconds(20);

base::Result<backup::Descriptor> wait_for_lock(io::Loop& loop, const std::string& path, base::Duration timeout) {
  const auto began = loop.refresh_now();
  for (;;) {
    auto lock = backup::lock_file(path);
    if (lock || lock.error().code != base::Code::conflict || loop.refresh_now() - began >= timeout) return lock;
    loop.run_for(kLockRetry, [] { return false; });
  }
}

bool may_exist(const std::string& path) { return ::access(path.c_str(), F_OK) == 0 || errno != ENOENT; }

}  // namespace

base::Status MirrorDirectory::lock_to_run(io::Loop& loop) {
  TRY(backup::make_directory(path_));
  TRY_ASSIGN(const auto request, wait_for_lock(loop, request_path(), base::Duration::max()));
  TRY_ASSIGN(lock_, backup::lock_file(path_ + "/.lock"));
  return base::ok();
}

base::Status MirrorDirectory::lock_for_command(io::Loop& loop, base::Duration timeout) {
  TRY_ASSIGN(request_, wait_for_lock(loop, request_path(), timeout));
  TRY_ASSIGN(lock_, wait_for_lock(loop, path_ + "/.lock", timeout));
  return base::ok();
}

base::Status MirrorDirectory::poll() const {
  if (request_) return base::ok();
  const auto lock = backup::lock_file(request_path());
  if (lock || lock.error().code != base::Code::conflict) return base::ok();
  return base::fail(base::Code::cancelled, "another partc mirror command took over");
}

bool MirrorDirectory::exists() const { return may_exist(state_path()); }

base::Status MirrorDirectory::load() {
  if (!exists())
    return base::fail(base::Code::not_found, "no mirror in " + path_ + "; start one with partc mirror run --from URL");
  TRY_ASSIGN(const auto file, storage::file_object(state_path()));
  TRY_ASSIGN(const auto text, file.read(0, std::min<uint64_t>(file.size, kStateBytesMax)));
  auto state = parse_state(text);
  if (!state) return base::fail(std::move(state).error().wrap(state_path()));
  state_ = std::move(*state);
  return base::ok();
}

base::Status MirrorDirectory::save(State state) {
  if (state != state_) TRY(daemon::replace_file(state_path(), state_text(state), storage::backup_file_mode(path_)));
  state_ = std::move(state);
  return base::ok();
}

std::string MirrorDirectory::segment_path(size_t from_site) const {
  return path_ + (from_site == 0 ? "/first.changes" : "/second.changes");
}

base::Result<std::optional<backup::SegmentReader>> MirrorDirectory::segment(size_t from_site) const {
  if (!may_exist(segment_path(from_site))) return std::nullopt;
  TRY_ASSIGN(const auto file, storage::file_object(segment_path(from_site)));
  TRY_ASSIGN(auto reader, backup::SegmentReader::open(segment_path(from_site), file.read, file.size));
  return reader;
}

}  // namespace cantle::mirror
