// Decides what to do with the locks and decisions of transactions that a dropped table still had. A pure function.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "lib/common/model/txn_state.h"

namespace cantle::zkctl::undrop {

struct TrashedEntry {
  std::string key{};  // a routing key
  model::TxnEntry entry{};
};

struct Unfinished {
  std::map<std::string, model::TxnEntry, std::less<>> committed{};  // write locks whose decision is in the trash
  std::vector<TrashedEntry> unresolved{};  // other write locks; a home partition forgets its decision after the drop
  std::vector<TrashedEntry> partial{};     // decisions, each with only its locks in other tables
};

Unfinished resolve_entries(const model::TableUuid& table, const std::vector<TrashedEntry>& entries);

}  // namespace cantle::zkctl::undrop
