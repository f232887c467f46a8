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

base::Status Copier::copy(Range range, Target& target) {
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
      TRY(target.write(std::exchange(ops, {})));
      bytes = 0;
    }
    TRY(target.write(std::move(ops)));
    range.interval.begin = std::move(page.next);
  } while (!range.interval.begin.empty());
  return base::ok();
}

}  // namespace cantle::zkctl::undrop
