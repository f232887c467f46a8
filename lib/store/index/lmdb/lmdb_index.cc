#include "lib/store/index/lmdb/lmdb_index.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <lmdb.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <condition_variable>
#include <cstring>
#include <filesystem>
#include <functional>
#include <map>
#include <mutex>

#include "lib/common/base/check.h"
#include "lib/common/base/lmdb_environment.h"
#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"
#include "lib/store/disk/disk.h"
#include "lib/store/index/checked_index.h"
#include "lib/store/index/index_dir.h"
#include "lib/store/index/lmdb/direct_io.h"
#include "lib/store/index/lmdb/lmdb_audit.h"
#include "lib/store/index/lmdb/page_probe.h"
#include "lib/store/index/lmdb/page_search.h"
#include "lib/store/index/lmdb/prefetcher.h"
#include "lib/store/index/runs/run_index.h"
#include "lib/store/index/suspect.h"

namespace cantle::store {
namespace {

using base::Code;
using base::errno_error;
using base::fail;
using base::ok;
using MaybeView = std::optional<std::string_view>;
using MaybeKeyValue = std::optional<KeyValue>;

constexpr std::array<const char*, kDbs> kNames = {"records", "pieces",  "samples", "partitions",
                                                  "series",  "extents", "meta",    "positions"};
constexpr uint64_t kLowSpace = uint64_t{8} << 20;  // LMDB says EIO for a full disk: below this it is believed to be one
constexpr uint64_t kSizeSlack = uint64_t{64} << 20;  // hole kept behind the last page in use (see Env::keep_size)
constexpr size_t kCompactPages = 4096;               // per step
constexpr MDB_dbi kNoDbi = ~MDB_dbi{0}, kMainDbi = 1;

MDB_val val(std::string_view v) { return {v.size(), const_cast<char*>(v.data())}; }
std::string_view view(const MDB_val& v) { return {static_cast<const char*>(v.mv_data), v.mv_size}; }

struct Env {
  MDB_env* env = nullptr;  // that of `owner`
  std::string dir, identity;
  bool write = false;
  bool watched = false;      // a crash marks it suspect
  bool rebuildable = false;  // a partition server's index
  std::array<MDB_dbi, kDbs> dbi;
  uint64_t size = 0, page = 4096, spare_bytes = 0;
  bool has_spare = false;                        // belongs to the writing thread
  mutable std::optional<Prefetcher> prefetcher;  // only in the process that writes
  std::optional<DirectIo> direct;                // likewise
  const char* map = nullptr;                     // set if pages can be probed
  std::atomic<ProbeFailure> probe_failure{ProbeFailure::none};
  base::LmdbEnvironment owner;

  Env() { dbi.fill(kNoDbi); }
  Env(const Env&) = delete;
  Env& operator=(const Env&) = delete;

  base::Error error(std::string_view what, int rc) const;
  MDB_envinfo info() const {
    MDB_envinfo result{};
    mdb_env_info(env, &result);
    return result;
  }
  uint64_t used_bytes() const { return (info().me_last_pgno + 1) * page; }
  int fd() const {
    int file = -1;
    mdb_env_get_fd(env, &file);
    return file;
  }
  // Only daemons mark the index, and only if it has not been replaced since they opened it.
  void condemn(std::string_view why) const {
    if (rebuildable && (write || watched) && lmdb_identity(dir) == identity) mark_suspect(dir, why);
  }
  // The file is always longer than its last page in use, so that a file that is shorter has lost something. LMDB
  // itself does not promise that: pages that were allocated and let go in one transaction are never written.
  base::Status keep_size();
  // Freeing records takes a few new pages first. The spare provides them when another program has filled the disk.
  void keep_spare();
  void release_spare();
  bool cold() const { return map != nullptr && prefetcher->cold(); }
  void find_map();
  // Of the tree as it was last committed.
  template <class Pages = PageProbe>
  std::optional<Pages> probe(MDB_txn* txn, MDB_dbi db) const;
  void note_probe(bool missed) const {
    if (missed)
      prefetcher->note_miss();
    else if (probe_failure == ProbeFailure::none)
      prefetcher->note_hit();
  }
  void prefetch(const std::optional<PageProbe>& pages, std::string_view key, size_t leaves = 1,
                bool reverse = false) const {
    const LmdbCall call(watched);
    if (pages) note_probe(pages->prefetch(key, leaves, reverse));
  }
  void prefetch_value(std::string_view value) const {
    if (map != nullptr) note_probe(PageProbe::prefetch(value.data(), page));
  }
};

// The probe that a transaction used last.
class CachedProbe {
 public:
  const std::optional<PageProbe>& of(const Env& env, MDB_txn* txn, Db db) {
    if (std::exchange(db_, db) != db || !probe_) probe_ = env.probe(txn, env.dbi[static_cast<size_t>(db)]);
    return probe_;
  }
  void reset() { probe_.reset(); }

 private:
  Db db_ = Db::records;
  std::optional<PageProbe> probe_;
};

void Env::find_map() {
  const LmdbCall call(watched);
  MDB_txn* txn = nullptr;
  if (!PageProbe::available()) probe_failure = ProbeFailure::mincore;
  // The map is aligned only to the kernel's pages, so the start of a larger page cannot be found.
  if (page > static_cast<uint64_t>(::sysconf(_SC_PAGESIZE))) probe_failure = ProbeFailure::page_size;
  if (probe_failure == ProbeFailure::page_size || mdb_txn_begin(env, nullptr, MDB_RDONLY, &txn) != 0) return;
  MDB_val name = val(kNames[0]), tree{};
  if (mdb_get(txn, kMainDbi, &name, &tree) == 0) map = PageProbe::map_of(static_cast<const char*>(tree.mv_data), page);
  mdb_txn_abort(txn);
}

template <class Pages>
std::optional<Pages> Env::probe(MDB_txn* txn, MDB_dbi db) const {
  const LmdbCall call(watched);
  MDB_val name = val(kNames[static_cast<size_t>(std::ranges::find(dbi, db) - dbi.begin())]), tree{};
  if (map == nullptr || mdb_get(txn, kMainDbi, &name, &tree) != 0) return std::nullopt;
  return Pages({map, used_bytes()}, page, view(tree));
}

void Env::keep_spare() {
  if (spare_bytes == 0 || has_spare) return;
  const auto path = dir + "/spare";
  struct statvfs fs {};
  const bool room = ::statvfs(dir.c_str(), &fs) == 0 && fs.f_bavail * fs.f_frsize >= 4 * spare_bytes;
  const int file = ::open(path.c_str(), O_WRONLY | O_CLOEXEC | (room ? O_CREAT : 0), 0640);
  if (file < 0) return;
  has_spare = ::posix_fallocate(file, 0, static_cast<off_t>(spare_bytes)) == 0;
  ::close(file);
  if (!has_spare) ::unlink(path.c_str());
}

void Env::release_spare() {
  if (std::exchange(has_spare, false)) ::unlink((dir + "/spare").c_str());
}

base::Error Env::error(std::string_view what, int rc) const {
  const auto text = "index " + dir + ": " + std::string(what) + ": " + mdb_strerror(rc);
  switch (rc) {
    case MDB_MAP_FULL: return {Code::no_space, rebuildable ? text + "; raise --index-map-mib" : text};
    case MDB_MAP_RESIZED: return {Code::io_error, text + "; restart this process"};
    case MDB_READERS_FULL: return {Code::overloaded, text};
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_VERSION_MISMATCH:
    case MDB_CURSOR_FULL:
    case MDB_PAGE_FULL:
    case MDB_INCOMPATIBLE: condemn(mdb_strerror(rc)); return {Code::corrupt, text};
    case ENOENT: return {Code::not_found, text};
    case EIO: {
      struct statvfs fs {};
      if (::statvfs(dir.c_str(), &fs) == 0 && fs.f_bavail * fs.f_frsize < kLowSpace) return {Code::no_space, text};
      return {Code::io_error, text};
    }
    default:
      return rc > 0 ? errno_error("index " + dir + ": " + std::string(what), rc) : base::Error(Code::io_error, text);
  }
}

base::Status Env::keep_size() {
  const uint64_t used = used_bytes();
  if (size >= used + kSizeSlack / 2) return ok();
  size = used + kSizeSlack;
  if (::ftruncate(fd(), static_cast<off_t>(size)) != 0) return fail(errno_error("growing " + dir + "/data.mdb", errno));
  return ok();
}

class LmdbCursor final : public Cursor {
 public:
  LmdbCursor(const Env* env, MDB_cursor* cursor, bool mapped) : env_(env), cursor_(cursor), mapped_(mapped) {}
  ~LmdbCursor() override { mdb_cursor_close(cursor_); }

  base::Result<MaybeKeyValue> seek(std::string_view key) override {
    if (key.empty()) return take(MDB_FIRST);
    key_ = val(key);
    return take(MDB_SET_RANGE);
  }
  base::Result<MaybeKeyValue> seek_before(std::string_view key) override {
    if (key.empty()) return take(MDB_LAST);
    key_ = val(key);
    TRY_ASSIGN(const auto at, take(MDB_SET_RANGE));
    return take(at ? MDB_PREV : MDB_LAST);
  }
  base::Result<MaybeKeyValue> next() override { return take(MDB_NEXT); }
  base::Result<MaybeKeyValue> prev() override { return take(MDB_PREV); }
  base::Status erase() override {
    const LmdbCall call(env_->watched);
    const int rc = mdb_cursor_del(cursor_, 0);
    return rc == 0 ? ok() : fail(env_->error("delete", rc));
  }
  base::Result<bool> replace(const KeyValue& row) override {
    const LmdbCall call(env_->watched);
    MDB_val key = val(row.key), value = val(row.value);
    if (mdb_cursor_get(cursor_, &key_, nullptr, MDB_GET_CURRENT) != 0 || view(key_) != row.key) return false;
    const int rc = mdb_cursor_put(cursor_, &key, &value, MDB_CURRENT);
    if (rc != 0) return fail(env_->error("put", rc));
    return true;
  }

 private:
  base::Result<MaybeKeyValue> take(MDB_cursor_op op) {
    const LmdbCall call(env_->watched);
    MDB_val value{};
    const int rc = mdb_cursor_get(cursor_, &key_, &value, op);
    if (rc != 0 && rc != MDB_NOTFOUND) return fail(env_->error("cursor", rc));
    const char* before = page_;
    if (mapped_ && !enter(rc == 0 ? static_cast<const char*>(key_.mv_data) : nullptr, op))
      return fail(env_->error("cursor", MDB_CORRUPTED));
    if (rc == 0 && before != page_ && (op == MDB_NEXT || op == MDB_PREV)) read_ahead(op == MDB_PREV);
    if (rc == 0) return KeyValue{view(key_), view(value)};
    if ((op == MDB_FIRST || op == MDB_LAST) && !database_exists()) return fail(env_->error("cursor", MDB_CORRUPTED));
    return std::nullopt;
  }
  // The window grows with the scan, so that a short one reads little that it does not need.
  void read_ahead(bool reverse) {
    constexpr size_t kWindowMax = 64;
    if (++pages_ < next_ahead_ || !env_->cold()) return;
    const size_t window = std::min(4 * pages_, kWindowMax);
    env_->prefetch(env_->probe(mdb_cursor_txn(cursor_), mdb_cursor_dbi(cursor_)), view(key_), window, reverse);
    next_ahead_ = pages_ + window / 4;
  }
  // A database whose name is damaged looks empty.
  bool database_exists() const {
    const auto db = std::find(env_->dbi.begin(), env_->dbi.end(), mdb_cursor_dbi(cursor_)) - env_->dbi.begin();
    MDB_val name = val(kNames[static_cast<size_t>(db)]), unused{};
    return mdb_get(mdb_cursor_txn(cursor_), kMainDbi, &name, &unused) == 0;
  }
  // A damaged row count hides the last rows of a page, so a page is checked whenever the cursor passes its end.
  bool enter(const char* key, MDB_cursor_op op) {
    const char* left = std::exchange(page_, key - (reinterpret_cast<uintptr_t>(key) & (env_->page - 1)));
    if (op == MDB_FIRST || op == MDB_SET_RANGE || (op != MDB_LAST && left == page_)) return true;
    const char* passed = op == MDB_NEXT ? left : page_;
    return passed == nullptr || lmdb_page_intact({passed, env_->page});
  }
  const Env* env_;
  MDB_cursor* cursor_;
  bool mapped_;  // every page is in the map, and aligned to its size
  const char* page_ = nullptr;
  size_t pages_ = 0, next_ahead_ = 2;  // passed so far
  MDB_val key_{};
};

base::Result<MaybeView> get_from(const Env& env, MDB_txn* txn, Db db, std::string_view key) {
  const LmdbCall call(env.watched);
  MDB_val k = val(key), v{};
  const int rc = mdb_get(txn, env.dbi[static_cast<size_t>(db)], &k, &v);
  if (rc == 0) [[likely]]
    return view(v);
  if (rc == MDB_NOTFOUND) return std::nullopt;
  // LMDB reports a damaged list of databases only by invalidating the transaction.
  return fail(env.error("get", rc == MDB_BAD_TXN ? MDB_CORRUPTED : rc));
}

base::Result<std::unique_ptr<Cursor>> cursor_of(const std::shared_ptr<Env>& env, MDB_txn* txn, Db db, bool writes) {
  static const auto system_page = static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
  const LmdbCall call(env->watched);
  MDB_cursor* cursor = nullptr;
  const int rc = mdb_cursor_open(txn, env->dbi[static_cast<size_t>(db)], &cursor);
  if (rc != 0) return fail(env->error("cursor", rc));
  return std::make_unique<LmdbCursor>(env.get(), cursor, !writes && env->page <= system_page);
}

class LmdbReader final : public Reader {
 public:
  explicit LmdbReader(std::shared_ptr<Env> env) : env_(std::move(env)) {}
  ~LmdbReader() override {
    if (txn_ != nullptr) mdb_txn_abort(txn_);
  }
  base::Status renew() override {
    reset();
    if (env_->prefetcher) env_->prefetcher->check_faults();
    int rc = start();
    if (rc == MDB_READERS_FULL) {  // R10: slots of the dead come first
      int dead = 0;
      mdb_reader_check(env_->env, &dead);
      rc = start();
    }
    if (rc != 0) return fail(env_->error("begin reading", rc));
    active_ = true;
    return ok();
  }
  void reset() override {
    if (active_) mdb_txn_reset(txn_);
    probe_.reset();
    ring_.reset();
    active_ = false;
  }
  bool active() const override { return active_; }
  std::optional<uint64_t> snapshot_id() const override {
    return active_ ? std::optional<uint64_t>(mdb_txn_id(txn_)) : std::nullopt;
  }
  base::Result<MaybeView> get(Db db, std::string_view key) override {
    CHECK(active_);
    return get_from(*env_, txn_, db, key);
  }
  base::Result<std::unique_ptr<Cursor>> cursor(Db db) override {
    CHECK(active_);
    return cursor_of(env_, txn_, db, false);
  }
  bool resident(Db db, std::string_view key) override {
    const LmdbCall call(env_->watched);
    const auto& pages = probe_.of(*env_, txn_, db);
    if (!pages) return true;
    bool hit = pages->resident(key);
    if (hit) {
      // A long value has pages of its own.
      const auto value = get(db, key).value_or(std::nullopt).value_or("");
      hit = value.size() < env_->page / 4 ||
            (PageProbe::resident(&value.front(), env_->page) && PageProbe::resident(&value.back(), env_->page));
    }
    env_->note_probe(!hit);
    return hit;
  }
  void prefetch(Db db, std::string_view key) override { env_->prefetch(probe_.of(*env_, txn_, db), key); }
  void prefetch_value(std::string_view value) override { env_->prefetch_value(value); }
  const PageSearch* page_search(Db db) override {
    auto& search = searches_[static_cast<size_t>(db)];
    search = env_->probe<PageSearch>(txn_, env_->dbi[static_cast<size_t>(db)]);
    return search ? &*search : nullptr;
  }
  void fetch_values(std::span<std::string_view> values) override {
    if (env_->map != nullptr && !values.empty())
      env_->note_probe(env_->direct->fetch(env_->map, values, copies_, ring_));
  }

 private:
  int start() { return txn_ == nullptr ? mdb_txn_begin(env_->env, nullptr, MDB_RDONLY, &txn_) : mdb_txn_renew(txn_); }
  std::shared_ptr<Env> env_;
  MDB_txn* txn_ = nullptr;
  bool active_ = false;
  std::string copies_;
  std::shared_ptr<ReadRing> ring_;  // may hold the copies instead
  CachedProbe probe_;
  std::array<std::optional<PageSearch>, kDbs> searches_;
};

class LmdbTxn final : public WriteTxn {
 public:
  LmdbTxn(std::shared_ptr<Env> env, MDB_txn* txn) : env_(std::move(env)), txn_(txn) {}
  ~LmdbTxn() override {
    if (txn_ != nullptr) mdb_txn_abort(txn_);
  }
  base::Result<MaybeView> get(Db db, std::string_view key) override { return get_from(*env_, txn_, db, key); }
  base::Status put(Db db, std::string_view key, std::string_view value) override {
    const LmdbCall call(env_->watched);
    MDB_val k = val(key), v = val(value);
    const int rc = mdb_put(txn_, env_->dbi[static_cast<size_t>(db)], &k, &v, 0);
    return rc == 0 ? ok() : fail(env_->error("put", rc));
  }
  base::Status del(Db db, std::string_view key) override {
    const LmdbCall call(env_->watched);
    MDB_val k = val(key);
    const int rc = mdb_del(txn_, env_->dbi[static_cast<size_t>(db)], &k, nullptr);
    return rc == 0 || rc == MDB_NOTFOUND ? ok() : fail(env_->error("delete", rc));
  }
  base::Result<std::unique_ptr<Cursor>> cursor(Db db) override { return cursor_of(env_, txn_, db, true); }
  void prefetch(Db db, std::string_view key) override { env_->prefetch(probe_.of(*env_, txn_, db), key); }
  void prefetch_value(std::string_view value) override { env_->prefetch_value(value); }
  base::Status commit() override {
    CRASH_POINT("index.before_commit");
    MDB_txn* txn = std::exchange(txn_, nullptr);
    int rc = 0;
    {
      const LmdbCall call(env_->watched);
      rc = mdb_txn_commit(txn);
    }
    if (rc != 0) {
      auto error = env_->error("commit", rc);
      if (error.code == Code::no_space && rc != MDB_MAP_FULL) env_->release_spare();
      return fail(std::move(error));
    }
    CRASH_POINT("index.after_commit");
    return ok();
  }

 private:
  std::shared_ptr<Env> env_;
  MDB_txn* txn_;
  CachedProbe probe_;
};

class LmdbIndex final : public Index {
 public:
  explicit LmdbIndex(std::shared_ptr<Env> env) : env_(std::move(env)) {}
  base::Result<std::unique_ptr<WriteTxn>> begin() override {
    CHECK(env_->write);
    TRY(env_->keep_size());
    env_->keep_spare();
    if (env_->prefetcher) env_->prefetcher->check_faults();
    MDB_txn* txn = nullptr;
    const int rc = mdb_txn_begin(env_->env, nullptr, 0, &txn);
    if (rc != 0) return fail(env_->error("begin writing", rc));
    return std::make_unique<LmdbTxn>(env_, txn);
  }
  std::unique_ptr<Reader> reader() override { return std::make_unique<LmdbReader>(env_); }
  base::Result<IndexSpace> space(bool count_free) override {
    IndexSpace space{env_->info().me_mapsize, env_->used_bytes(), 0};
    if (count_free) {
      TRY(each_free_list(0, [&](uint64_t, std::string_view pages) {
        space.free_bytes += pages.size() / sizeof(uint64_t) * env_->page;
        return true;
      }));
    }
    if (struct stat st{}; ::fstat(env_->fd(), &st) == 0)
      space.allocated_bytes = static_cast<uint64_t>(st.st_blocks) * 512;
    if (struct statvfs fs{}; ::fstatvfs(env_->fd(), &fs) == 0) {
      space.disk_total = fs.f_blocks * fs.f_frsize;
      space.disk_free = fs.f_bavail * fs.f_frsize;
    }
    return space;
  }
  int check_readers() override {
    int dead = 0;
    mdb_reader_check(env_->env, &dead);
    return dead;
  }
  std::vector<ReaderInfo> readers() override {
    std::pair<uint64_t, std::vector<ReaderInfo>> found{last_transaction(), {}};
    // The list is text, "pid thread txnid" a line after a heading; a slot without a snapshot has '-'.
    mdb_reader_list(
        env_->env,
        [](const char* line, void* at) {
          auto& [last, list] = *static_cast<std::pair<uint64_t, std::vector<ReaderInfo>>*>(at);
          int pid = 0;
          unsigned long long txn = 0;
          // NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): LMDB printed these numbers
          if (sscanf(line, "%d %*s %llu", &pid, &txn) == 2)
            list.push_back({pid, txn, last > txn ? last - txn : 0, true});
          return 0;
        },
        &found);
    for (auto& reader : found.second) reader.other_process = reader.pid != env_->owner.reader_id();
    return std::move(found.second);
  }
  IndexHealth health() override {
    IndexHealth health;
    health.condemned = suspect_reason(env_->dir);
    health.probe_failure = env_->probe_failure;
    health.faulting = env_->prefetcher && env_->prefetcher->faulting();
    return health;
  }
  void condemn(std::string_view why) override { env_->condemn(why); }
  bool cold() const override { return env_->cold(); }

  // Punches holes where the next write transaction could overwrite pages anyway, so a crash at any point is harmless.
  base::Result<bool> compact(Compaction& progress) override {
    if (progress.end == 0) {
      progress.end = last_transaction() + 1;
      // Pages become reusable one commit after the one that freed them.
      if (auto s = commit_nothing(); !s && s.error().code != Code::no_space) return fail(s.error());
    }
    TRY_ASSIGN(const auto writer_lock, begin());
    uint64_t end = std::min(progress.end, last_transaction());
    for (const auto& reader : readers()) end = std::min(end, reader.transaction);
    std::vector<uint64_t> pages;
    TRY(each_free_list(progress.next, [&](uint64_t transaction, std::string_view list) {
      if (transaction >= end) return false;
      for (size_t at = 0; at < list.size(); at += sizeof(uint64_t))
        std::memcpy(&pages.emplace_back(), list.data() + at, sizeof(uint64_t));
      progress.next = transaction + 1;
      return pages.size() < kCompactPages;
    }));
    std::sort(pages.begin(), pages.end());
    for (size_t i = 0, run = 0; i < pages.size(); i += run) {
      for (run = 1; i + run < pages.size() && pages[i + run] == pages[i] + run;) run++;
      if (::fallocate(env_->fd(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(pages[i] * env_->page),
                      static_cast<off_t>(run * env_->page)) != 0)
        return fail(Code::invalid, "cannot punch holes in " + env_->dir + "/data.mdb: " + std::strerror(errno));
    }
    return pages.size() < kCompactPages;
  }

 private:
  uint64_t last_transaction() const { return env_->info().me_last_txnid; }
  // LMDB skips a commit that has touched no page.
  base::Status commit_nothing() {
    TRY_ASSIGN(const auto txn, begin());
    TRY(txn->put(Db::meta, "compact", "-"));
    TRY(txn->del(Db::meta, "compact"));
    return txn->commit();
  }
  // LMDB keeps its free pages in database 0: transaction → number of pages, then their numbers.
  base::Status each_free_list(uint64_t from, const std::function<bool(uint64_t, std::string_view pages)>& each) {
    const LmdbCall call(env_->watched);
    MDB_txn* txn = nullptr;
    int rc = mdb_txn_begin(env_->env, nullptr, MDB_RDONLY, &txn);
    if (rc != 0) return fail(env_->error("begin reading", rc));
    MDB_cursor* cursor = nullptr;
    rc = mdb_cursor_open(txn, 0, &cursor);
    MDB_val key{sizeof from, &from}, value{};
    for (auto op = MDB_SET_RANGE; rc == 0 && (rc = mdb_cursor_get(cursor, &key, &value, op)) == 0; op = MDB_NEXT) {
      uint64_t transaction = 0, count = 0;
      std::memcpy(&transaction, key.mv_data, sizeof transaction);
      std::memcpy(&count, value.mv_data, sizeof count);
      if (count >= value.mv_size / sizeof count)
        rc = MDB_CORRUPTED;
      else if (!each(transaction, view(value).substr(sizeof count, count * sizeof count)))
        break;
    }
    if (cursor != nullptr) mdb_cursor_close(cursor);
    mdb_txn_abort(txn);
    return rc == 0 || rc == MDB_NOTFOUND ? ok() : fail(env_->error("reading the free list", rc));
  }
  std::shared_ptr<Env> env_;
};

// One environment a file and process. That holds for one that is being closed, too: with its files it closes the locks
// of the process, those of an environment that was opened meanwhile among them.
struct Registry {
  std::mutex mutex;
  std::condition_variable closed;
  std::map<std::string, std::weak_ptr<Env>> envs;  // an expired one is being closed
};
Registry& registry() {
  static Registry r;
  return r;
}

std::string file_identity(const std::string& path) {
  struct stat st {};
  if (::stat(path.c_str(), &st) != 0) return "";
  return std::to_string(st.st_dev) + ":" + std::to_string(st.st_ino);
}

// Drops cached pages of the file, so that what is believed was read from the disk.
void drop_cache(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDWR | O_CLOEXEC);
  if (fd < 0) return;
  ::fdatasync(fd);
  ::posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
  ::close(fd);
}

base::Status open_dbs(Env& env, const std::vector<Db>& dbs) {
  const LmdbCall call(env.watched);
  MDB_txn* txn = nullptr;
  int rc = mdb_txn_begin(env.env, nullptr, env.write ? 0 : MDB_RDONLY, &txn);
  if (rc != 0) return fail(env.error("begin", rc));
  for (const Db db : dbs) {
    const auto i = static_cast<size_t>(db);
    if (env.dbi[i] != kNoDbi) continue;
    rc = mdb_dbi_open(txn, kNames[i], env.write ? MDB_CREATE : 0, &env.dbi[i]);
    if (rc != 0) {
      env.dbi[i] = kNoDbi;
      mdb_txn_abort(txn);
      if (rc == MDB_NOTFOUND) return fail(Code::not_found, "index " + env.dir + ": not created yet");
      return fail(env.error(kNames[i], rc));
    }
  }
  rc = mdb_txn_commit(txn);
  return rc == 0 ? ok() : fail(env.error("commit", rc));
}

base::Status check_size(Env& env) {
  MDB_stat stat{};
  mdb_env_stat(env.env, &stat);
  env.page = stat.ms_psize;
  struct stat st {};
  if (::stat((env.dir + "/data.mdb").c_str(), &st) != 0) return fail(errno_error(env.dir, errno));
  env.size = static_cast<uint64_t>(st.st_size);
  const uint64_t needed = env.used_bytes();
  // A fresh environment has two pages, and nothing behind them to lose.
  if (env.size < needed)
    return fail(Code::corrupt, "index " + env.dir + ": data.mdb has " + std::to_string(env.size) +
                                   " bytes, should have " + std::to_string(needed));
  return ok();
}

// Lowers `wanted` until the address space has room for it and for the rest of the process. A reader leaves less room,
// so that its map covers the writer's.
uint64_t fit_address_space(uint64_t wanted, bool write) {
  constexpr uint64_t kMapStep = uint64_t{1} << 20, kMapLeast = 64 * kMapStep, kRoomBytes = uint64_t{8} << 30;
  auto bytes = wanted;
  for (; bytes > kMapLeast; bytes = (bytes - bytes / 32) / kMapStep * kMapStep) {
    const auto total = bytes + std::max(bytes / 8, std::min(bytes, kRoomBytes)) / (write ? 1 : 2);
    void* probe = ::mmap(nullptr, total, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (probe == MAP_FAILED) continue;
    ::munmap(probe, total);
    break;
  }
  return bytes;
}

// LMDB reports the same errors for a bad header in either of its files.
bool opens_without_lock_file(const std::string& dir) {
  MDB_env* env = nullptr;
  if (mdb_env_create(&env) != 0) return false;
  mdb_env_set_mapsize(env, 1);  // raised to the size in use
  const int rc = mdb_env_open(env, dir.c_str(), MDB_RDONLY | MDB_NOLOCK, 0);
  mdb_env_close(env);
  return rc == 0;
}

base::Result<std::unique_ptr<Env>> open_env(const std::string& dir, const LmdbOptions& options) {
  const auto data = dir + "/data.mdb";
  const bool fresh = ::access(data.c_str(), F_OK) != 0;
  if (fresh && !options.write) return fail(Code::not_found, "index " + dir + ": not created yet");
  if (options.write && ::mkdir(dir.c_str(), 0750) != 0 && errno != EEXIST)
    return fail(errno_error("creating " + dir, errno));
  if (options.write && !fresh) drop_cache(data);
  if (options.write && options.audit && !fresh) TRY(audit_lmdb(data, kNames, kAuditBytes));
  auto env = std::make_unique<Env>();
  env->dir = dir;
  env->write = options.write;
  env->spare_bytes = options.spare_bytes;
  env->watched = marks_suspect_on_crash(dir);
  const LmdbCall call(env->watched);
  // A reader does not know the writer's limit, so it leaves room for growth.
  struct stat st {};
  const bool reads = !options.write && ::stat(data.c_str(), &st) == 0;
  const auto size = static_cast<uint64_t>(st.st_size);
  const auto least = reads && options.map_bytes == kIndexMapBytes ? default_map_bytes(dir) : options.map_bytes;
  const auto wanted = std::max(least, reads ? size + 3 * std::min(size, 4 * kIndexMapBytes) : 0);
  const auto map_bytes = fit_address_space(wanted, options.write);
  if (options.write && map_bytes < wanted)
    base::log(base::Level::notice, "index-map-lowered",
              {{"dir", dir}, {"to_mib", map_bytes >> 20}, {"why", "the address space is too small"}});
  const unsigned flags = MDB_NORDAHEAD | (options.write ? 0U : MDB_RDONLY);
  const int rc = env->owner.open(dir, {flags, kDbs, options.readers, map_bytes});
  env->env = env->owner.get();
  if ((rc == MDB_INVALID || rc == MDB_VERSION_MISMATCH) && opens_without_lock_file(dir))
    return fail(Code::io_error, "index " + dir +
                                    ": lock.mdb is damaged, or in use by an incompatible LMDB; stop every process "
                                    "that has it open, and start again");
  if (rc == ENOMEM) {
    auto error = env->error("open", rc);
    error.text +=
        "; the index does not fit in the address space; raise ulimit -v or LimitAS, or use a kernel with "
        "48-bit addresses";
    return fail(std::move(error));
  }
  if (rc != 0) return fail(env->error("open", rc));
  ::fcntl(env->fd(), F_SETFD, FD_CLOEXEC);
  TRY(check_size(*env));
  if (fresh) TRY(RealDisk(dir).sync_dir(""));
  return env;
}

// Where an index that is set aside goes, in order of preference. Never another server's index directory.
std::vector<std::string> discard_dirs(std::string dir) {
  while (dir.size() > 1 && dir.back() == '/') dir.pop_back();
  std::vector<std::string> dirs{dir + ".bad", dir + "/bad"};
  std::erase_if(dirs, IndexDir::has_owner);
  return dirs;
}

base::Status unlink_if_present(const std::string& path) {
  if (::access(path.c_str(), F_OK) != 0 || ::unlink(path.c_str()) == 0) return ok();
  return fail(errno_error("removing " + path, errno));
}

}  // namespace

uint64_t default_map_bytes([[maybe_unused]] const std::string& dir) {
#ifndef __SANITIZE_THREAD__
  constexpr uint64_t kStep = uint64_t{1} << 30, kExt4FileMax = (uint64_t{16} << 40) - kStep;
  struct statfs disk {};
  const auto parent = std::filesystem::path(dir + "/..").lexically_normal();
  if (::statfs(dir.c_str(), &disk) == 0 || ::statfs(parent.c_str(), &disk) == 0) {
    const uint64_t bytes = uint64_t{disk.f_blocks} * static_cast<uint64_t>(disk.f_frsize);
    // A process has 128 TiB of address space, and a reader maps two files while the index is being replaced.
    const uint64_t most = disk.f_type == EXT4_SUPER_MAGIC ? kExt4FileMax : 32 * kIndexMapBytes;
    return std::clamp(bytes / kStep * kStep, kIndexMapBytes, most);
  }
#endif
  return kIndexMapBytes;
}

base::Result<std::unique_ptr<Index>> open_lmdb(const std::string& dir, const LmdbOptions& options,
                                               const std::vector<Db>& dbs) {
  static const std::vector<Db> kAll = {Db::records, Db::pieces,  Db::samples, Db::partitions,
                                       Db::series,  Db::extents, Db::meta};
  if (auto why = dbs.empty() ? suspect_reason(dir) : ""; !why.empty()) return fail(Code::corrupt, std::move(why));
  auto& r = registry();
  std::shared_ptr<Env> env;  // before the lock, which it wants when it is let go
  std::unique_lock lock(r.mutex);
  r.closed.wait(lock, [&] {
    const auto it = r.envs.find(file_identity(dir + "/data.mdb"));
    if (it != r.envs.end()) env = it->second.lock();
    return it == r.envs.end() || env != nullptr;
  });
  if (env == nullptr) {
    TRY_ASSIGN(auto opened, open_env(dir, options));
    const auto identity = file_identity(dir + "/data.mdb");
    opened->identity = identity;
    opened->rebuildable = dbs.empty();
    if (options.write && dbs.empty()) {
      opened->prefetcher.emplace(dir + "/data.mdb", options.cache_bytes);
      opened->direct.emplace(dir + "/data.mdb", opened->page, opened->prefetcher->budget());
    }
    env = std::shared_ptr<Env>(opened.release(), [identity](Env* e) {
      delete e;
      const std::lock_guard closing(registry().mutex);
      registry().envs.erase(identity);
      registry().closed.notify_all();
    });
    r.envs[identity] = env;
  } else if (options.write && !env->write) {
    return fail(Code::conflict, "index " + dir + ": already open read-only in this process");
  }
  TRY(open_dbs(*env, dbs.empty() ? kAll : dbs));
  if (env->prefetcher && env->map == nullptr) env->find_map();
  std::unique_ptr<Index> index = std::make_unique<LmdbIndex>(std::move(env));
  return dbs.empty() ? with_runs(with_checksums(std::move(index))) : std::move(index);
}

std::string lmdb_identity(const std::string& dir) { return file_identity(dir + "/data.mdb"); }

base::Status audit_index(const std::string& dir) { return audit_lmdb(dir + "/data.mdb", kNames, UINT64_MAX); }

LmdbIndexFactory::LmdbIndexFactory(std::string dir, LmdbOptions options) : dir_(std::move(dir)), options_(options) {
  options_.audit = true;
}

base::Result<std::unique_ptr<Index>> LmdbIndexFactory::open() {
  auto index = open_lmdb(dir_, options_);
  if (index) (*index)->check_readers();
  return index;
}

base::Status LmdbIndexFactory::set_aside(std::string_view why) {
  base::log(base::Level::error, "index-set-aside", {{"dir", dir_}, {"why", why}});
  // The files are moved, because the directory may be a mount point or a symbolic link. The mark keeps readers out,
  // and makes the next start continue here after a crash.
  mark_suspect(dir_, why);
  if (const auto data = dir_ + "/data.mdb"; ::access(data.c_str(), F_OK) == 0) {
    TRY(purge_discarded());
    int error = EEXIST;
    for (const auto& bad : discard_dirs(dir_)) {
      ::mkdir(bad.c_str(), 0750);
      error = ::rename(data.c_str(), (bad + "/data.mdb").c_str()) == 0 ? 0 : errno;
      if (error == 0) break;
      ::rmdir(bad.c_str());
    }
    if (error != 0) return fail(errno_error("renaming " + data, error));
  }
  TRY(unlink_if_present(dir_ + "/lock.mdb"));
  return unlink_if_present(dir_ + "/suspect");
}

DiscardedIndex LmdbIndexFactory::discarded() {
  for (const auto& bad : discard_dirs(dir_))
    if (struct stat st{}; ::stat((bad + "/data.mdb").c_str(), &st) == 0)
      return {bad, static_cast<uint64_t>(st.st_blocks) * 512};
  return {};
}

base::Status LmdbIndexFactory::purge_discarded() {
  for (const auto& bad : discard_dirs(dir_)) {
    for (const char* name : {"/data.mdb", "/lock.mdb", "/suspect"}) TRY(unlink_if_present(bad + name));
    ::rmdir(bad.c_str());
  }
  return ok();
}

}  // namespace cantle::store
