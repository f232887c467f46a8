#include "cmd/respgate/script/node_calls.h"

#include <algorithm>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/script/script.h"
#include "cmd/respgate/shared/logic/slot_map.h"
#include "cmd/respgate/shared/records.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

constexpr const char* kNodeCallsRecord = "gateway:function-calls";
constexpr size_t kNodeCallsKept = 64;

struct NodeCall {
  std::string request{};             // a digest
  std::string library{};             // the reply of FUNCTION LOAD
  std::vector<std::string> nodes{};  // those that have answered it
  CANTLE_FIELDS(request, library, nodes)
};
struct NodeCalls {
  std::vector<NodeCall> calls{};  // oldest first
  CANTLE_FIELDS(calls)
};

std::string request_digest(const Args& args) {
  auto digests = lower(args[1]);
  for (const auto& arg : std::span(args).subspan(2)) digests += script_digest(arg);
  return script_digest(digests);
}

}  // namespace

Outcome run_once_per_cluster(const Call& call, DataHandler change, bool (*in_effect)(const Call&)) {
  auto outcome = change(call);
  const auto* slots = call.view.slots;
  if (slots == nullptr) return outcome;
  const auto* self = slots->self();
  if (self == nullptr) return outcome;

  auto record = decode_shared<NodeCalls>(call.view.internal(kNodeCallsRecord));
  auto& calls = record.calls;
  const auto request = request_digest(call.args);
  const auto earlier = std::ranges::find(calls, request, &NodeCall::request);
  if (outcome) {
    if (earlier != calls.end()) calls.erase(earlier);
    if (calls.size() >= kNodeCallsKept) calls.erase(calls.begin());
    calls.push_back({request, outcome->kind == Reply::Kind::bulk ? outcome->text : "", {self->name}});
  } else if (earlier != calls.end() && std::ranges::count(earlier->nodes, self->name) == 0 &&
             earlier->nodes.size() < 2 * kGatewaysMax && in_effect(call)) {
    earlier->nodes.push_back(self->name);
    outcome = earlier->library.empty() ? Reply::ok() : Reply::bulk(earlier->library);
  } else {
    return outcome;
  }
  call.view.put_internal(kNodeCallsRecord, wire::encode(record));
  return outcome;
}

}  // namespace cantle::respgate
