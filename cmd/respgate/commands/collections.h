// Handlers and replies that are the same for several types of collection.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/commands/budget.h"

namespace cantle::respgate {

constexpr unsigned kBlockingWrite = kWrite | Command::blocking, kStore = kWrite | Command::stores;

inline Reply bulk_of(std::string_view text) { return Reply::bulk(std::string(text)); }
inline Reply optional_bulk(std::optional<std::string> text) {
  return text ? Reply::bulk(std::move(*text)) : Reply::null();
}
// An empty array with space for `count` items. If they cannot fit, it is already oversized.
Reply array_for(uint64_t count, Reply::Kind kind = Reply::Kind::array);
Reply array_of_two(Reply first, Reply second);  // does not copy them
// Sorts groups of `stride` items by the text of their first.
void sort_items(View& view, Reply& reply, size_t stride);
Reply set_reply(View& view, const Set& members);
// `nested` puts each member and its score in an array.
Reply scored_reply(View& view, const SortedSet& members, Slice ranks, Direction direction, bool with_scores,
                   bool nested);

// These add a member to a temporary collection, and count its memory.
void add_result(Budget& budget, Set& result, std::string_view member, double unused_score = 0);
void add_result(Budget& budget, SortedSet& result, std::string_view member, double score);

// Reports `count` to the client, and marks the key as written unless it is 0.
inline Reply changed_count(const Call& call, size_t count) {
  if (count > 0) call.view.changed(call.key());
  return Reply::integer(count);
}

template <class T>
Outcome count_members(const Call& call) {
  TRY_ASSIGN(const auto* collection, call.view.find<T>(call.key()));
  return Reply::integer(collection != nullptr ? collection->size() : 0);
}

template <class T>
using Lookup = Reply (*)(const T&, const std::string& member);

template <class T>
Reply membership(const T& collection, const std::string& member) {
  return Reply::integer(collection.contains(member));
}

template <class T, Lookup<T> kLookup>
Outcome look_up_member(const Call& call) {
  TRY_ASSIGN(const auto* collection, call.view.open<T>(call.key()));
  return kLookup(*collection, call.args[2]);
}

template <class T, Lookup<T> kLookup>
Outcome look_up_members(const Call& call) {
  TRY_ASSIGN(const auto* collection, call.view.open<T>(call.key()));
  const auto members = std::span(call.args).subspan(2);
  Budget budget(call.view);
  auto out = array_for(members.size());
  for (size_t i = 0; i < members.size(); ++i) {
    budget.step();
    collection->prefetch(batch_at(members, i));
    if (!out.add(kLookup(*collection, members[i]))) break;
  }
  return out;
}

template <class T>
Outcome remove_members(const Call& call) {
  TRY_ASSIGN(auto* collection, call.view.open<T>(call.key()));
  const auto members = std::span(call.args).subspan(2);
  Budget budget(call.view);
  size_t removed = 0;
  for (size_t i = 0; i < members.size(); ++i) {
    budget.step();
    if constexpr (std::is_same_v<T, SortedSet>)
      collection->prefetch_changes(batch_at(members, i));
    else
      collection->prefetch(batch_at(members, i));
    removed += collection->erase(members[i]) ? 1 : 0;
  }
  return changed_count(call, removed);
}

// Replaces the key with the result of a command such as SUNIONSTORE, and reports its size.
template <class T>
Reply store_result(View& view, const std::string& key, T result) {
  const uint64_t size = result.size();
  if (size > 0)
    view.put(key, std::move(result));
  else if (view.exists(key))
    view.erase(key);
  return Reply::integer(size);
}

template <class T>
Reply store_result(const Call& call, T result) {
  return store_result(call.view, call.key(), std::move(result));
}

template <class T>
constexpr const char* kWaitGroup = std::is_same_v<T, List> ? "list" : "zset";

// Returns take(key, collection) for the first key that exists. If none does, a request with a timeout waits for them.
template <class T, class Take>
Outcome pop_first(View& view, const MultiPop& request, const Take& take) {
  for (const auto& key : request.keys) {
    TRY_ASSIGN(auto* collection, view.find<T>(key));
    if (collection == nullptr) continue;
    if (view.yield_to_waiters(key, kWaitGroup<T>)) break;
    return take(key, *collection);
  }
  if (request.timeout_ms)
    view.block({.keys = {request.keys.begin(), request.keys.end()},
                .timeout_ms = *request.timeout_ms,
                .group = kWaitGroup<T>});
  return Reply::null_array();
}

}  // namespace cantle::respgate
