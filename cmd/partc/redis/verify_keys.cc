#include "cmd/partc/redis/verify_keys.h"

#include <memory>

#include "cmd/partc/instant_scan.h"
#include "cmd/partc/record_counter.h"
#include "lib/control/partc/tool.h"

namespace cantle::partc {
namespace {

// `notes` has the values of the two shared records as they were scanned.
base::Status store_findings(const client::RedisTable& table, const DamagedKeys& damaged,
                            std::map<std::string_view, std::string> notes) {
  const auto store = [&](std::string_view key, const std::string& value) {
    return notes[key] == value ? base::ok() : table.set(key, value);
  };
  respgate::DamageList list;
  for (const auto& key : damaged) list.emplace(key.stored_key, key.tree);
  TRY(store(respgate::kDamageListKey, respgate::encode_damage_list(list)));
  return store(respgate::kUncheckedKey, list.size() > respgate::kDamageListMax ? "1" : "");
}

}  // namespace

base::Result<DamagedKeys> verify_redis_keys(const client::RedisTable& table, const client::MapPtr& map, bool progress) {
  model::ScanRequest request;
  request.table = table.name;
  request.level = model::Level::linearizable;
  request.consistent = true;
  auto scan = std::make_unique<InstantScan>(table.client, table.timeout);
  KeyAudit audit(*map);
  RecordCounter counter(progress, "checked");
  std::map<std::string_view, std::string> notes{{respgate::kDamageListKey, ""}, {respgate::kUncheckedKey, ""}};
  const auto each = [&](const model::ScanRecord& record) -> base::Result<bool> {
    if (scan->standby()) return false;
    counter.add();
    if (const auto note = notes.find(record.key); note != notes.end()) note->second = record.value;
    TRY(audit.add(record.key, record.value));
    return true;
  };
  TRY(client::walk(scan->pages(), request, 0, each));
  if (scan->standby())
    return base::fail(base::Code::read_only,
                      "the table is fenced and can hold part of a transaction; verify the primary");
  scan.reset();
  counter.hide();
  TRY_ASSIGN(auto damaged, audit.finish());
  if (const auto stored = store_findings(table, damaged, std::move(notes)); !stored)
    warn("warning: cannot store the result for zkctl status and the gateways: " + stored.error().text);
  return damaged;
}

}  // namespace cantle::partc
