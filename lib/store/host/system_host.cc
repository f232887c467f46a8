#include "lib/store/host/system_host.h"

#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/utsname.h>

#include <atomic>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <thread>
#include <utility>

#include "lib/store/disk/position.h"
#include "lib/store/index/lmdb/lmdb_index.h"
#include "lib/store/index/suspect.h"

namespace cantle::host {
namespace {

constexpr int kPageWaitMs = 200;
constexpr uint64_t kIndexSpareBytes = uint64_t{4} << 20;

// A busy journal changes the page thousands of times a second, so at most one notification is queued at a time. It
// covers every change made before the loop handles it.
class PageWatch final : public Watch {
 public:
  PageWatch(io::Loop& loop, std::shared_ptr<store::LivePage> page, std::function<void()> changed)
      : thread_([this, &loop, page = std::move(page), changed = std::move(changed)] { run(loop, *page, changed); }) {}
  ~PageWatch() override {
    flags_->active = false;
    thread_.join();
  }

 private:
  struct Flags {
    std::atomic<bool> active{true}, queued{false};
  };

  void run(io::Loop& loop, const store::LivePage& page, const std::function<void()>& changed) {
    uint32_t seen = page.read().changes;
    while (flags_->active) {
      page.wait(seen, kPageWaitMs);
      const uint32_t now = page.read().changes;
      if (now == seen || !flags_->active) continue;
      seen = now;  // even if a notification is queued, or wait() would spin until the loop handles it
      if (flags_->queued.exchange(true)) continue;
      loop.post([flags = flags_, changed] {
        flags->queued.exchange(false);  // not store(): changed() must see what the thread saw before its exchange
        if (flags->active) changed();
      });
    }
  }

  std::shared_ptr<Flags> flags_ = std::make_shared<Flags>();
  std::thread thread_;
};

}  // namespace

SystemHost::SystemHost(io::Loop& loop, const std::string& data_dir, const std::string& index_dir,
                       uint64_t index_map_bytes, uint64_t cache_bytes)
    : loop_(loop),
      data_dir_(data_dir),
      index_dir_(index_dir.empty() ? data_dir + "/" + std::string(store::kIndexDir) : index_dir),
      index_map_bytes_(index_map_bytes != 0 ? index_map_bytes : store::default_map_bytes(index_dir_)),
      cache_bytes_(cache_bytes),
      disk_(data_dir) {
  store::mark_suspect_on_crash(index_dir_);
}

base::Duration SystemHost::thread_cpu_time() {
  timespec used{};
  if (::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used) != 0) return {};
  return std::chrono::seconds(used.tv_sec) + std::chrono::nanoseconds(used.tv_nsec);
}

base::Duration SystemHost::thread_cpu_wait() {
  int64_t running_ns = 0, waiting_ns = 0;
  std::ifstream("/proc/thread-self/schedstat") >> running_ns >> waiting_ns;
  return std::chrono::nanoseconds(waiting_ns);
}

std::string SystemHost::name() const {
  utsname system{};
  return ::uname(&system) == 0 ? system.nodename : "unknown";
}

base::Result<std::unique_ptr<coord::Session>> SystemHost::open_coord(const coord::Options& options) {
  return coord::open(loop_, options);
}

std::unique_ptr<store::Executor> SystemHost::make_executor(int read_threads) {
  return std::make_unique<store::ThreadExecutor>([this](store::Executor::Fn fn) { loop_.post(std::move(fn)); },
                                                 [this](store::Executor::Fn fn) { loop_.defer(std::move(fn)); },
                                                 read_threads);
}

uint64_t SystemHost::disk_waits() {
  rusage used{};
  if (::getrusage(RUSAGE_THREAD, &used) != 0) return 0;
  return static_cast<uint64_t>(used.ru_majflt) + static_cast<uint64_t>(used.ru_inblock);
}

base::Status SystemHost::claim_index(const store::Identity& self) {
  TRY_ASSIGN(index_claim_, store::IndexDir::claim(disk_, index_dir_, self));
  return base::ok();
}

std::unique_ptr<store::IndexFactory> SystemHost::make_index_factory() {
  store::LmdbOptions options{.write = true, .map_bytes = index_map_bytes_, .cache_bytes = cache_bytes_};
  // On a shared disk, the next journal segment is the spare. The index directory may not exist yet.
  struct stat data {
  }, index{};
  const auto parent = std::filesystem::path(index_dir_ + "/..").lexically_normal();
  if (::stat(data_dir_.c_str(), &data) == 0 &&
      (::stat(index_dir_.c_str(), &index) == 0 || ::stat(parent.c_str(), &index) == 0) && data.st_dev != index.st_dev)
    options.spare_bytes = kIndexSpareBytes;
  return std::make_unique<store::LmdbIndexFactory>(index_dir_, options);
}

base::Result<std::unique_ptr<store::DirectReader>> SystemHost::open_index_reader() {
  return store::DirectReader::open(data_dir_, index_dir_);
}

base::Result<std::unique_ptr<store::PositionStore>> SystemHost::open_positions(bool write) {
  return store::PositionStore::open(data_dir_, write);
}

std::unique_ptr<Watch> SystemHost::watch(std::shared_ptr<store::LivePage> page, std::function<void()> changed) {
  return std::make_unique<PageWatch>(loop_, std::move(page), std::move(changed));
}

}  // namespace cantle::host
