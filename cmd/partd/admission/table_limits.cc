#include "cmd/partd/admission/table_limits.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "cmd/partd/admission/logic/table_growth.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/common/model/access/policy.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/request_peek.h"

namespace cantle::partd {
namespace {

constexpr base::Duration kSizePollEvery = std::chrono::seconds(1);
constexpr base::Duration kSizePollPerServer = std::chrono::milliseconds(100);
constexpr base::Duration kSizePollTimeout = std::chrono::seconds(2);

std::string raise_limit(const std::string& table, const std::string& setting) {
  return "raise the limit with zkctl table set " + table + " " + setting;
}

// The client will send such a write again. Counting both would halve the rate of short-lived clients.
bool only_reads_clock(const model::Metadata& map, std::string_view params, decltype(&wire::decode_put) decode) {
  if (decode == nullptr || map.replication != model::Replication::push) return false;
  const auto write = decode(params);
  return write && !write->version && write->before_ms == 0U;
}

// Consumers of a queue have to write in order to empty it.
uint64_t drain_margin(uint64_t max_bytes) { return std::max(max_bytes / 10, uint64_t{16} << 20); }

}  // namespace

void TableLimits::add_handlers(rpc::Server& server) {
  rpc::serve(server, kRpc.table_size, [this](const auto& request, const auto& reply) {
    const auto map = tables_.installed(request.table);
    reply.ok(map ? local_sizes(*map) : model::TableSizeReply{});
  });
}

void TableLimits::map_installed(const std::string& table) {
  const auto map = tables_.installed(table);
  const auto limit = [&](const char* name) { return map && !map->dropped ? model::number_option(*map, name) : 0; };
  const uint64_t max_rate = limit(model::kMaxRateOption), max_bytes = limit(model::kMaxBytesOption);
  if (max_rate == 0 && max_bytes == 0) {
    limited_.erase(table);
    return;
  }
  auto& entry = limited_[table];
  if (!entry || entry->map->table != map->table) entry = std::make_shared<Limited>();
  entry->map = map;
  entry->max_rate = max_rate;
  entry->max_bytes = max_bytes;
  if (max_bytes == 0) entry->bytes = 0;
}

// A server has no limits, an operator can raise them, and without roles every caller can do both.
bool TableLimits::is_trusted_upkeep(const rpc::Caller& caller) {
  const auto& who = caller.principal;
  return caller.upkeep && (!who || who->is_server || who->is_operator || who->permissive);
}

base::Status TableLimits::admit(std::string_view params, DecodeWrite decode, bool scan) {
  const auto found = limited_.find(wire::peek_table(params));
  if (found == limited_.end()) return base::ok();
  auto& table = *found->second;
  bool grows = false;
  const bool over_rate = table.max_rate != 0 && table.limiter.wait(table.max_rate, loop_.now()).count() != 0;
  if (scan && table.max_rate != 0) {
    // A backup must not fail for lack of capacity, or use up that of the table's clients.
    const auto page = wire::decode<model::ScanRequest>(params);
    if (page && page->consistent && page->backup.value_or(false)) return base::ok();
  }
  if (decode != nullptr && (table.full() || over_rate)) {
    const auto write = decode(params);
    // Restores and mirrors copy data that their source has already accepted.
    if (!write || write->writer != 0) return base::ok();
    grows =
        !write->keep_value && std::ranges::any_of(write->ops, [](const auto& op) { return op.op != model::Op::del; });
  }
  TRY(check(table, grows));
  if (table.max_rate != 0 && !only_reads_clock(*table.map, params, decode)) charge(table);
  return base::ok();
}

base::Status TableLimits::admit_txn(std::string_view params) {
  const auto request = wire::decode<model::TxnRequest>(params);
  if (!request) return base::ok();
  std::set<Limited*> named;
  for (const auto& op : request->ops) {
    const auto found = limited_.find(op.table);
    if (found == limited_.end() || !named.insert(found->second.get()).second) continue;
    const auto& table = *found->second;
    proto::admission::TableGrowth growth;
    if (table.full() && !request->piece) growth.add(request->ops, op.table);
    if (growth.may_grow()) TRY(admit_growth(op.table, request->drain == true));
    TRY(check(table, false));
  }
  for (auto* table : named) charge(*table);
  return base::ok();
}

base::Status TableLimits::admit_growth(const std::string& name, bool drains) {
  const auto found = limited_.find(name);
  if (found == limited_.end() || !found->second->full()) return base::ok();
  const auto& table = *found->second;
  return drains && table.bytes - table.max_bytes < drain_margin(table.max_bytes) ? base::ok() : check(table, true);
}

base::Status TableLimits::check(const Limited& table, bool grows) {
  const auto& name = table.map->name;
  if (grows && table.full()) {
    over_size_++;
    base::Error error(base::Code::read_only, "table " + name + " is full: " + describe_size(table) +
                                                 "; delete records, or " + raise_limit(name, "max_bytes SIZE"));
    error.detail = model::kMaxBytesOption;
    return base::fail(std::move(error));
  }
  if (table.max_rate == 0) return base::ok();
  const auto wait = table.limiter.wait(table.max_rate, loop_.now());
  if (wait.count() == 0) return base::ok();
  over_rate_++;
  base::Error error(base::Code::overloaded, "table " + name + " is limited to " + std::to_string(table.max_rate) +
                                                " requests per second on each server; slow down, or " +
                                                raise_limit(name, "max_rate N"));
  error.detail = model::kMaxRateOption;
  error.retry_after_ms = static_cast<uint32_t>(base::to_ms(wait) + 1);
  return base::fail(std::move(error));
}

void TableLimits::charge(Limited& table) {
  if (table.max_rate != 0) table.limiter.take(table.max_rate, loop_.now());
}

std::string TableLimits::describe_size(const Limited& table) {
  return "it holds " + std::to_string(table.bytes) + " bytes and max_bytes is " + std::to_string(table.max_bytes);
}

void TableLimits::tick() {
  // A table can be dropped without a final map.
  std::erase_if(limited_, [this](const auto& entry) {
    const auto map = tables_.installed(entry.first);
    return !map || map->dropped;
  });
  for (const auto& [name, table] : limited_)
    if (table->max_bytes != 0 && table->awaited == 0 && loop_.now() >= table->poll_at) poll(table);
}

model::TableSizeReply TableLimits::local_sizes(const model::Metadata& map) const {
  model::TableSizeReply reply;
  for (const auto& partition : map.partitions) {
    const auto* own = model::find_assignment(partition, peers_.self());
    if (own != nullptr && model::answers_reads(own->state) && engine_.replicas().log_end(partition.id))
      reply.replicas.push_back({partition.id, engine_.readers().size(partition.id).bytes});
  }
  return reply;
}

void TableLimits::poll(const std::shared_ptr<Limited>& table) {
  std::set<model::ServerId> holders;
  for (const auto& partition : table->map->partitions) {
    table->reports.try_emplace(partition.id);
    for (const auto& assignment : partition.assignments) holders.insert(assignment.server);
  }
  std::erase_if(holders, [this](const auto& server) { return server != peers_.self() && !peers_.live(server); });
  table->reports_status = !holders.empty() && *holders.begin() == peers_.self();
  table->poll_at = loop_.now() + std::max(kSizePollEvery, kSizePollPerServer * std::ssize(holders));
  holders.erase(peers_.self());
  table->awaited = holders.size() + 1;
  add_sizes(*table, local_sizes(*table->map));
  for (const auto& server : holders)
    rpc::call(peers_.links(), server, kRpc.table_size, {table->map->name}, kSizePollTimeout,
              [table](const auto& sizes) { add_sizes(*table, sizes.value_or(model::TableSizeReply{})); });
}

void TableLimits::add_sizes(Limited& table, const model::TableSizeReply& reply) {
  for (const auto& replica : reply.replicas)
    if (const auto found = table.reports.find(replica.partition); found != table.reports.end())
      found->second.push_back(replica.bytes);
  if (--table.awaited == 0) table.bytes = proto::admission::table_size(std::exchange(table.reports, {}), table.bytes);
}

void TableLimits::report(model::StatusReply& status) const {
  status.counts.push_back({"requests_over_rate", over_rate_});
  status.counts.push_back({"requests_over_size", over_size_});
  for (const auto& [name, table] : limited_)
    if (table->full() && table->reports_status)
      status.problems.push_back({"table-full",
                                 name,
                                 {},
                                 describe_size(*table) + ", so it accepts only deletes",
                                 "delete records, or " + raise_limit(name, "max_bytes SIZE")});
}

}  // namespace cantle::partd
