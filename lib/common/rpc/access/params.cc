#include "lib/common/rpc/access/params.h"

#include "lib/common/model/fence.h"
#include "lib/common/model/local.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/messages/mark_messages.h"
#include "lib/common/model/messages/md_messages.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/messages/repair_messages.h"
#include "lib/common/model/messages/storage_messages.h"
#include "lib/common/model/messages/table_admin.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/metadata_codec.h"

namespace cantle::rpc {
namespace {

constexpr size_t kArgumentsMax = 4096;

using Arguments = std::optional<std::string>;

Arguments arguments_of(const model::DrainRequest& r) { return r.on ? "on" : "off"; }
Arguments arguments_of(const model::PushAsk& r) { return r.which.empty() ? "all" : r.which; }
Arguments arguments_of(const model::MdJoin& r) { return "table=" + r.table; }
Arguments arguments_of(const model::MdLeave& r) { return "table=" + r.table + " server=" + r.server.name; }
Arguments arguments_of(const model::PurgeRequest& r) { return r.table.none() ? "all" : "table=" + to_string(r.table); }
Arguments arguments_of(const model::DropRequest& r) {
  return "partition=" + to_string(r.partition) + " table=" + r.table;
}

Arguments arguments_of(const model::TableDropRequest& r) { return "table=" + r.table + " uuid=" + to_string(r.uuid); }

Arguments arguments_of(const model::TableCreateRequest& r) {
  auto text = "table=" + r.table + " keyspace=" + r.keyspace + " replication=" + r.replication +
              " replicas=" + std::to_string(r.replicas) + " buckets=" + std::to_string(r.buckets);
  for (const auto& option : r.options)
    if (text.size() <= kArgumentsMax) text += " option=" + option;
  return text;
}

Arguments arguments_of(const model::MarkRequest& r) {
  if (model::is_mirror_fence(r.fence)) return std::nullopt;  // a mirror sets two at every instant
  auto text = "fence=" + std::to_string(r.fence);
  for (const auto& table : r.tables) text += " table=" + table.name;
  return text;
}

Arguments arguments_of(const model::RepairCheck& r) {
  if (r.mode == model::RepairMode::verify) return std::nullopt;
  return "partition=" + to_string(r.partition) + (r.mode == model::RepairMode::accept_loss ? " accept_loss" : "");
}

Arguments arguments_of(const model::MdChange& r) {
  const auto operations = wire::decode_operations(r.ops);
  if (!operations) return "(malformed)";
  auto text = "table=" + r.table + " operations=" + std::to_string(operations->size());
  for (const auto& operation : *operations)
    if (text.size() <= kArgumentsMax) text += "; " + model::to_string(operation);
  return text;
}

template <class Method, class... Others>
Arguments describe(std::string_view name, std::string_view params, const Method& method, const Others&... others) {
  if (method != name) {
    if constexpr (sizeof...(others) > 0) return describe(name, params, others...);
    return "";
  }
  const auto request = wire::decode<typename Method::Request>(params);
  if (!request) return "(malformed)";
  auto text = arguments_of(*request);
  if (text && text->size() > kArgumentsMax) text->erase(kArgumentsMax).append("...");
  return text;
}

}  // namespace

std::optional<std::string_view> table_field(std::string_view params) {
  wire::Reader in(params);
  uint32_t fields = 0;
  if (!in.map(&fields) || fields > wire::kFieldsMax) return std::nullopt;
  std::optional<std::string_view> table;
  for (uint32_t i = 0; i < fields; ++i) {
    std::string_view name;
    if (!in.text(&name)) return std::nullopt;
    const bool valid = name == "table" ? !table && in.text(&table.emplace()) : in.skip();
    if (!valid) return std::nullopt;
  }
  return table;
}

std::optional<std::string> describe_change(std::string_view method, std::string_view params) {
  // Any other audited method is logged without its arguments.
  return describe(method, params, kRpc.md_change, kRpc.md_join, kRpc.md_leave, kRpc.drain, kRpc.drop, kRpc.fence,
                  kRpc.repair_check, kRpc.storage_purge, kRpc.hold, kRpc.release, kRpc.requeue, kRpc.table_create,
                  kRpc.table_drop);
}

}  // namespace cantle::rpc
