// The production client's reads of several keys, each with its result as a list of records.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "cmd/partd/service.h"
#include "cmd/partd/serving.h"
#include "lib/client/bulk.h"
#include "lib/client/scan/instant_scan.h"
#include "test/sim/daemons.h"
#include "test/sim/txn/library_client.h"

namespace cantle::sim {

struct ReadRecords {
  std::vector<std::pair<std::string, std::string>> list;
  bool at_end = true;  // of the range

  void add(const model::ScanReply& page) {
    for (const auto& record : page.records) list.emplace_back(record.key, record.value);
    at_end = page.cursor.empty();
  }
};
using ReadRecordsDone = client::Done<ReadRecords>;
using PageReader = std::function<void(const model::ScanRequest&, const client::Done<model::ScanReply>&)>;

// Follows the cursors until it has `limit` records; 0: to the end.
inline void read_all_pages(const PageReader& next, const model::ScanRequest& request, size_t limit,
                           const ReadRecordsDone& done, const ReadRecords& earlier = {}) {
  next(request, [=](const base::Result<model::ScanReply>& page) {
    if (!page) return done(base::fail(page.error()));
    auto records = earlier;
    records.add(*page);
    if (records.at_end || (limit != 0 && records.list.size() >= limit)) return done(records);
    auto later = request;
    later.cursor = page->cursor;
    read_all_pages(next, later, limit, done, records);
  });
}

inline void read_stream(client::Client& client, const model::ScanRequest& request, size_t limit, Duration timeout,
                        const ReadRecordsDone& done) {
  const auto scan = std::make_shared<client::InstantScan>(client, client::InstantScanOptions{.limit = limit});
  read_all_pages([scan, timeout](const auto& page, const auto& then) { scan->scan(page, timeout, then); }, request,
                 limit, done);
}

inline client::Done<model::ScanReply> page_as_records(const ReadRecordsDone& done) {
  return [done](const base::Result<model::ScanReply>& page) {
    if (!page) return done(base::fail(page.error()));
    ReadRecords records;
    records.add(*page);
    done(records);
  };
}

// Leaves out the keys that do not exist.
inline client::Done<client::Values> values_as_records(const std::vector<std::string>& keys,
                                                      const ReadRecordsDone& done) {
  return [keys, done](const base::Result<client::Values>& values) {
    if (!values) return done(base::fail(values.error()));
    ReadRecords records;
    for (size_t i = 0; i < keys.size(); i++)
      if (const auto& value = values->at(i)) records.list.emplace_back(keys[i], value->value);
    done(records);
  };
}

// Of all running servers.
inline uint64_t total_count(QuorumWorld& world, const std::string& name) {
  uint64_t total = 0;
  for (const auto& host : world.hosts)
    if (host->process.alive() && host->partd->serving())
      for (const auto& count : host->partd->service().serving()->status().counts)
        if (count.name == name) total += count.value;
  return total;
}
inline uint64_t kept_snapshots(QuorumWorld& world) { return total_count(world, "scans_kept"); }

}  // namespace cantle::sim
