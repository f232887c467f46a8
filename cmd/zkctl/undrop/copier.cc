#include "cmd/zkctl/undrop/copier.h"

#include <cstdio>
#include <span>
#include <utility>

#include "lib/client/await.h"
#include "lib/common/base/printable.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"
#include "lib/control/copy/record_stream.h"

namespace cantle::zkctl::undrop {

constexpr base::Duration kCopySlack = std::chrono::seconds(5);  // each request ends at its own deadline

namespace {

class TrashCursor {
 public:
  explicit TrashCursor(const model::TrashReadReply& reply) : rest_(reply.records) {}

  const client::RecordView* record() const { return record_ ? &*record_ : nullptr; }
  // Moves to the first or next record.
  base::Status next() {
    record_.reset();
    if (rest_.empty()) return base::ok();
    const auto& row = rest_.front();
    record_ = client::RecordView{row.key, row.value, row.expires_ms, row.version};
    if (row.deleted) record_->value.reset();
    rest_ = rest_.subspan(1);
    return base::ok();
  }

 private:
  std::span<const model::TrashedRecord> rest_;
  std::optional<client::RecordView> record_;
};

}  // namespace

base::Result<model::TrashReadReply> Copier::read(const Source& source, model::TrashReadRequest request) {
  request.table = dropped_.name;
  request.table_uuid = dropped_.table;
  request.partition = source.replica.partition;
  request.assignment = source.replica.assignment;
  auto page = client::await<model::TrashReadReply>(tool_.loop(), timeout_ + kCopySlack, [&](const auto& done) {
    rpc::call(client_, source.server, kRpc.trash_read, request, timeout_, done);
  });
  if (page) return page;
  if (page.error().code == base::Code::outcome_unknown) page.error().code = base::Code::unavailable;
  return base::fail(std::move(page).error().wrap("reading the trash of " + source.server.name));
}

base::Result<Copier::Page> Copier::read_page(Range& range) {
  Page page;
  for (auto source = range.sources.begin(); source != range.sources.end();) {
    auto reply = read(*source, {.interval = range.interval});
    if (!reply && range.sources.size() <= range.needed) return base::fail(reply.error());
    if (!reply) {
      std::fprintf(stderr, "zkctl: warning: %s; using the other replicas\n",
                   base::printable(reply.error().text).c_str());
      source = range.sources.erase(source);
      continue;
    }
    if (!reply->next.empty() && (page.next.empty() || reply->next < page.next)) page.next = reply->next;
    page.replies.push_back(std::move(*reply));
    ++source;
  }
  // Past the end of the shortest reply, a newer version may not have been read yet.
  if (!page.next.empty())
    for (auto& reply : page.replies)
      std::erase_if(reply.records, [&](const auto& row) { return row.key >= page.next; });
  return page;
}

base::Status Copier::entries_of(const Source& source, const model::Interval& interval,
                                std::vector<TrashedEntry>& entries) {
  std::string after;
  do {
    TRY_ASSIGN(const auto reply, read(source, {.interval = interval, .txns = true, .after = after}));
    if (!reply.txns) return base::fail(base::Code::malformed, "a server sent records in place of transactions");
    for (const auto& row : reply.records) {
      TRY_ASSIGN(auto entry, model::decode_txn_entry(
                                 {model::Op::txn_put, row.key, row.value, row.version, 0, 0, 0, row.expires_ms}));
      entries.push_back({row.key, std::move(entry)});
    }
    after = reply.next;
  } while (!after.empty());
  return base::ok();
}

// The sources of a quorum range are at the same log position, so any one is enough.
base::Status Copier::read_entries(const Range& range, std::vector<TrashedEntry>& entries) {
  base::Status listed = base::ok();
  const auto before = entries.size();
  for (const auto& source : range.sources) {
    listed = entries_of(source, range.interval, entries);
    if (listed) break;
    entries.resize(before);
  }
  return listed;
}

base::Status Copier::copy(Range range, const client::RecordSink& sink) {
  const auto not_older = [](const auto& a, const auto& b) { return a.version >= b.version; };
  do {
    if (tool_.interrupted()) return base::fail(base::Code::cancelled, "interrupted");
    TRY_ASSIGN(auto page, read_page(range));
    std::vector<TrashCursor> cursors(page.replies.begin(), page.replies.end());
    for (auto& cursor : cursors) TRY(cursor.next());
    TRY(client::merge_live(cursors, not_older, sink));
    range.interval.begin = std::move(page.next);
  } while (!range.interval.begin.empty());
  return base::ok();
}

}  // namespace cantle::zkctl::undrop
