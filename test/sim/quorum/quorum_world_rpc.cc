// QuorumWorld: encodes client requests and checks the answers that leave a server.
#include "lib/common/base/check.h"
#include "lib/common/model/key_mapping.h"
#include "test/sim/quorum/quorum_world.h"
#include "test/sim/rpc.h"

namespace cantle::sim {
namespace {

// The fields that identify a write, whatever its method.
struct WriteName {
  std::string table, key;
  uint64_t client = 0, series = 0;
  CANTLE_FIELDS(table, key, client, series)
};

bool is_write(std::string_view method) {
  return method == "put" || method == "delete" || method == "batch" || method == "cas" || method == "incr" ||
         method == "append";
}

template <class Request>
Rpc write_rpc(const char* method, const QuorumWrite& w) {
  Request r;
  r.table = QuorumWorld::table_name(w.partition);
  r.txnseq = w.txnseq;
  r.hop = w.hop;
  r.deadline_ms = static_cast<uint32_t>(w.within_ms);
  r.client = w.client, r.series = w.series, r.series_low = w.series_low, r.age_ms = w.age_ms;
  if constexpr (requires { r.key; }) r.key = w.ops[0].key;
  if constexpr (requires { r.value; }) r.value = w.ops[0].value;
  if constexpr (requires { r.expect; }) r.expect = w.expect;
  if constexpr (requires { r.by; }) r.by = w.by;
  if constexpr (requires { r.ops; })
    for (const auto& op : w.ops) r.ops.push_back({op.op, op.key, op.value});
  return {method, wire::encode(r)};
}

Rpc write_rpc(const QuorumWrite& w) {
  if (w.kind == model::WriteKind::cas) return write_rpc<model::CasRequest>("cas", w);
  if (w.kind == model::WriteKind::incr) return write_rpc<model::IncrRequest>("incr", w);
  if (w.kind == model::WriteKind::append) return write_rpc<model::AppendRequest>("append", w);
  if (w.ops.size() > 1) return write_rpc<model::BatchRequest>("batch", w);
  if (w.ops[0].op == model::Op::del) return write_rpc<model::DeleteRequest>("delete", w);
  return write_rpc<model::PutRequest>("put", w);
}

base::Result<QuorumWritten> decode_written(bool append, const Network::Answer& answer) {
  TRY_ASSIGN(const auto reply, decode_answer<model::WriteReply>(answer));
  CHECK(reply.version == model::quorum_version(reply.epoch, reply.lsn));
  QuorumWritten written{{}, reply.repeat.value_or(false)};
  written.outcome.epoch = reply.epoch;
  written.outcome.lsn = reply.lsn;
  written.outcome.value = reply.result.value_or(0);
  if (reply.result) written.outcome.kind = append ? model::ResultKind::length : model::ResultKind::number;
  return written;
}

base::Result<QuorumValue> decode_value(const Network::Answer& answer) {
  if (!answer && answer.error().code == base::Code::not_found)
    return QuorumValue{{}, {}, {std::stoull(answer.error().detail)}};
  TRY_ASSIGN(auto reply, decode_answer<model::GetReply>(answer));
  return QuorumValue{std::move(reply.value), reply.version, {reply.lsn.value()}};
}

}  // namespace

void QuorumWorld::call(Process& from, const std::string& server, const QuorumWrite& write, Duration timeout,
                       std::function<void(const WriteAnswer&)> done) {
  network.call(from, server + "/partd", write_rpc(write), timeout,
               [append = write.kind == model::WriteKind::append,
                done = std::move(done)](const Network::Answer& answer) { done(decode_written(append, answer)); });
}

void QuorumWorld::call(Process& from, const std::string& server, const QuorumGet& get, Duration timeout,
                       std::function<void(const GetAnswer&)> done) {
  const auto level = get.session ? model::Level::session : get.any ? model::Level::any : model::Level::linearizable;
  const model::GetRequest request{
      table_name(get.partition), get.key, get.txnseq, level, get.hop, get.within_ms, get.session};
  network.call(from, server + "/partd", Rpc{"get", wire::encode(request)}, timeout,
               [done = std::move(done)](const Network::Answer& answer) { done(decode_value(answer)); });
}

void QuorumWorld::watch_network() {
  // No transport doubles a request. Copies come from those who send again, and know it: send_copies().
  network.never_double([](const std::any& request) { return is_write(std::any_cast<const Rpc&>(request).method); });
  network.taps().answered = [this](const auto&, const std::string& by, const std::any& request,
                                   const Network::Answer& answer) {
    const auto& rpc = std::any_cast<const Rpc&>(request);
    if (answer && (rpc.method == "pipe.open" || rpc.method == "pipe.cut")) {
      const auto open = wire::decode<model::PipeOpen>(rpc.params).value();  // both have the fields used here
      if (decode_answer<model::PipeOpenReply>(answer)->refused.value == 0)
        obeys(*find_host(by.substr(0, by.find('/'))), open.envelope.to_assignment, open.epoch);
    }
    if (!is_write(rpc.method) || (!answer && answer.error().code != base::Code::condition_failed)) return;
    const auto write = wire::decode<WriteName>(rpc.params).value();
    const auto table = table_number(write.table);
    if (!answer)
      return ledger.refused(table, model::key_mapping(*map(table)).routing_key(write.key), answer.error().detail);
    const auto outcome = decode_written(rpc.method == "append", answer).value().outcome;
    if (const auto fault = ledger.told(table, write.client, write.series, outcome)) violation(*fault);
  };
}

}  // namespace cantle::sim
