// The metrics of the partition maps that this server stores.
#pragma once

#include "cmd/mdserver/meta/service.h"
#include "lib/common/metrics/scrape.h"

namespace cantle::mdserver {

void collect_tables(metrics::Scrape& scrape, const meta::Service& service, const meta::NodesView& nodes);

}  // namespace cantle::mdserver
