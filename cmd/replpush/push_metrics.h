// The metrics of background replication.
#pragma once

#include "cmd/replpush/service.h"
#include "lib/common/metrics/scrape.h"

namespace cantle::replpush {

inline void collect_metrics(metrics::Scrape& scrape, const Service& service, base::Instant now) {
  const auto& counters = service.mover().counters();
  scrape.add("cantle_ready", service.trouble().empty());
  scrape.add("cantle_push_records_total", counters.records);
  scrape.add("cantle_push_bytes_total", counters.bytes);
  scrape.add("cantle_push_snapshots_total", counters.snapshots);
  scrape.add("cantle_push_failures_total", counters.failures);
  for (const auto& stream : service.mover().streams(now)) {
    scrape.add("cantle_push_streams", 1, {stream.target.table});
    scrape.add("cantle_push_streams_behind", !stream.caught_up, {stream.target.table});
  }
}

}  // namespace cantle::replpush
