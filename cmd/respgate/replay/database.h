// Database: the keys of one Redis database in memory, changed by the gateway's command handlers.
//
// If a value cannot be stored or computed, its key holds a placeholder with the reason. A placeholder can be renamed,
// replaced or deleted. Any other command spreads it to the keys that it writes, so no key gets a wrong value.
#pragma once

#include <functional>
#include <string>

#include "cmd/respgate/commands/command.h"
#include "cmd/respgate/rdb/file_reader.h"
#include "cmd/respgate/replay/empty_store.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate::replay {

using ReadValue = std::function<base::Status(const rdb::ItemSink&)>;
using VisitRecord = std::function<base::Status(rdb::Record, const ReadValue&)>;

bool uses_undeclared_keys(const Command& command, const Args& args);

class Database {
 public:
  explicit Database(EmptyStore& store) : store_(&store) {}

  base::Status load(rdb::RecordReader& key);
  // Fails only if it is unknown which keys the command should have changed.
  base::Status run(const Command& command, const Args& args, const ScriptRef& script);
  enum class Transfer : uint8_t { move, copy, copy_over };
  void transfer(const std::string& name, Database& target, const std::string& new_name, Transfer how);

  // Relative TTLs start at `now_ms`.
  base::Status each(int64_t now_ms, const VisitRecord& visit);

  std::optional<uint64_t> origin;  // the snapshot's database whose other keys belong here

 private:
  using Slots = decltype(Workspace::slots);

  Entry& entry(const std::string& name);  // creates an absent one
  void erase_if_absent(const std::string& name);
  void set_placeholder(const std::string& name, const std::string& reason);
  base::Status execute(const Command& command, const Args& args, const ScriptRef& script);
  base::Status with_view(const std::function<base::Status(View&)>& body, Slots* keys = nullptr);

  EmptyStore* store_;
  Slots slots_;
  bool had_placeholders_ = false;
};

}  // namespace cantle::respgate::replay
