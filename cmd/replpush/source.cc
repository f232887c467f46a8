#include "cmd/replpush/source.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"
#include "lib/common/io/loop.h"

namespace cantle::replpush {

using base::Code;
using base::Status;
using store::Lane;

namespace {

constexpr base::Duration kPositionsPause = std::chrono::milliseconds(50);  // between syncs of the positions
constexpr size_t kHoldsMax = size_t{1} << 20;
constexpr std::string_view kPushLock = "push/replpush.lock", kHolds = "push/holds";
// The first segment worth reading. Only a hint: a wrong number costs a longer scan or a snapshot.
constexpr std::string_view kJournalStart = "push/journal-start";
constexpr size_t kJournalStartMax = 32;

store::PositionKey key_of(const mv::MarkKey& k) { return {k.own, k.target}; }

}  // namespace

Source::Source(host::Host& host, std::string data_dir, size_t batch_bytes_max)
    : host_(host), data_dir_(std::move(data_dir)), batch_bytes_max_(batch_bytes_max), lanes_(host.make_executor(0)) {}
Source::~Source() {
  page_watch_.reset();
  lifetime_.end();
}

template <class T>
void Source::run(Lane lane, std::function<T()> task, Done<T> done) {
  auto result = std::make_shared<std::optional<T>>();
  lanes_->run(
      lane, [task = std::move(task), result] { result->emplace(task()); },
      lifetime_.guard([done = std::move(done), result] { done(std::move(**result)); }));
}

io::Task<> Source::run_step(Lane lane, std::function<Status()> task) {
  co_return co_await io::await_result([&](auto done) { run<Status>(lane, std::move(task), done); });
}

base::Result<store::Identity> Source::identity() { return store::DataDir::read(disk_); }

Status Source::open_positions() {
  TRY(disk_.make_dir(store::kPositionsDir));
  auto lock = disk_.lock(kPushLock);
  if (!lock) return base::fail(std::move(lock).error().wrap("another replpush is using " + data_dir_));
  lock_ = std::move(*lock);
  TRY_ASSIGN(positions_, host_.open_positions(true));
  return base::ok();
}

base::Result<std::string> Source::read_holds() {
  auto text = disk_.read_whole(kHolds, kHoldsMax);
  if (!text && text.error().code == Code::not_found) return std::string();
  return text;
}
Status Source::write_holds(const std::string& text) { return disk_.write_whole(kHolds, text); }
bool Source::check_threads() { return monitor_.check(*lanes_); }

// --- The partd's life --------------------------------------------------------------------------------

io::Task<> Source::attach(model::Incarnation incarnation, std::function<void()> moved) {
  detach();
  if (const auto attached = attach_page(incarnation); !attached) {
    co_await io::wait([&](const io::Wake& wake) { loop_.defer(wake); });  // never answer inside the call
    co_return attached;
  }
  page_watch_ = host_.watch(page_, std::move(moved));
  // Another life may have cut its journal and rebuilt its index: both are opened anew.
  // Both lanes close the old index first, because a small address space cannot hold two.
  CO_TRY(co_await run_step(kIndex, [this] {
    index_.reset();
    return base::ok();
  }));
  const auto open_log = [this]() -> Status {
    journal_.reset();
    log_index_.reset();
    TRY_ASSIGN(journal_, store::JournalReader::open(disk_));
    if (const auto start = disk_.read_whole(kJournalStart, kJournalStartMax))
      (void)journal_->release_below(std::strtoull(start->c_str(), nullptr, 10));  // else it reads more
    return open_index_reader(log_index_);
  };
  CO_TRY(co_await run_step(kLog, open_log));
  co_return co_await run_step(kIndex, [this] { return open_index_reader(index_); });
}

Status Source::attach_page(model::Incarnation incarnation) {
  TRY_ASSIGN(auto page, store::LivePage::attach(disk_));
  const auto state = page->read();
  if (!state.valid || state.incarnation != incarnation)
    return base::fail(Code::unavailable, "the partition server is starting");
  page_ = std::move(page);
  incarnation_ = incarnation;
  return base::ok();
}

Status Source::open_index_reader(std::unique_ptr<store::DirectReader>& reader) {
  TRY_ASSIGN(reader, host_.open_index_reader());
  reader->release();  // opening took a snapshot; nobody keeps one between two turns (R11)
  return base::ok();
}

void Source::detach() {
  page_watch_.reset();
  page_.reset();
}

// --- The log -----------------------------------------------------------------------------------------

void Source::logs(std::shared_ptr<const HeldLogs> held, std::set<model::PartitionId> wanted, Done<Logs> done) {
  if (!page_)
    return loop_.defer(lifetime_.guard([done] {
      done({base::fail(Code::unavailable, "not attached to a partition server"), {}});
    }));
  run<Logs>(
      kLog,
      [this, page = page_, incarnation = incarnation_, held = std::move(held), wanted = std::move(wanted)] {
        Logs out;
        const auto state = page->read();
        if (!journal_ || !state.valid || state.incarnation != incarnation) {
          out.status = base::fail(Code::unavailable, "the partition server is starting");
          return out;
        }
        if (held->empty()) return out;  // of quorum tables alone it reads nothing here
        out.status = journal_->advance(state.durable);
        if (!out.status) return out;
        out.logs = changed_logs(*journal_, *log_index_, *held, wanted);
        return out;
      },
      std::move(done));
}

std::vector<std::pair<mv::StreamId, model::LogPoint>> Source::live(bool all) {
  std::vector<std::pair<mv::StreamId, model::LogPoint>> out;
  if (!page_) return out;
  for (const auto& [pair, point] : page_->take_confirmed(all))
    out.emplace_back(mv::StreamId{pair.own, pair.target}, point);
  return out;
}

void Source::release_journal(std::map<model::PartitionId, model::Lsn> needed) {
  run<uint64_t>(
      kLog,
      [this, needed = std::move(needed)]() -> uint64_t {
        return journal_ ? journal_->release_below(journal_->first_needed(needed)).value_or(0) : 0;
      },
      [this](uint64_t start) {
        if (start == 0 || start == saved_start_) return;
        write_marks();  // the positions that allowed it go first
        run<Status>(
            kPositions, [this, start] { return disk_.write_whole(kJournalStart, std::to_string(start) + "\n"); },
            [this, start](const Status& saved) {
              if (saved) saved_start_ = start;
            });
      });
}

void Source::read_log(mv::ReadLog ask, model::ServerNumber number, Done<mv::LogRead> done) {
  run<mv::LogRead>(
      kLog,
      [this, ask = std::move(ask), number] {
        if (journal_) return read_batch(*journal_, ask, number, batch_bytes_max_);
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
  run<mv::SnapshotOpened>(
      kIndex,
      [this, ask] {
        auto from =
            with_index<model::LogPoint>(index_.get(), [&](auto& direct) -> base::Result<model::LogPoint> {
              TRY_ASSIGN(auto tenure, need_tenure(direct, {ask.partition, ask.stream.own}));
              return tenure.applied;
            });
        return mv::SnapshotOpened{{}, ask.stream, ask.ticket, std::move(from)};
      },
      std::move(done));
}

void Source::read_snapshot(mv::ReadSnapshot ask, Done<mv::SnapshotRead> done) {
  ask.bytes = std::min(ask.bytes, batch_bytes_max_);
  run<mv::SnapshotRead>(
      kIndex,
      [this, ask = std::move(ask)] {
        auto chunk = with_index<mv::SnapshotChunk>(index_.get(), [&](auto& direct) { return read_chunk(direct, ask); });
        return mv::SnapshotRead{{}, ask.stream, ask.ticket, std::move(chunk)};
      },
      std::move(done));
}

void Source::read_proof(mv::ReadProof ask, Done<mv::ProofRead> done) {
  run<mv::ProofRead>(
      kIndex,
      [this, ask = std::move(ask)] {
        auto chunk =
            with_index<mv::ProofChunk>(index_.get(), [&](auto& direct) -> base::Result<mv::ProofChunk> {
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
  if (std::ranges::any_of(ask.keys, [&](const auto& key) { return unwritten_.contains(key); }))
    write_marks();
  run<mv::MarkLoaded>(
      kPositions,
      [this, ask = std::move(ask)] {
        mv::MarkLoaded out{{}, ask.stream, ask.ticket, {}};
        for (const auto& key : ask.keys) {
          auto p = positions_->get(key_of(key));
          if (!p || !*p || (*p)->server != key.server) continue;  // unreadable: from zero, which costs digests only
          out.found.push_back({key, {(*p)->confirmed, (*p)->snapshot, (*p)->snapshot_from}});
        }
        return out;
      },
      std::move(done));
}

void Source::record_mark(mv::RecordMark mark) {
  unwritten_[mark.key] = std::move(mark);
  if (!writing_ && !pause_.active()) write_marks();
}

// All that gathered while the last transaction was written goes into the next one.
void Source::write_marks() {
  if (unwritten_.empty()) return;
  std::vector<std::pair<store::PositionKey, store::Position>> batch;
  for (auto& [key, m] : unwritten_) {
    store::Position p;
    p.partition = m.partition;
    p.target_partition = m.target_partition;
    p.server = key.server;
    p.confirmed = m.mark.at;
    p.snapshot = m.mark.snapshot;
    p.snapshot_from = m.mark.snapshot_from;
    batch.emplace_back(key_of(key), std::move(p));
  }
  unwritten_.clear();
  writing_ = true;
  run<Status>(
      kPositions,
      [this, batch = std::move(batch)] {
        CRASH_POINT("replpush.before_positions");
        auto status = positions_->put(batch);
        CRASH_POINT("replpush.after_positions");
        return status;
      },
      [this](Status status) {
        writing_ = false;
        if (!status && status.error().code == Code::no_space)  // a position that is lost only costs sending again
          base::log(base::Level::warn, "positions", {{"error", base::to_string(status.error())}});
        else if (!status && fatal_)
          return fatal_(base::Error(status.error()).wrap("recording positions"));
        pause_.start(kPositionsPause);
      });
}

void Source::forget_mark(mv::MarkKey key) {
  unwritten_.erase(key);
  forgotten_.push_back(key_of(key));
  if (forgotten_.size() > 1) return;
  loop_.defer(lifetime_.guard([this] {
    run<Status>(
        kPositions, [this, keys = std::exchange(forgotten_, {})] { return positions_->remove_all(keys); },
        [](const Status&) {});
  }));
}

void Source::list_marks(Done<std::vector<mv::MarkKey>> done) {
  run<std::vector<mv::MarkKey>>(
      kPositions,
      [this] {
        std::vector<mv::MarkKey> keys;
        if (auto all = positions_->all())
          for (const auto& [key, p] : *all) keys.push_back({key.own, p.server, key.target});
        return keys;
      },
      std::move(done));
}

void Source::flush(std::function<void()> done) {
  write_marks();
  run<bool>(
      kPositions, [] { return true; }, [done = std::move(done)](bool) { done(); });
}

}  // namespace cantle::replpush
