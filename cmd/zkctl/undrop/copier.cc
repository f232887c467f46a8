#include "cmd/zkctl/undrop/copier.h"

#include <cstdio>
#include <utility>

#include "lib/base/printable.h"
#include "lib/client/await.h"
#include "lib/model/expiry.h"
#include "lib/wire/codec.h"

namespace cantle::zkctl::undrop {

constexpr size_t kCopyBatchBytes = size_t{512} << 10, kCopyBatchRecords = 4096;
constexpr base::Duration kCopySlack = std::chrono::seconds(5);  // each request ends at its own deadline

base::Result<model::TrashReadReply> Copier::read(const Source& source, const model::Interval& interval) {
  const model::TrashReadRequest request{dropped_.name, dropped_.table, source.replica.partition,
                                        source.replica.assignment, interval};
  auto page = client::await<model::TrashReadReply>(tool_.loop(), timeout_ + kCopySlack, [&](const auto& done) {
    client_.call(source.server, "trash.read", wire::encode(request), timeout_,
                 [done](const base::Result<std::string_view>& reply) {
                   done(reply ? wire::decode<model::TrashReadReply>(*reply) : base::fail(reply.error()));
                 });
  });
  if (page) return page;
  if (page.error().code == base::Code::outcome_unknown) page.error().code = base::Code::unavailable;
  return base::fail(std::move(page).error().wrap("reading the trash of " + source.server.name));
}

base::Result<Copier::Page> Copier::read_page(Range& range) {
  Page page;
  for (auto source = range.sources.begin(); source != range.sources.end();) {
    auto reply = read(*source, range.interval);
    if (!reply && range.sources.size() <= range.needed) return base::fail(reply.error());
    if (!reply) {
      std::fprintf(stderr, "zkctl: warning: %s; using the other replicas\n",
                   base::printable(reply.error().text).c_str());
      source = range.sources.erase(source);
      continue;
    }
    if (!reply->next.empty() && (page.next.empty() || reply->next < page.next)) page.next = reply->next;
    for (auto& record : reply->records)
      if (auto& newest = page.newest[record.key]; record.version >= newest.version) newest = std::move(record);
    ++source;
  }
  // Past the end of the shortest reply, a newer version may not have been read yet.
  if (!page.next.empty()) page.newest.erase(page.newest.lower_bound(page.next), page.newest.end());
  return page;
}

base::Status Copier::write(const std::string& table, std::vector<model::BatchOp> ops) {
  if (ops.empty()) return base::ok();
  const size_t count = ops.size();
  TRY(client::await<model::WriteReply>(tool_.loop(), timeout_ + kCopySlack, [&](const auto& done) {
    client_.batch(table, std::move(ops),
                  {.level = model::Level::majority, .timeout = timeout_, .may_divide = true, .ttl_ms = 0}, done);
  }));
  records_ += count;
  return base::ok();
}

base::Status Copier::copy(Range range, const std::string& table) {
  const auto& mapping = model::key_mapping(dropped_);
  do {
    if (tool_.interrupted()) return base::fail(base::Code::cancelled, "interrupted");
    TRY_ASSIGN(auto page, read_page(range));
    std::vector<model::BatchOp> ops;
    size_t bytes = 0;
    for (auto& [key, record] : page.newest) {
      if (record.deleted) continue;
      bytes += key.size() + record.value.size();
      ops.push_back({model::Op::put, std::string(mapping.user_key(key)), std::move(record.value),
                     model::expiry_field(record.expires_ms)});
      if (bytes < kCopyBatchBytes && ops.size() < kCopyBatchRecords) continue;
      TRY(write(table, std::exchange(ops, {})));
      bytes = 0;
    }
    TRY(write(table, std::move(ops)));
    range.interval.begin = std::move(page.next);
  } while (!range.interval.begin.empty());
  return base::ok();
}

}  // namespace cantle::zkctl::undrop
