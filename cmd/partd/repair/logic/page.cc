#include "cmd/partd/repair/logic/page.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/model/version.h"

namespace cantle::proto::repair {
namespace {

size_t bucket_of(std::string_view key, size_t buckets) { return buckets == 1 ? 0 : base::hash128(key).low % buckets; }

}  // namespace

const model::RepairRow* Page::find(const std::string& key) const {
  const auto it = std::partition_point(rows.begin(), rows.end(), [&](const auto& row) { return row.key < key; });
  return it != rows.end() && it->key == key ? &*it : nullptr;
}

std::vector<uint64_t> Page::hashes(size_t buckets) const {
  std::vector<uint64_t> sums(buckets);
  std::string bytes;
  for (const auto& row : rows) {
    if (row.deleted) continue;
    bytes = row.key;
    bytes += row.version.view();
    base::put_u64_be(bytes, base::hash128(row.value).low);
    if (row.expires_ms) base::put_u64_be(bytes, *row.expires_ms);
    sums[bucket_of(row.key, buckets)] += base::hash128(bytes).low;
  }
  return sums;
}

model::RepairReadReply answer(const model::RepairRead& request, Page page) {
  model::RepairReadReply reply;
  reply.lsn = page.lsn;
  reply.intact = !page.gap;
  if (page.range.end != request.range.end) reply.resume = page.range.end;
  if (request.hashes.empty()) {
    reply.rows = std::move(page.rows);
    return reply;
  }
  if (!reply.resume.empty()) return reply;
  const auto own = page.hashes(request.hashes.size());
  reply.differs = own != request.hashes;
  if (own.size() == 1) return reply;
  // A lagging quorum replica ignores newer records, and sending them would slow down its catch-up.
  if (request.lsn.value != 0)
    std::erase_if(page.rows, [&](const auto& row) { return model::quorum_lsn(row.version) > request.lsn; });
  for (auto& row : page.rows)
    if (const auto bucket = bucket_of(row.key, own.size()); own[bucket] != request.hashes[bucket])
      reply.rows.push_back(std::move(row));
  return reply;
}

}  // namespace cantle::proto::repair
