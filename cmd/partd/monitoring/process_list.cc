#include "cmd/partd/monitoring/process_list.h"

#include <map>

#include "lib/io/loop.h"
#include "lib/model/messages/process_messages.h"
#include "lib/wire/codec.h"

namespace cantle::partd {
namespace {

class GatewayReports {
 public:
  base::Status add(std::string_view params, base::Instant now) {
    if (params.size() > model::kGatewayReportBytesMax)
      return base::fail(base::Code::too_large, "a gateway report can have at most " +
                                                   std::to_string(model::kGatewayReportBytesMax) + " bytes");
    TRY_ASSIGN(auto report, wire::decode<model::GatewayReport>(params));
    std::erase_if(entries_, [&](const auto& entry) { return entry.second.expires < now; });
    const std::pair key(report.host, report.name);
    if (entries_.size() >= model::kGatewaysMax && !entries_.contains(key))
      return base::fail(base::Code::overloaded, "too many gateways have reported (limit " +
                                                    std::to_string(model::kGatewaysMax) + "); retry later");
    entries_[key] = {std::move(report), now + model::kGatewayReportLifetime};
    return base::ok();
  }

  std::vector<model::GatewayReport> current(base::Instant now) const {
    std::vector<model::GatewayReport> reports;
    for (const auto& [key, entry] : entries_)
      if (entry.expires >= now) reports.push_back(entry.report);
    return reports;
  }

 private:
  struct Entry {
    model::GatewayReport report;
    base::Instant expires;
  };
  std::map<std::pair<std::string, std::string>, Entry> entries_;  // by host and name
};

}  // namespace

void serve_process_list(io::Loop& loop, rpc::Server& server, const client::Servers& servers) {
  const auto gateways = std::make_shared<GatewayReports>();
  server.handle("gateway.report", [&loop, gateways](const rpc::Call& call, const rpc::Responder& responder) {
    const auto added = gateways->add(call.params, loop.now());
    added ? responder.ok() : responder.fail(added.error());
  });
  server.handle("processes", [&loop, &servers, gateways](const rpc::Call&, const rpc::Responder& responder) {
    model::ProcessesReply reply{gateways->current(loop.now()), {}};
    for (const auto& entry : servers.all()) reply.last_addresses[entry.id.name] = entry.active.tcp;
    responder.ok(wire::encode(reply));
  });
}

}  // namespace cantle::partd
