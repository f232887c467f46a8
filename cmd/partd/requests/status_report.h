// StatusReport: answers status requests. Other parts add their counters and problems through add_source().
#pragma once

#include <vector>

#include "cmd/partd/tables.h"
#include "lib/common/rpc/typed.h"

namespace cantle::partd {

class StatusReport {
 public:
  using Source = std::function<void(model::StatusReply&)>;
  StatusReport(io::Loop& loop, const Config& config, const RunState& run, const Storage& storage,
               coord::Session& session, rpc::Server& server, Peers& peers, MapTracker& maps, const Tables& tables,
               const proto::PushServer& machine, Quorum& quorum)
      : loop_(loop),
        config_(config),
        run_(run),
        storage_(storage),
        session_(session),
        server_(server),
        peers_(peers),
        maps_(maps),
        tables_(tables),
        machine_(machine),
        quorum_(quorum) {}

  void add_handlers(rpc::Server& server);
  void add_source(Source source) { sources_.push_back(std::move(source)); }
  std::string status_line() const;
  model::StatusReply status(const std::string& table);  // empty: all tables

 private:
  void serve_status(const model::StatusRequest& request, const rpc::Responder& responder);
  void serve_servers(const model::ServersRequest& request, const rpc::Reply<model::ServersReply>& responder);
  void add_problems(model::StatusReply& r, const store::EngineStatus& store, const std::string& table) const;
  void add_lag(model::StatusReply& r) const;

  io::Loop& loop_;
  const Config& config_;
  const RunState& run_;
  const Storage& storage_;
  coord::Session& session_;
  rpc::Server& server_;
  Peers& peers_;
  MapTracker& maps_;
  const Tables& tables_;
  const proto::PushServer& machine_;
  Quorum& quorum_;
  std::vector<Source> sources_;
};

}  // namespace cantle::partd
