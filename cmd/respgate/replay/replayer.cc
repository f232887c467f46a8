#include "cmd/respgate/replay/replayer.h"

#include <algorithm>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/rdb/payload.h"
#include "cmd/respgate/replay/logged_commands.h"

namespace cantle::respgate::replay {

void Replayer::expect(const Args& args) {
  const auto* command = find_logged_command(args[0]);
  if (command == nullptr || !command->accepts(args.size())) return;
  all_named_ = all_named_ || uses_undeclared_keys(*command, args);
  for (const auto at : command->key_positions(args)) named_[std::hash<std::string>()(args[at]) % named_.size()] = true;
}

bool Replayer::is_named(const std::string& key) const {
  return all_named_ || named_[std::hash<std::string>()(key) % named_.size()];
}

base::Status Replayer::load(rdb::RecordReader& reader) {
  const auto& record = reader.record();
  if (record.kind == rdb::Record::Kind::library) add_library(record.text);
  if (record.kind != rdb::Record::Kind::key) return base::ok();
  database(record.db).origin = record.db;
  return is_named(record.text) ? database(record.db).load(reader) : base::ok();
}

void Replayer::begin_file(int64_t created_ms) {
  selected_ = 0;
  log_ms_ = std::max(log_ms_, created_ms);
}

base::Status Replayer::apply(const Args& args) {
  const auto& name = args[0];
  const auto* command = find_logged_command(name);
  if (command == nullptr) return refuse("unknown command");
  if (!command->accepts(args.size())) return arity_error(command->name);
  if (name == "move" || name == "copy") return transfer(args);
  if (name == "function") return change_libraries(args);
  if (name == "select") {
    TRY_ASSIGN(selected_, count_arg(args[1]));
  } else if (name == "swapdb") {
    TRY_ASSIGN(const auto first, count_arg(args[1]));
    TRY_ASSIGN(const auto second, count_arg(args[2]));
    if (first != second) std::swap(database(first), database(second));
  } else if (name == "flushdb") {
    databases_.erase(selected_);
  } else if (name == "flushall") {
    databases_.clear();
  } else if (name == "script") {
    if (is_word(args[1], "load")) TRY(scripts_.add(args.back()));
  } else if (!command->has(Command::read)) {
    return run(*command, args);
  }
  return base::ok();
}

base::Status Replayer::run(const Command& command, const Args& args) {
  if (!std::holds_alternative<DataHandler>(command.handler)) return refuse("Redis does not log this command");
  if (command.name == "xclaim")
    for (size_t i = 6; i + 1 < args.size(); ++i)
      if (is_word(args[i], "time")) log_ms_ = std::max(log_ms_, parse_integer(args[i + 1]).value_or(0));
  // At time 0 nothing has expired. Consumers get the time of the log, so that a repeated import finds no difference.
  store_.time_ms = command.name == "xadd" ? now_ms_ : command.name.starts_with('x') ? log_ms_ : 0;
  TRY_ASSIGN(const auto script, resolve_script(scripts_, command, args));
  return database(selected_).run(command, args, script);
}

// MOVE key db, and COPY key new-key [DB db] [REPLACE].
base::Status Replayer::transfer(const Args& args) {
  const bool move = args[0] == "move";
  auto how = move ? Database::Transfer::move : Database::Transfer::copy;
  auto target = selected_;
  for (size_t i = move ? 2 : 3; i < args.size(); ++i) {
    if (move || (is_word(args[i], "db") && i + 1 < args.size())) {
      TRY_ASSIGN(target, count_arg(args[move ? i : ++i]));
    } else if (is_word(args[i], "replace")) {
      how = Database::Transfer::copy_over;
    } else {
      return syntax_error();
    }
  }
  database(selected_).transfer(args[1], database(target), args[move ? 1 : 2], how);
  return base::ok();
}

base::Status Replayer::change_libraries(const Args& args) {
  if (is_word(args[1], "flush")) {
    libraries_.clear();
  } else if (is_word(args[1], "load") && args.size() > 2) {
    add_library(args.back());
  } else if (is_word(args[1], "delete") && args.size() > 2) {
    libraries_.erase(args[2]);
  } else if (is_word(args[1], "restore") && args.size() > 2) {
    TRY_ASSIGN(const auto codes, restore_functions(args[2]));
    if (is_word(args.back(), "flush")) libraries_.clear();
    for (const auto& code : codes) add_library(code);
  } else {
    return syntax_error();
  }
  return base::ok();
}

// A library without a valid name is kept, so that the import reports it.
void Replayer::add_library(const std::string& code) { libraries_[library_name(code).value_or(code)] = code; }

std::optional<uint64_t> Replayer::final_database(const rdb::Record& record) const {
  if (record.kind == rdb::Record::Kind::module_data) return record.db;
  if (record.kind == rdb::Record::Kind::library || is_named(record.text)) return std::nullopt;
  for (const auto& [number, keys] : databases_)
    if (keys.origin == record.db) return number;
  return std::nullopt;
}

base::Status Replayer::each_library(const VisitRecord& visit) const {
  for (const auto& [name, code] : libraries_)
    TRY(visit({.kind = rdb::Record::Kind::library, .text = code}, [](const rdb::ItemSink&) { return base::ok(); }));
  return base::ok();
}

base::Status Replayer::each_key(const VisitRecord& visit) {
  for (auto& numbered : databases_) {
    TRY(numbered.second.each(now_ms_, [&](rdb::Record record, const ReadValue& read) {
      record.db = numbered.first;
      return visit(std::move(record), read);
    }));
  }
  return base::ok();
}

}  // namespace cantle::respgate::replay
