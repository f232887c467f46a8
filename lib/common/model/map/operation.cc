#include "lib/common/model/map/operation.h"

#include <algorithm>
#include <set>

#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/apply_parts.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/map/table_options.h"
#include "lib/common/model/map/validate.h"
#include "lib/common/model/timeline.h"

namespace cantle::model {
namespace detail {

base::Result<Partition> Draft::partition(const PartitionId& id) const {
  const auto* p = file.find(id);
  if (p == nullptr)
    return conflict("partition", "no partition " + to_string(id) + " in txnseq " + to_string(file.txnseq));
  return *p;
}

void Draft::changed(Partition partition) {
  partition.min_txnseq = file.txnseq;
  if (goal_reached(partition)) partition.goal.clear();
  file.partitions.put(std::move(partition));
}

void Draft::ended(EndedPartition ended) {
  file.partitions.erase(ended.region);
  const auto order = [](const EndedPartition& a, const EndedPartition& b) {
    return std::pair(a.at, a.region) < std::pair(b.at, b.region);
  };
  file.ended.insert(std::upper_bound(file.ended.begin(), file.ended.end(), ended, order), std::move(ended));
}

// Checked when the option is set rather than in validate(), so that a table that already has it still loads.
static base::Status check_option_applies(Replication replication, std::string_view name, std::string_view value) {
  if (const auto why = option_conflict(replication, name, value); !why.empty())
    return refused("options", std::string(why));
  return base::ok();
}

static base::Status apply_redis_format(Metadata& file, const std::string& value) {
  if (file.replication != Replication::quorum || file.keyspace != Keyspace::hash)
    return refused("options", "redis_format needs a quorum table with a hash keyspace");
  if (has_redis_field_ttls(file.options) ? value != kRedisPagedValue
                                         : redis_format(file.options) == RedisFormat::paged && !is_paged_redis_format(value))
    return refused("options", "redis_format cannot be changed or unset: stored data depends on it");
  if (value == kRedisPlainValue)
    file.options.erase(kRedisFormatOption);
  else
    file.options[kRedisFormatOption] = value;
  if (is_paged_redis_format(value)) file.format = std::max(file.format, kRedisClusterFormat);
  const auto before = file.partitions;
  for (auto partition : before) {
    partition.min_txnseq = file.txnseq;
    file.partitions.put(std::move(partition));
  }
  return base::ok();
}

base::Status apply(Draft& draft, const ops::CreateTable& op) {
  auto& file = draft.file;
  if (op.keyspace < Keyspace::range || op.keyspace > Keyspace::space8) return refused("supported", "unknown keyspace");
  if (op.replication != Replication::push && op.replication != Replication::quorum)
    return refused("supported", "unknown replication mode; use 1 (push) or 2 (quorum)");
  if ((op.keyspace == Keyspace::hash) != op.options.contains(std::string(kHashOption)))
    return refused("supported", "option hash is required for a hash table and not allowed for other tables");
  if (op.partitions.empty() || op.partitions.size() > kPartitionsAtCreation)
    return refused("limits", "a new table must have 1 to " + std::to_string(kPartitionsAtCreation) + " partitions");
  file.table = op.table;
  file.name = op.name;
  file.keyspace = op.keyspace;
  file.replication = op.replication;
  file.replicas = op.replicas;
  for (const auto& [name, value] : op.options) TRY(check_option_applies(op.replication, name, value));
  for (const auto& [name, value] : op.options) {
    if (is_system_setting(name))
      TRY(apply_system_setting(file, {name, value}));
    else if (name == kRedisFormatOption)
      TRY(apply_redis_format(file, value));
    else
      file.options[name] = value;
  }
  file.next_region = {1};
  std::vector<Partition> all;
  for (const auto& spec : op.partitions) {
    Partition p{.id = spec.id,
                .region = file.next_region,
                .interval = spec.interval,
                .state = PartitionState::active,
                .min_txnseq = file.txnseq,
                .parent = {},
                .parent_region = {},
                .assignments = {},
                .split = std::nullopt,
                .moves = {}};
    for (uint32_t slot = 0; slot < spec.assignments.size(); slot++)
      p.assignments.push_back({.server = spec.assignments[slot].server,
                               .id = spec.assignments[slot].id,
                               .slot = slot,
                               .state = AssignmentState::available,
                               .source = {},
                               .since = file.txnseq});
    file.next_region = file.next_region.next();
    all.push_back(std::move(p));
  }
  file.partitions = Partitions(std::move(all));
  return base::ok();
}

base::Status apply(Draft& draft, const ops::DropTable& op) {
  if (!op.accept_loss) return refused("accept-loss", "dropping a table deletes its data; set accept_loss to confirm");
  draft.file.dropped = true;
  return base::ok();
}

base::Status apply(Draft& draft, const ops::SetOption& op) {
  if (is_system_setting(op.name)) return apply_system_setting(draft.file, op);
  if (op.name == kHashOption) return refused("options", "the hash function is fixed when a hash table is created");
  const auto* row = find_option(op.name);
  const bool has_no_default = row != nullptr && row->fallback.empty();
  if (op.value || !has_no_default) TRY(validate_option(op.name, op.value ? *op.value : default_option(op.name)));
  TRY(check_option_applies(draft.file.replication, op.name, op.value.value_or("")));
  if (op.name == kRedisFormatOption) return apply_redis_format(draft.file, op.value.value_or(kRedisPlainValue));
  if (op.value)
    draft.file.options[op.name] = *op.value;
  else
    draft.file.options.erase(op.name);
  return base::ok();
}

base::Result<Draft> begin(const Metadata* before, std::span<const Operation> operations, const ApplyContext& context) {
  if (operations.empty() || operations.size() > kOperationsMax)
    return refused("limits", "a transaction must have 1 to " + std::to_string(kOperationsMax) + " operations");
  if (context.txnid.none() || context.change.none())
    return refused("ids", "a transaction needs a transaction ID and a change ID");
  if (is_reserved(context.change)) return refused("ids", "this change ID is reserved; use a random one");
  const bool creates = std::holds_alternative<ops::CreateTable>(operations.front());
  for (const auto& op : operations.subspan(1))
    if (std::holds_alternative<ops::CreateTable>(op))
      return refused("create", "CREATE_TABLE is allowed only as the first operation");
  if (before == nullptr && !creates) return base::fail(base::Code::no_such_table, "no such table");
  if (before != nullptr && creates) return base::fail(base::Code::exists, "table " + before->name + " already exists");
  if (before == nullptr) {
    Metadata first;
    first.txnseq = {1};
    return Draft{std::move(first)};
  }
  if (before->dropped) return base::fail(base::Code::no_such_table, "table " + before->name + " was dropped");
  Metadata next = *before;
  next.prev_txnid = before->txnid;
  next.prev_hash = context.base_hash;
  next.txnseq = before->txnseq.next();
  return Draft{std::move(next)};
}

}  // namespace detail

static uint32_t format_with(const Operation& operation, FormatScope scope) {
  // A change of the hash function is refused whatever its value, so it must not ask for an upgrade first.
  if (const auto* set = std::get_if<ops::SetOption>(&operation))
    return required_format(set->name, set->name == kHashOption ? "" : set->value.value_or(""), scope);
  if (const auto* create = std::get_if<ops::CreateTable>(&operation)) {
    uint32_t format = create->keyspace == Keyspace::range ? 1 : 2;
    if (dimensions(create->keyspace) != 0) format = 4;
    for (const auto& [name, value] : create->options) format = std::max(format, required_format(name, value, scope));
    return format;
  }
  return std::holds_alternative<ops::SetGoals>(operation) || std::holds_alternative<ops::StartMove>(operation) ? 2 : 1;
}

uint32_t format_needed(const Operation& operation) { return format_with(operation, FormatScope::change); }

base::Result<Metadata> apply(const Metadata* base, std::span<const Operation> operations, const ApplyContext& context) {
  TRY_ASSIGN(auto draft, detail::begin(base, operations, context));
  draft.file.txnid = context.txnid;
  draft.file.changes.push_back(context.change);
  if (auto& ids = draft.file.changes; ids.size() > kChangeIdsMax)
    ids.erase(ids.begin() + (is_reserved(ids.front()) ? 1 : 0));
  for (const auto& op : operations) {
    draft.file.format = std::max(draft.file.format, format_with(op, FormatScope::map));
    auto done = std::visit([&](const auto& x) { return detail::apply(draft, x); }, op);
    if (!done) return base::fail(std::move(done).error().wrap(operation_name(op)));
  }
  TRY(base != nullptr ? validate_change(*base, draft.file) : validate(draft.file));
  return std::move(draft.file);
}

ops::SplitPartition draw_split(const Partition& parent, std::string point, const std::vector<ServerId>& low,
                               const std::vector<ServerId>& high, base::Random& random) {
  std::vector<ServerId> own;
  for (const auto& a : parent.assignments) own.push_back(a.server);
  const auto child = [&](const std::vector<ServerId>& servers) {
    ops::NewChild c{.id = PartitionId::draw(random), .assignments = {}};
    for (const auto& s : servers.empty() ? own : servers) c.assignments.push_back({s, AssignmentId::draw(random)});
    return c;
  };
  ops::SplitPartition op{
      .partition = parent.id, .attempt = AttemptId::draw(random), .point = std::move(point), .low = {}, .high = {}};
  op.low = child(low);
  op.high = child(high);
  return op;
}

ops::MergePartitions draw_merge(const Partition& low, const Partition& high, base::Random& random) {
  ops::MergePartitions op{
      .attempt = AttemptId::draw(random), .low = low.id, .high = high.id, .target = {PartitionId::draw(random), {}}};
  for (const auto& a : low.assignments) op.target.assignments.push_back({a.server, AssignmentId::draw(random)});
  return op;
}

ops::Replace draw_replace(const Partition& partition, const Assignment& from, const ServerId& to, bool from_dead,
                          base::Random& random) {
  const auto attempt = AttemptId::draw(random);
  return {.partition = partition.id,
          .attempt = attempt,
          .from = from.id,
          .to = {to, AssignmentId::draw(random)},
          .from_dead = from_dead};
}

ops::Replace draw_replace(const Partition& partition, const Move& cancelled, base::Random& random) {
  return {.partition = partition.id,
          .attempt = AttemptId::draw(random),
          .from = cancelled.from,
          .to = {find_assignment(partition, cancelled.to)->server, cancelled.to},
          .from_dead = true};
}

std::vector<ServerId> servers_of_change(const Metadata* before, const Metadata& after) {
  std::set<ServerId> out;
  const auto add_all = [&](const std::vector<Assignment>& list) {
    for (const auto& a : list) out.insert(a.server);
  };
  const auto add = [&](const Partition* p) {
    if (p == nullptr) return;
    add_all(p->assignments);
    if (p->split) add_all(p->split->low.assignments), add_all(p->split->high.assignments);
  };
  static const Partitions kNone;
  const auto& old = before != nullptr ? before->partitions : kNone;
  if (before == nullptr || before->dropped != after.dropped)
    for (const auto& p : after.partitions) add(&p);
  for (const auto region : Partitions::changed(old, after.partitions)) {
    add(old.get(region));
    add(after.partitions.get(region));
  }
  return {out.begin(), out.end()};
}

}  // namespace cantle::model
