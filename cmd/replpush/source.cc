#include "cmd/replpush/source.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "cmd/replpush/log_batch.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"
#include "lib/store/disk/executor.h"
#include "lib/store/disk/lane_monitor.h"
#include "lib/store/disk/live_page.h"
#include "lib/store/index/direct_reader.h"
#include "lib/store/index/position_store.h"
#include "cmd/replpush/journal_reader.h"

namespace cantle::replpush {

using base::Code;
using base::Status;
using store::Lane;

namespace {

constexpr Lane kLog = Lane::journal, kIndex = Lane::background, kPositions = Lane::apply;
constexpr base::Duration kPositionsPause = std::chrono::milliseconds(50);  // between syncs of the positions
constexpr size_t kHoldsMax = size_t{1} << 20;
constexpr std::string_view kPushLock = "push/replpush.lock", kHolds = "push/holds";
// The first segment worth reading. Only a hint: a wrong number costs a longer scan or a snapshot.
constexpr std::string_view kJournalStart = "push/journal-start";
constexpr size_t kJournalStartMax = 32;

store::PositionKey key_of(const mv::MarkKey& k) { return {k.own, k.target}; }

// What one lane thread has open; touched on that thread only.
struct Readers {
  std::unique_ptr<store::JournalReader> journal;
  std::unique_ptr<store::DirectReader> direct;
};

}  // namespace

struct Source::Impl {
  Impl(host::Host& h, std::string data, size_t batch_bytes)
      : host(h), data_dir(std::move(data)), batch_bytes_max(batch_bytes), lanes(h.make_executor(0)) {}

  // `task` on the lane, `done` with its result on the loop, unless this is gone by then.
  template <class T>
  void run(Lane lane, std::function<T()> task, std::function<void(T)> done) {
    auto result = std::make_shared<std::optional<T>>();
    lanes->run(
        lane, [task = std::move(task), result] { result->emplace(task()); },
        lifetime.guard([done = std::move(done), result] { done(std::move(**result)); }));
  }

  void open_readers(Done<Status> done);
  void write_marks();

  host::Host& host;
  io::Loop& loop = host.loop();
  store::Disk& disk = host.disk();
  std::string data_dir;
  size_t batch_bytes_max;
  std::unique_ptr<store::FileLock> lock;
  Readers log, index;                               // of their lanes
  std::unique_ptr<store::PositionStore> positions;  // of its lane
  std::shared_ptr<store::LivePage> page;
  model::Incarnation incarnation;
  std::function<void(base::Error)> fatal;

  std::unique_ptr<host::Watch> page_watch;
  std::map<mv::MarkKey, mv::RecordMark> unwritten;  // the newest of each
  bool writing = false;
  uint64_t saved_start = 1;
  io::Timer pause{loop, [this] { write_marks(); }};
  std::vector<store::PositionKey> forgotten;
  store::LaneMonitor monitor{{kLog, "journal"}, {kIndex, "index"}, {kPositions, "positions"}};
  base::Lifetime lifetime;
  std::unique_ptr<store::Executor> lanes;  // last: its threads end first
};

Source::Source(host::Host& host, std::string data_dir, size_t batch_bytes_max)
    : impl_(std::make_unique<Impl>(host, std::move(data_dir), batch_bytes_max)) {}
Source::~Source() {
  impl_->page_watch.reset();
  impl_->lifetime.end();
}

base::Result<store::Identity> Source::identity() { return store::DataDir::read(impl_->disk); }

Status Source::open_positions() {
  auto& im = *impl_;
  TRY(im.disk.make_dir(store::kPositionsDir));
  auto lock = im.disk.lock(kPushLock);
  if (!lock) return base::fail(std::move(lock).error().wrap("another replpush is using " + im.data_dir));
  im.lock = std::move(*lock);
  TRY_ASSIGN(im.positions, im.host.open_positions(true));
  return base::ok();
}

base::Result<std::string> Source::read_holds() {
  auto text = impl_->disk.read_whole(kHolds, kHoldsMax);
  if (!text && text.error().code == Code::not_found) return std::string();
  return text;
}
Status Source::write_holds(const std::string& text) { return impl_->disk.write_whole(kHolds, text); }
bool Source::check_threads() { return impl_->monitor.check(*impl_->lanes); }
void Source::on_fatal(std::function<void(base::Error)> fn) { impl_->fatal = std::move(fn); }

// --- The partd's life --------------------------------------------------------------------------------

void Source::attach(model::Incarnation incarnation, std::function<void()> moved, Done<Status> done) {
  auto& im = *impl_;
  im.page_watch.reset();
  im.page.reset();
  auto page = store::LivePage::attach(im.disk);
  if (!page)
    return im.loop.defer(im.lifetime.guard([done = std::move(done), e = page.error()] { done(base::fail(e)); }));
  const auto state = (*page)->read();
  if (!state.valid || state.incarnation != incarnation)
    return im.loop.defer(im.lifetime.guard(
        [done = std::move(done)] { done(base::fail(Code::unavailable, "the partition server is starting")); }));
  im.page = std::move(*page);
  im.incarnation = incarnation;
  im.page_watch = im.host.watch(im.page, std::move(moved));
  // Another life may have cut its journal and rebuilt its index: both are opened anew.
  // Both lanes close the old index first, because a small address space cannot hold two.
  im.run<Status>(
      kIndex,
      [&im] {
        im.index = {};
        return base::ok();
      },
      [&im, done = std::move(done)](const Status&) { im.open_readers(done); });
}

void Source::Impl::open_readers(Done<Status> done) {
  auto& im = *this;
  im.run<Status>(
      kLog,
      [&im]() -> Status {
        im.log = {};
        TRY_ASSIGN(im.log.journal, store::JournalReader::open(im.disk));
        if (const auto start = im.disk.read_whole(kJournalStart, kJournalStartMax))
          (void)im.log.journal->release_below(std::strtoull(start->c_str(), nullptr, 10));  // else it reads more
        TRY_ASSIGN(im.log.direct, im.host.open_index_reader());
        im.log.direct->release();  // opening took a snapshot; nobody keeps one between two turns (R11)
        return base::ok();
      },
      [self = this, done = std::move(done)](Status opened) {
        if (!opened) return done(opened);
        self->run<Status>(
            kIndex,
            [self]() -> Status {
              TRY_ASSIGN(self->index.direct, self->host.open_index_reader());
              self->index.direct->release();
              return base::ok();
            },
            done);
      });
}

void Source::detach() {
  impl_->page_watch.reset();
  impl_->page.reset();
}

// --- The log -----------------------------------------------------------------------------------------

void Source::logs(std::shared_ptr<const HeldLogs> held, std::set<model::PartitionId> wanted, Done<Logs> done) {
  auto self = impl_.get();
  if (!self->page)
    return self->loop.defer(self->lifetime.guard([done] {
      done({base::fail(Code::unavailable, "not attached to a partition server"), {}});
    }));
  self->run<Logs>(
      kLog,
      [self, page = self->page, incarnation = self->incarnation, held = std::move(held),
       wanted = std::move(wanted)] {
        Logs out;
        const auto state = page->read();
        if (!self->log.journal || !state.valid || state.incarnation != incarnation) {
          out.status = base::fail(Code::unavailable, "the partition server is starting");
          return out;
        }
        if (held->empty()) return out;  // of quorum tables alone it reads nothing here
        out.status = self->log.journal->advance(state.durable);
        if (!out.status) return out;
        out.logs = changed_logs(*self->log.journal, *self->log.direct, *held, wanted);
        return out;
      },
      std::move(done));
}

std::vector<std::pair<mv::StreamId, model::LogPoint>> Source::live(bool all) {
  std::vector<std::pair<mv::StreamId, model::LogPoint>> out;
  if (!impl_->page) return out;
  for (const auto& [pair, point] : impl_->page->take_confirmed(all))
    out.emplace_back(mv::StreamId{pair.own, pair.target}, point);
  return out;
}

void Source::release_journal(std::map<model::PartitionId, model::Lsn> needed) {
  auto self = impl_.get();
  self->run<uint64_t>(
      kLog,
      [self, needed = std::move(needed)]() -> uint64_t {
        const auto& journal = self->log.journal;
        return journal ? journal->release_below(journal->first_needed(needed)).value_or(0) : 0;
      },
      [self](uint64_t start) {
        if (start == 0 || start == self->saved_start) return;
        self->write_marks();  // the positions that allowed it go first
        self->run<Status>(
            kPositions, [self, start] { return self->disk.write_whole(kJournalStart, std::to_string(start) + "\n"); },
            [self, start](const Status& saved) {
              if (saved) self->saved_start = start;
            });
      });
}

void Source::read_log(mv::ReadLog ask, model::ServerNumber number, Done<mv::LogRead> done) {
  auto self = impl_.get();
  self->run<mv::LogRead>(
      kLog,
      [self, ask = std::move(ask), number] {
        if (self->log.journal) return read_batch(*self->log.journal, ask, number, self->batch_bytes_max);
        mv::LogRead out;
        out.stream = ask.stream;
        out.ticket = ask.ticket;
        out.end = mv::ReadEnd::failed;
        out.error = "the journal is not open";
        return out;
      },
      std::move(done));
}

// --- The index ---------------------------------------------------------------------------------------

namespace {

// One turn of reading: a fresh snapshot of the index, let go at the end (R11).
template <class T, class Fn>
base::Result<T> with_index(store::DirectReader* direct, Fn fn) {
  if (direct == nullptr) return base::fail(Code::unavailable, "the index is not open");
  TRY(direct->refresh());
  auto result = fn(*direct);
  direct->release();
  return result;
}

base::Result<store::Tenure> need_tenure(store::DirectReader& direct, const store::TenureId& id) {
  TRY_ASSIGN(auto tenure, direct.find(id));
  if (!tenure) return base::fail(Code::not_found, "the replica is not in the index yet");
  return std::move(*tenure);
}

}  // namespace

void Source::open_snapshot(mv::OpenSnapshot ask, Done<mv::SnapshotOpened> done) {
  auto self = impl_.get();
  self->run<mv::SnapshotOpened>(
      kIndex,
      [self, ask] {
        auto from =
            with_index<model::LogPoint>(self->index.direct.get(), [&](auto& direct) -> base::Result<model::LogPoint> {
              TRY_ASSIGN(auto tenure, need_tenure(direct, {ask.partition, ask.stream.own}));
              return tenure.applied;
            });
        return mv::SnapshotOpened{{}, ask.stream, ask.ticket, std::move(from)};
      },
      std::move(done));
}

void Source::read_snapshot(mv::ReadSnapshot ask, Done<mv::SnapshotRead> done) {
  ask.bytes = std::min(ask.bytes, impl_->batch_bytes_max);
  auto self = impl_.get();
  self->run<mv::SnapshotRead>(
      kIndex,
      [self, ask = std::move(ask)] {
        auto chunk = with_index<mv::SnapshotChunk>(self->index.direct.get(),
                                                   [&](auto& direct) { return read_chunk(direct, ask); });
        return mv::SnapshotRead{{}, ask.stream, ask.ticket, std::move(chunk)};
      },
      std::move(done));
}

void Source::read_proof(mv::ReadProof ask, Done<mv::ProofRead> done) {
  auto self = impl_.get();
  self->run<mv::ProofRead>(
      kIndex,
      [self, ask = std::move(ask)] {
        auto chunk =
            with_index<mv::ProofChunk>(self->index.direct.get(), [&](auto& direct) -> base::Result<mv::ProofChunk> {
              const store::TenureId id{ask.partition, ask.own};
              TRY_ASSIGN(auto tenure, need_tenure(direct, id));
              mv::ProofChunk out;
              out.applied = tenure.applied.lsn;
              store::ScanRange range;
              range.from = ask.after_key.empty() ? ask.interval.begin : ask.after_key + '\0';
              range.to = ask.interval.end;
              range.tombstones = true;
              // A replica that is out of service is not repaired, and keeping it would not save a damaged record.
              range.skip_damaged = tenure.state == store::TenureState::aside;
              range.records_max = static_cast<uint32_t>(ask.entries);
              range.bytes_max = size_t{64} << 20;  // values are passed over, not copied
              TRY_ASSIGN(auto end, direct.scan(id, range, [&](std::string_view key, const store::Found& found) {
                out.entries.push_back({std::string(key), found.version});
                return true;
              }));
              out.last = !end.more;
              out.through_key = out.entries.empty() ? ask.after_key : out.entries.back().key;
              return out;
            });
        return mv::ProofRead{{}, ask.own, ask.ticket, std::move(chunk)};
      },
      std::move(done));
}

// --- Positions ---------------------------------------------------------------------------------------

void Source::load_mark(mv::LoadMark ask, Done<mv::MarkLoaded> done) {
  if (std::ranges::any_of(ask.keys, [&](const auto& key) { return impl_->unwritten.contains(key); }))
    impl_->write_marks();
  auto self = impl_.get();
  self->run<mv::MarkLoaded>(
      kPositions,
      [self, ask = std::move(ask)] {
        mv::MarkLoaded out{{}, ask.stream, ask.ticket, {}};
        for (const auto& key : ask.keys) {
          auto p = self->positions->get(key_of(key));
          if (!p || !*p || (*p)->server != key.server) continue;  // unreadable: from zero, which costs digests only
          out.found.push_back({key, {(*p)->confirmed, (*p)->snapshot, (*p)->snapshot_from}});
        }
        return out;
      },
      std::move(done));
}

void Source::record_mark(mv::RecordMark mark) {
  impl_->unwritten[mark.key] = std::move(mark);
  if (!impl_->writing && !impl_->pause.active()) impl_->write_marks();
}

// All that gathered while the last transaction was written goes into the next one.
void Source::Impl::write_marks() {
  if (unwritten.empty()) return;
  std::vector<std::pair<store::PositionKey, store::Position>> batch;
  for (auto& [key, m] : unwritten) {
    store::Position p;
    p.partition = m.partition;
    p.target_partition = m.target_partition;
    p.server = key.server;
    p.confirmed = m.mark.at;
    p.snapshot = m.mark.snapshot;
    p.snapshot_from = m.mark.snapshot_from;
    batch.emplace_back(key_of(key), std::move(p));
  }
  unwritten.clear();
  writing = true;
  run<Status>(
      kPositions,
      [this, batch = std::move(batch)] {
        CRASH_POINT("replpush.before_positions");
        auto status = positions->put(batch);
        CRASH_POINT("replpush.after_positions");
        return status;
      },
      [this](Status status) {
        writing = false;
        if (!status && status.error().code == Code::no_space)  // a position that is lost only costs sending again
          base::log(base::Level::warn, "positions", {{"error", base::to_string(status.error())}});
        else if (!status && fatal)
          return fatal(base::Error(status.error()).wrap("recording positions"));
        pause.start(kPositionsPause);
      });
}

void Source::forget_mark(mv::MarkKey key) {
  impl_->unwritten.erase(key);
  impl_->forgotten.push_back(key_of(key));
  if (impl_->forgotten.size() > 1) return;
  impl_->loop.defer(impl_->lifetime.guard([self = impl_.get()] {
    self->run<Status>(
        kPositions, [self, keys = std::exchange(self->forgotten, {})] { return self->positions->remove_all(keys); },
        [](const Status&) {});
  }));
}

void Source::list_marks(Done<std::vector<mv::MarkKey>> done) {
  auto self = impl_.get();
  self->run<std::vector<mv::MarkKey>>(
      kPositions,
      [self] {
        std::vector<mv::MarkKey> keys;
        if (auto all = self->positions->all())
          for (const auto& [key, p] : *all) keys.push_back({key.own, p.server, key.target});
        return keys;
      },
      std::move(done));
}

void Source::flush(std::function<void()> done) {
  impl_->write_marks();
  impl_->run<bool>(
      kPositions, [] { return true; }, [done = std::move(done)](bool) { done(); });
}

}  // namespace cantle::replpush
