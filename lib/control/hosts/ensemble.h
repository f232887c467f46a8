// The ZooKeeper servers of a cluster, and a probe that asks them all at once with the srvr command.
//
//   EnsembleProbe probe(loop, find_ensemble(url, config), 2s);
//   loop.run_for(2s, [&] { return probe.done(); });
//   route::tolerated_failures(ensemble_quorum(probe.result()));
#pragma once

#include <list>
#include <string>
#include <vector>

#include "lib/common/io/address.h"
#include "lib/common/io/timer.h"
#include "lib/control/route/host_quorum.h"

namespace cantle::hosts {

constexpr const char* kEnsembleConfigPath = "/zookeeper/config";  // not visible under a chroot

struct EnsembleServer {
  io::Address address;
  std::string mode{};   // leader, follower, observer or standalone; empty unless it serves
  std::string error{};  // why it does not serve, to follow its name
  bool answered = false;
  std::string quorum_address{}, election_address{};  // for its peers; empty if unknown

  std::string name() const { return "ZooKeeper " + to_string(address); }
};

struct Ensemble {
  std::vector<EnsembleServer> servers;  // none with embedded coordination
  size_t voters = 0;                    // 0 if the configuration is unknown
  bool tls = false;                     // the URL requires it
};

// The servers in the URL or, if it lists too few, the voters in `config`, the value of kEnsembleConfigPath.
Ensemble find_ensemble(std::string_view url, std::string_view config);
route::HostQuorum ensemble_quorum(const Ensemble& ensemble);

class EnsembleProbe {
 public:
  EnsembleProbe(io::Loop& loop, Ensemble ensemble, base::Duration timeout);
  ~EnsembleProbe();

  bool done() const;
  const Ensemble& result() const { return ensemble_; }

 private:
  class Request;

  Ensemble ensemble_;
  std::list<Request> requests_;
  io::Timer deadline_;
};

}  // namespace cantle::hosts
