#include "lib/common/metrics/rpc_monitor.h"

#include "lib/common/model/messages/method.h"

namespace cantle::metrics {

namespace {

// put.ttl counts as put.
std::string_view counted_as(std::string_view method) {
  constexpr std::string_view kTtlAlias = ".ttl";
  if (method.ends_with(kTtlAlias)) method.remove_suffix(kTtlAlias.size());
  return method;
}

// The last piece of a large transaction waits for the whole commit, so it is slow by design.
bool is_record_request(model::Admit admit) {
  return admit != model::Admit::always && admit != model::Admit::move && admit != model::Admit::txn_piece;
}

}  // namespace

std::set<std::string_view> slow_log_methods() {
  std::set<std::string_view> names;
  for (const auto& method : model::all_methods())
    if (method.traits().slow_log || is_record_request(method.admit())) names.insert(counted_as(method.name()));
  return names;
}

RpcMonitor::RpcMonitor(rpc::Server& server, std::set<std::string_view> slow_methods, PartitionHook hook)
    : server_(server), requests_(std::move(slow_methods)), hook_(std::move(hook)) {
  server_.observe([this](const rpc::Answered& answered) { record(answered); });
}

RpcMonitor::~RpcMonitor() { server_.observe(nullptr); }

void RpcMonitor::record(const rpc::Answered& answered) {
  const auto now = clock_.now();
  Request request{.method = answered.method.empty() ? "unknown" : counted_as(answered.method),
                  .took = now - answered.arrived,
                  .partition = answered.partition,
                  .peer = answered.caller.peer};
  if (answered.error != nullptr) request.error = base::code_name(answered.error->code);
  if (hook_ && !answered.partition.none()) request.table = hook_(answered, request.took);
  requests_.record(request, now);
}

void RpcMonitor::collect(Scrape& scrape) const {
  requests_.collect(scrape);
  const auto counters = server_.counters();
  scrape.add("cantle_connections", server_.connections());
  scrape.add("cantle_connections_refused_total", counters.refused);
  scrape.add("cantle_requests_in_flight", server_.inflight());
  scrape.add("cantle_requests_denied_total", counters.denied);
  scrape.add("cantle_malformed_frames_total", counters.malformed);
}

}  // namespace cantle::metrics
