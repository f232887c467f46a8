// Handlers that are the same for several types of collection.
#pragma once

#include "cmd/respgate/commands/arguments.h"

namespace cantle::respgate {

// Reports `count` to the client, and marks the key as written unless it is 0.
inline Reply changed_count(const Call& call, size_t count) {
  if (count > 0) call.view.changed(call.key());
  return Reply::integer(count);
}

template <class T>
Outcome count_members(const Call& call) {
  TRY_ASSIGN(const auto* collection, call.view.open<T>(call.key()));
  return Reply::integer(collection->size());
}

template <class T>
Outcome has_member(const Call& call) {
  TRY_ASSIGN(const auto* collection, call.view.open<T>(call.key()));
  return Reply::integer(collection->contains(call.args[2]));
}

template <class T>
Outcome remove_members(const Call& call) {
  TRY_ASSIGN(auto* collection, call.view.open<T>(call.key()));
  size_t removed = 0;
  for (const auto& member : std::span(call.args).subspan(2)) removed += collection->erase(member);
  return changed_count(call, removed);
}

// Replaces the key with the result of a command such as SUNIONSTORE, and reports its size.
template <class T>
Reply store_result(const Call& call, T result) {
  const size_t size = result.size();
  if (size > 0 || call.view.entry(call.key()) != nullptr) call.view.put(call.key(), std::move(result));
  return Reply::integer(size);
}

struct Scored {
  double score = 0;
  std::string_view member{};
};
// The members in ascending order of score, then of name.
std::vector<Scored> by_score(const SortedSet& members);
Reply scored_reply(std::span<const Scored> members, bool with_scores, bool resp3);

}  // namespace cantle::respgate
