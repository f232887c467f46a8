// The metrics of the partition maps that this server stores, and of the host failures that they tolerate.
#pragma once

#include <optional>

#include "cmd/mdserver/meta/node_watch.h"
#include "cmd/mdserver/meta/service.h"
#include "lib/common/metrics/scrape.h"
#include "lib/control/hosts/ensemble.h"

namespace cantle::mdserver {

void collect_tables(metrics::Scrape& scrape, const meta::Service& service, const meta::NodesView& nodes);

// ToleranceMetrics: the host failures that ZooKeeper and this server's tables tolerate. It counts the servers that are
// registered and can store writes; unlike zkctl status, it does not ask them about each replica.
//
// Ownership: destroy it before the session.
class ToleranceMetrics {
 public:
  ToleranceMetrics(io::Loop& loop, coord::Session& session, std::string url);
  void collect(metrics::Scrape& scrape, const meta::Service& service, const meta::NodeWatch& nodes) const;

 private:
  void probe();

  io::Loop& loop_;
  coord::Session& session_;
  std::string url_, ensemble_config_;
  hosts::Ensemble ensemble_;  // from the previous probe
  std::optional<hosts::EnsembleProbe> probe_;
  io::Timer timer_{loop_, [this] { probe(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::mdserver
