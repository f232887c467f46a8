#include "cmd/partd/monitoring/process_list.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "cmd/partd/requests/principal.h"
#include "lib/common/base/quota.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/process_messages.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {
namespace {

class GatewayReports {
 public:
  base::Status add(const std::string& principal, std::string_view params, base::Instant now) {
    if (params.size() > model::kGatewayReportBytesMax)
      return base::fail(base::Code::too_large, "a gateway report can have at most " +
                                                   std::to_string(model::kGatewayReportBytesMax) + " bytes");
    TRY_ASSIGN(auto report, wire::decode<model::GatewayReport>(params));
    std::erase_if(entries_, [&](const auto& entry) { return entry.second.expires < now; });
    const std::tuple key(report.host, report.name, principal);
    const auto own = [&] {
      return 1 +
             std::ranges::count_if(entries_, [&](const auto& entry) { return std::get<2>(entry.first) == principal; });
    };
    if (!entries_.contains(key) && !base::within_quota(model::kGatewaysMax, entries_.size() + 1, own))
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
  // By host, name and principal, so that no caller can replace another's warning.
  std::map<std::tuple<std::string, std::string, std::string>, Entry> entries_;
};

}  // namespace

void serve_process_list(io::Loop& loop, rpc::Server& server, const client::Servers& servers) {
  const auto gateways = std::make_shared<GatewayReports>();
  server.handle(kRpc.gateway_report, [&loop, gateways](const rpc::Call& call, const rpc::Responder& responder) {
    const auto added = gateways->add(principal_name(call.caller), call.params, loop.now());
    added ? responder.ok() : responder.fail(added.error());
  });
  rpc::serve(server, kRpc.processes, [&loop, &servers, gateways](const auto& responder) {
    model::ProcessesReply reply{gateways->current(loop.now()), {}};
    for (const auto& entry : servers.all()) reply.last_addresses[entry.id.name] = entry.active.tcp;
    responder.ok(reply);
  });
}

}  // namespace cantle::partd
