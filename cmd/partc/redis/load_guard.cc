#include "cmd/partc/redis/load_guard.h"

#include <algorithm>

#include "cmd/partc/redis/tree_walk.h"
#include "lib/common/base/bytes.h"
#include "lib/common/daemon/memory_check.h"
#include "lib/control/partc/tool.h"
#include "lib/redis/field_ttls.h"
#include "lib/redis/head.h"
#include "lib/redis/keys.h"

namespace cantle::partc {
namespace {

constexpr size_t kGuardReadsMax = client::kGetManyBytesMax / model::kValueMax;
constexpr size_t kHeadBatchRecords = 256, kHeadBatchBytes = size_t{1} << 20;

using EachValue = std::function<base::Status(size_t index, const std::optional<model::GetReply>&)>;

base::Status read_in_batches(const client::RedisTable& table, std::span<const std::string> keys,
                             const EachValue& each) {
  for (size_t index = 0; index < keys.size();) {
    const auto some = keys.subspan(index, std::min(kGuardReadsMax, keys.size() - index));
    TRY_ASSIGN(const auto values, table.read({some.begin(), some.end()}));
    for (const auto& value : values) TRY(each(index++, value));
  }
  return base::ok();
}

}  // namespace

base::Status LoadGuard::start() {
  if (existing_ != client::Existing::overwrite) return base::ok();
  TRY_ASSIGN(const auto loading, table_.get(model::kRedisLoadingKey));
  may_be_divided_ = true;
  if (loading) return base::ok();
  auto request = client::prefix_range(table_.name, "");
  request.level = model::Level::linearizable;
  request.keys_only = true;
  return client::walk(client::pages_of(table_.client, table_.timeout), request, 0,
                      [&](const model::ScanRecord& record) {
                        may_be_divided_ = !respgate::database_of(record.key);
                        return may_be_divided_;
                      });
}

// A tree without a key stays so until finish(): gateways never reuse an ID.
base::Status LoadGuard::find_users(const std::vector<respgate::TreeId>& trees) {
  std::vector<respgate::TreeId> unknown;
  for (const auto tree : trees)
    if (tree != 0 && users_.try_emplace(tree).second) unknown.push_back(tree);
  // An owner is read again after its head, because a RENAME changes both.
  std::map<respgate::TreeId, std::string> tried;
  while (!unknown.empty()) {
    const auto asked = std::exchange(unknown, {});
    std::vector<std::string> owners(asked.size()), heads;
    std::ranges::transform(asked, owners.begin(), respgate::owner_key);
    TRY(read_in_batches(table_, owners, [&](size_t i, const auto& owner) {
      if (owner && std::exchange(tried[asked[i]], owner->value) != owner->value) {
        unknown.push_back(asked[i]);
        heads.push_back(owner->value);
      }
      return base::ok();
    }));
    TRY(read_in_batches(table_, heads, [&](size_t i, const auto& head) {
      if (!head || respgate::tree_of_stored(heads[i], head->value) != unknown[i]) return base::ok();
      users_[unknown[i]] = respgate::describe_stored(heads[i], head->value);
      if (respgate::is_schedule_key(heads[i])) schedule_trees_.insert(unknown[i]);
      return base::ok();
    }));
    std::erase_if(unknown, [&](respgate::TreeId tree) { return !users_[tree].empty(); });
  }
  return base::ok();
}

base::Status LoadGuard::check_field_ttls(std::vector<client::Entry>& entries) {
  std::erase_if(entries, [](const client::Entry& entry) {
    return respgate::is_schedule_key(entry.key) || entry.key == respgate::kScheduleStateKey;
  });
  for (const auto& entry : entries) {
    if (!respgate::field_ttls_of(entry.key, entry.value)) continue;
    if (!field_ttls_)
      return base::fail(base::Code::conflict, "line " + std::to_string(entry.line) + " has Redis key " +
                                                  respgate::describe_stored(entry.key, entry.value) +
                                                  ", whose fields have TTLs; first run " +
                                                  model::redis_upgrade_command(table_.name));
    has_field_ttls_ = true;
  }
  return base::ok();
}

base::Status LoadGuard::check(std::vector<client::Entry>& entries) {
  std::erase_if(entries, [](const client::Entry& entry) { return respgate::is_message_key(entry.key); });
  TRY(check_field_ttls(entries));
  std::vector<respgate::TreeId> trees;
  for (const auto& entry : entries) trees.push_back(respgate::tree_of_stored(entry.key, entry.value));
  TRY(find_users(trees));
  std::vector<size_t> used;
  std::vector<std::string> keys;
  for (size_t i = 0; i < entries.size(); ++i) {
    if (schedule_trees_.contains(trees[i])) entries[i].key.clear();
    if (entries[i].key.empty() || trees[i] == 0 || users_[trees[i]].empty()) continue;
    if (existing_ != client::Existing::overwrite) {
      if (model::is_redis_tree_key(entries[i].key)) entries[i].key.clear();
      continue;
    }
    used.push_back(i);
    keys.push_back(entries[i].key);
  }
  TRY(read_in_batches(table_, keys, [&](size_t i, const auto& stored) -> base::Status {
    auto& entry = entries[used[i]];
    if (!stored && respgate::parse_page_key(entry.key)) return base::ok();
    if (!stored || entry.deleted || stored->value != entry.value)
      return base::fail(base::Code::conflict,
                        "line " + std::to_string(entry.line) + " would damage Redis key " + users_[trees[used[i]]] +
                            ", which has changed since the input was written; delete the key first, or load into a "
                            "new table and copy from there with respgate export and import");
    entry.key.clear();
    return base::ok();
  }));
  std::erase_if(entries, [](const client::Entry& entry) { return entry.key.empty(); });
  return base::ok();
}

base::Status LoadGuard::admit(std::vector<client::Entry>& entries) {
  const size_t given = entries.size();
  TRY(check(entries));
  skipped_ += given - entries.size();
  for (auto& entry : std::exchange(entries, {})) {
    skipped_ += heads_.erase(entry.key);
    if (model::is_redis_tree_key(entry.key) && !entry.deleted) entry.expires_ms = 0;  // only heads expire
    auto& place =
        respgate::top_of_stored(entry.key, entry.value).tree != 0 ? heads_[entry.key] : entries.emplace_back();
    place = std::move(entry);
  }
  if (heads_.empty()) return base::ok();
  return daemon::check_memory_use(
      "it has too many large Redis keys, so use partc backup and restore, or a larger host");
}

base::Result<bool> LoadGuard::may_write(const client::Entry& head) {
  const auto top = respgate::top_of_stored(head.key, head.value);
  TRY_ASSIGN(const auto owner, table_.get(respgate::owner_key(top.tree)));
  if (owner && owner->value != head.key) return false;
  TRY_ASSIGN(const bool intact, TreeWalk(table_).read(top));
  if (owner && intact) {
    listed_.erase({head.key, top.tree});
    return true;
  }
  TRY_ASSIGN(const auto stored, table_.get(head.key));
  if (!may_be_divided_ || (stored && stored->value != head.value)) return false;
  if (++incomplete_ == 1) {
    warn("warning: Redis key " + respgate::describe_stored(head.key, head.value) +
         " and possibly others are incomplete; load the other parts of the dump");
    warn(table_.mark_unchecked());
  }
  return true;
}

base::Result<bool> LoadGuard::write_if_absent(const client::Entry& head, std::optional<uint64_t> ttl_ms) const {
  const client::BulkWrite write{
      {model::Op::put, head.key, head.value, head.expires_ms}, head.ttl_ms, head.line, 0, true};
  auto& client = table_.client;
  const auto written = client::await<base::Nothing>(client.loop(), table_.timeout + kSlack, [&](const auto& done) {
    client::write_together(client, table_.name, {&write, 1}, {.timeout = table_.timeout, .ttl_ms = ttl_ms}, done);
  });
  if (!written && written.error().code != base::Code::condition_failed) return base::fail(written.error());
  return written.has_value();
}

base::Status LoadGuard::finish(std::optional<uint64_t> ttl_ms, client::LoadFigures& figures,
                               const std::function<void(const client::Rejected&)>& reject) {
  figures.acknowledged += skipped_;
  TRY(write_heads(ttl_ms, figures, reject));
  return has_field_ttls_ ? table_.set(respgate::kScheduleStateKey, respgate::kScheduleUnchecked) : base::ok();
}

base::Status LoadGuard::write_heads(std::optional<uint64_t> ttl_ms, client::LoadFigures& figures,
                                    const std::function<void(const client::Rejected&)>& reject) {
  if (heads_.empty()) return base::ok();
  TRY_ASSIGN(const auto list, table_.get(respgate::kDamageListKey));
  if (list) listed_ = respgate::decode_damage_list(list->value);
  const size_t listed_before = listed_.size();
  std::vector<model::BatchOp> ops;
  size_t bytes = 0;
  const auto flush = [&]() -> base::Status {
    TRY(table_.write(ops, ttl_ms));
    figures.acknowledged += std::exchange(ops, {}).size();
    figures.bytes += std::exchange(bytes, 0);
    figures.ended = table_.client.loop().now();
    return base::ok();
  };
  const bool only_absent = existing_ != client::Existing::overwrite;
  const auto leave_existing = [&](const client::Entry& head) {
    ++(existing_ == client::Existing::keep ? figures.kept : figures.rejected);
    if (existing_ == client::Existing::refuse)
      reject({head.line, "Redis key " + respgate::describe_stored(head.key, head.value) + " already exists"});
  };
  for (const auto& [key, head] : heads_) {
    if (cancelled_) return base::fail(base::Code::cancelled, "interrupted; run the load again to complete it");
    if (only_absent) {
      TRY_ASSIGN(const auto stored, table_.get(key));
      if (stored) {
        leave_existing(head);
        continue;
      }
    }
    TRY_ASSIGN(const bool allowed, may_write(head));
    if (!allowed) {
      ++figures.rejected;
      reject({head.line,
              "Redis key " + respgate::describe_stored(key, head.value) +
                  " lacks pages or its owner record; load all parts of the dump together, without renaming keys"});
      continue;
    }
    if (only_absent) {
      TRY_ASSIGN(const bool written, write_if_absent(head, ttl_ms));
      if (!written) leave_existing(head);
      figures.acknowledged += written ? 1 : 0;
      figures.bytes += written ? key.size() + head.value.size() : 0;
      continue;
    }
    ops.push_back({model::Op::put, key, head.value});
    ops.back().expires_ms = head.expiry(table_.client.loop().wall_ms());
    bytes += key.size() + head.value.size();
    if (ops.size() == kHeadBatchRecords || bytes >= kHeadBatchBytes) TRY(flush());
  }
  TRY(flush());
  if (listed_.size() == listed_before) return base::ok();
  return table_.set(respgate::kDamageListKey, respgate::encode_damage_list(listed_));
}

base::Status refuse_tree_record(const client::RedisTable& table, std::string_view key, std::string_view value) {
  if (respgate::tree_of_stored(key, value) == 0) return base::ok();
  const auto fetch = [&](const auto& done) { table.client.with_map(table.name, {}, done); };
  TRY_ASSIGN(const auto map, client::await<client::MapPtr>(table.client.loop(), table.timeout, fetch));
  if (!client::has_redis_pages(*map)) return base::ok();
  return base::fail(base::Code::conflict, "record " + base::escape(key) +
                                              " is only part of a large Redis value; copy keys with the Redis command "
                                              "COPY, or with partc dump and partc load");
}

}  // namespace cantle::partc
