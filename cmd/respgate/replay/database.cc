#include "cmd/respgate/replay/database.h"

#include <algorithm>
#include <random>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/data/value_items.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/messages/error_phrases.h"

namespace cantle::respgate::replay {

namespace {

// A placeholder is a string with this prefix. It is random, so that no real value has it.
const std::string& placeholder_prefix() {
  static const auto prefix = [] {
    std::string bytes;
    for (std::random_device device; bytes.size() < 16;) rdb::put_little(bytes, device(), 4);
    return bytes;
  }();
  return prefix;
}

std::string placeholder_reason(const Entry& entry) {
  const auto* text = std::get_if<std::string>(&entry.value);
  return text != nullptr && text->starts_with(placeholder_prefix()) ? text->substr(placeholder_prefix().size()) : "";
}

// Redis ignores errors during a replay. These depend only on the data; others can mean an option that is unknown here.
bool also_fails_in_redis(const base::Error& error) {
  return error.text.starts_with("WRONGTYPE") || error.text.starts_with("BUSY") || error.text.starts_with("NOGROUP") ||
         error.text == model::phrase::kNoSuchKey;
}

// Whether the item is the stand-in owner of entries that XNACK released, and has none left.
bool is_unused_stand_in(const Value& value, const rdb::Item& item) {
  const auto* member = std::get_if<rdb::GroupConsumer>(&item);
  return member != nullptr && member->consumer.name.empty() && member->consumer.seen_ms == 0 &&
         std::get<Stream>(value).pending_count(member->group, "") == 0;
}

base::Status send_items(View& view, const Value& value, const rdb::ItemSink& sink) {
  base::Status status;
  ItemCursor cursor;
  visit_items(view, value, cursor, [&](const rdb::Item& item) {
    if (!is_unused_stand_in(value, item)) status = sink(item);
    return status.has_value();
  });
  return status;
}

}  // namespace

bool uses_undeclared_keys(const Command& command, const Args& args) {
  const auto is_pattern = [](const std::string& arg) { return arg.contains('*'); };
  return command.has(Command::hidden_keys) && (command.has(Command::script) || std::ranges::any_of(args, is_pattern));
}

base::Status Database::load(rdb::RecordReader& key) {
  const auto& record = key.record();
  auto& loaded = entry(record.text) = {{}, {record.expiry_ms ? std::max<int64_t>(*record.expiry_ms, 1) : 0}};
  base::Status appended;
  TRY(with_view([&](View& view) {
    return key.read_value([&](const rdb::Item& item) {
      if (appended) appended = append_item(view, loaded.value, item);
      store_->memory.add(rdb::bytes_of(item));
      return store_->memory.status();
    });
  }));
  if (!appended) set_placeholder(record.text, appended.error().text);
  if (!record.unsupported.empty()) set_placeholder(record.text, record.unsupported);
  return base::ok();
}

base::Status Database::run(const Command& command, const Args& args, const ScriptRef& script) {
  const auto positions = command.key_positions(args);
  const size_t destinations = std::min<size_t>(command.has(Command::stores) ? 1 : 0, positions.size());
  std::string obstacle;
  for (size_t i = 0; i < positions.size(); ++i)
    if (auto reason = placeholder_reason(entry(args[positions[i]]));
        !reason.empty() && i >= destinations && !command.has(Command::overwrites))
      obstacle = std::move(reason);
  if (had_placeholders_ && uses_undeclared_keys(command, args))
    obstacle = "it may depend on a key that cannot be imported";
  if (obstacle.empty()) {
    const auto status = execute(command, args, script);
    if (!status && !also_fails_in_redis(status.error()))
      obstacle = base::excerpt(args[0]) + " in the AOF: " + base::printable(status.error().text);
  }
  if (command.has(Command::script)) {
    if (!obstacle.empty()) return base::fail(base::Code::invalid, obstacle);
    if (!slots_.empty() && (database_of(slots_.begin()->first) || database_of(slots_.rbegin()->first)))
      return EmptyStore::out_of_scope();
  }
  for (size_t i = 0; i < positions.size(); ++i) {
    if (!obstacle.empty() && (destinations == 0 || i == 0)) set_placeholder(args[positions[i]], obstacle);
    erase_if_absent(args[positions[i]]);
  }
  return base::ok();
}

base::Status Database::execute(const Command& command, const Args& args, const ScriptRef& script) {
  const auto call = [&](View& view) -> base::Status {
    view.script = script;
    TRY(std::get<DataHandler>(command.handler)({command, args, view}));
    return base::ok();
  };
  if (uses_undeclared_keys(command, args)) return with_view(call, &slots_);
  Slots declared;
  for (const auto at : command.key_positions(args))
    declared.insert(slots_.extract(stored_key(EmptyStore::kDatabase, args[at])));
  auto status = with_view(call, &declared);
  slots_.merge(declared);
  return status;
}

void Database::transfer(const std::string& name, Database& target, const std::string& new_name, Transfer how) {
  auto &from = entry(name), &to = target.entry(new_name);
  const bool applies = is_present(from.value) && (how == Transfer::copy_over || !is_present(to.value));
  if (applies && (how == Transfer::move || store_->memory.add(0, memory_of(from.value))))
    to = how == Transfer::move ? std::exchange(from, {}) : Entry{copy_value(from.value), from.expiry};
  if (!placeholder_reason(to).empty()) target.had_placeholders_ = true;
  erase_if_absent(name);
  target.erase_if_absent(new_name);
}

base::Status Database::each(int64_t now_ms, const VisitRecord& visit) {
  return with_view([&](View& view) -> base::Status {
    for (const auto& [stored, slot] : slots_) {
      const auto& key = slot.entry;
      if (!is_present(key.value)) continue;
      rdb::Record record{.text = slot.name, .unsupported = placeholder_reason(key)};
      if (!record.unsupported.empty()) record.unsupported += "; BGREWRITEAOF on the source removes past commands";
      const auto start_ms = key.expiry.relative ? now_ms : 0;
      if (key.expiry.at_ms != 0) record.expiry_ms = start_ms + std::min(key.expiry.at_ms, INT64_MAX - start_ms);
      TRY(visit(std::move(record), [&](const rdb::ItemSink& sink) { return send_items(view, key.value, sink); }));
    }
    return base::ok();
  });
}

Entry& Database::entry(const std::string& name) {
  auto& slot = slots_[stored_key(EmptyStore::kDatabase, name)];
  if (!std::exchange(slot.written, true)) slot.name = name;
  return slot.entry;
}

void Database::erase_if_absent(const std::string& name) {
  const auto found = slots_.find(stored_key(EmptyStore::kDatabase, name));
  if (found != slots_.end() && !is_present(found->second.entry.value)) slots_.erase(found);
}

void Database::set_placeholder(const std::string& name, const std::string& reason) {
  entry(name).value = placeholder_prefix() + reason;
  had_placeholders_ = true;
}

// Each call has its own Workspace, so the limits of a transaction apply to one command.
base::Status Database::with_view(const std::function<base::Status(View&)>& body, Slots* keys) {
  ReadSet reads(*store_);
  Workspace workspace(*store_, reads, true);
  View view(workspace);
  view.db = EmptyStore::kDatabase;
  if (keys != nullptr) workspace.slots.swap(*keys);
  base::Status status;
  try {
    status = body(view);
  } catch (const RunStopped&) {  // NOLINT(bugprone-empty-catch): the workspace has the reason
  }
  if (keys != nullptr) workspace.slots.swap(*keys);
  store_->use_memory(workspace.memory());
  if (const auto& stop = workspace.stopped()) return base::fail(stop->error);
  return status;
}

}  // namespace cantle::respgate::replay
