// Lists.
#include <algorithm>
#include <deque>

#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

void push_one(List& list, bool front, std::string_view value) { list.insert(front ? 0 : list.size(), value); }

Reply list_reply(const List& list, Slice range, Direction direction) {
  auto out = array_for(range.size());
  list.visit(range.begin, range.end, direction, [&](std::string_view element) { return out.add(bulk_of(element)); });
  return out;
}

Reply pop_elements(View& view, const std::string& key, List& list, const MultiPop& request) {
  const auto range = end_slice(request.from_front, request.count, list.size());
  auto out = list_reply(list, range, direction_of(!request.from_front));
  if (range.size() == 0 || out.oversized()) return out;
  list.erase_range(range.begin, range.end);
  view.changed(key);
  if (request.timeout_ms) {
    Args undo{request.from_front ? "lpush" : "rpush", key};
    for (size_t i = out.items.size(); i-- > 0;) undo.push_back(out.items[i].text);
    view.undo_with(std::move(undo));
  }
  return out;
}

Reply only_item(Reply array) { return array.oversized() ? std::move(array) : std::move(array.items[0]); }

Outcome push(const Call& call) {
  TRY_ASSIGN(auto* list, call.view.open<List>(call.key()));
  if (list->empty() && call.command.name.ends_with('x')) return Reply::integer(0);
  Budget budget(call.view);
  for (const auto& value : std::span(call.args).subspan(2)) {
    budget.step();
    push_one(*list, call.command.name[0] == 'l', value);
  }
  return changed_count(call, list->size());
}

Outcome pop(const Call& call) {
  if (call.args.size() > 3) return arity_error(call.command.name);
  const bool counted = call.args.size() == 3;
  TRY_ASSIGN(const auto count, counted ? count_arg(call.args[2]) : 1);
  TRY_ASSIGN(auto* list, call.view.find<List>(call.key()));
  if (list == nullptr || call.view.yield_to_waiters(call.key(), kWaitGroup<List>))
    return counted ? Reply::null_array() : Reply::null();
  auto out = pop_elements(call.view, call.key(), *list, {.from_front = call.command.name[0] == 'l', .count = count});
  if (counted) return out;
  return only_item(std::move(out));
}

Outcome blocking_pop(const Call& call) {
  TRY_ASSIGN(const auto request, blocking_pop_args(call.args, call.command.name == "blpop"));
  return pop_first<List>(call.view, request, [&](const std::string& key, List& list) {
    return array_of_two(Reply::bulk(key), only_item(pop_elements(call.view, key, list, request)));
  });
}

Outcome lmpop(const Call& call) {
  TRY_ASSIGN(const auto request, multi_pop_args(call, "left", "right"));
  return pop_first<List>(call.view, request, [&](const std::string& key, List& list) {
    return array_of_two(Reply::bulk(key), pop_elements(call.view, key, list, request));
  });
}

// The result is at least the list's size if the index is out of range.
base::Result<uint64_t> list_index_arg(const List& list, const std::string& arg) {
  TRY_ASSIGN(const auto index, integer_arg(arg));
  return static_cast<uint64_t>(index) + (index < 0 ? list.size() : 0);
}

Outcome lindex(const Call& call) {
  TRY_ASSIGN(const auto* list, call.view.find<List>(call.key()));
  if (list == nullptr) return Reply::null();
  TRY_ASSIGN(const auto index, list_index_arg(*list, call.args[2]));
  return index < list->size() ? Reply::bulk(list->at(index)) : Reply::null();
}

Outcome lset(const Call& call) {
  TRY_ASSIGN(auto* list, call.view.find<List>(call.key()));
  if (list == nullptr) return refuse("no such key");
  TRY_ASSIGN(const auto index, list_index_arg(*list, call.args[2]));
  if (index >= list->size()) return refuse("index out of range");
  list->set(index, call.args[3]);
  call.view.changed(call.key());
  return Reply::ok();
}

// LRANGE and LTRIM.
Outcome lrange(const Call& call) {
  TRY_ASSIGN(const auto start, integer_arg(call.args[2]));
  TRY_ASSIGN(const auto stop, integer_arg(call.args[3]));
  TRY_ASSIGN(auto* list, call.view.open<List>(call.key()));
  const auto range = slice(start, stop, list->size());
  if (call.command.name == "lrange") return list_reply(*list, range, Direction::forward);
  if (list->empty()) return Reply::ok();
  list->erase_range(range.end, list->size());
  list->erase_range(0, range.begin);
  call.view.changed(call.key());
  return Reply::ok();
}

// Visits the indexes of `wanted` among the first or last `limit` elements, or among all if that is 0.
void find_elements(View& view, const List& list, std::string_view wanted, bool from_front, int64_t limit,
                   Visitor<uint64_t> fn) {
  Budget budget(view);
  const auto range = end_slice(from_front, limit == 0 ? INT64_MAX : limit, list.size());
  uint64_t edge = from_front ? range.begin : range.end;
  list.visit(range.begin, range.end, direction_of(!from_front), [&](std::string_view element) {
    budget.step();
    const uint64_t index = from_front ? edge++ : --edge;
    return element != wanted || fn(index);
  });
}

Outcome lrem(const Call& call) {
  TRY_ASSIGN(const auto count, integer_arg(call.args[2]));
  TRY_ASSIGN(auto* list, call.view.open<List>(call.key()));
  const bool from_front = count >= 0;
  Budget budget(call.view);
  std::deque<Slice> runs;
  int64_t removed = 0;
  find_elements(call.view, *list, call.args[3], from_front, 0, [&](uint64_t index) {
    if (!runs.empty() && runs.back().end == index) {
      ++runs.back().end;
    } else if (!runs.empty() && runs.back().begin == index + 1) {
      --runs.back().begin;
    } else {
      budget.hold(sizeof(Slice));
      runs.push_back({index, index + 1});
    }
    ++removed;
    return (from_front ? removed : -removed) != count;
  });
  if (from_front) std::reverse(runs.begin(), runs.end());  // erasing from the back keeps the other indexes valid
  for (const auto& run : runs) {
    budget.step();
    list->erase_range(run.begin, run.end);
  }
  return changed_count(call, removed);
}

Outcome linsert(const Call& call) {
  const bool after = is_word(call.args[2], "after");
  if (!after && !is_word(call.args[2], "before")) return syntax_error();
  TRY_ASSIGN(auto* list, call.view.find<List>(call.key()));
  if (list == nullptr) return Reply::integer(0);
  uint64_t pivot = list->size();
  find_elements(call.view, *list, call.args[3], true, 0, [&](uint64_t index) {
    pivot = index;
    return false;
  });
  if (pivot == list->size()) return Reply::integer(-1);
  list->insert(pivot + (after ? 1 : 0), call.args[4]);
  return changed_count(call, list->size());
}

struct PositionOptions {
  int64_t rank = 1, count = -1, maxlen = 0;  // count -1: not given
};

base::Result<PositionOptions> position_options(const Args& args) {
  PositionOptions options;
  for (size_t i = 3; i < args.size(); i += 2) {
    const auto word = i + 1 < args.size() ? lower(args[i]) : "";
    if (word == "rank") {
      TRY_ASSIGN(options.rank, negatable_arg(args[i + 1]));
      if (options.rank == 0)
        return refuse(
            "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start "
            "from the end of the list");
    } else if (word == "count") {
      TRY_ASSIGN(options.count, integer_arg(args[i + 1], 0, "COUNT can't be negative"));
    } else if (word == "maxlen") {
      TRY_ASSIGN(options.maxlen, integer_arg(args[i + 1], 0, "MAXLEN can't be negative"));
    } else {
      return syntax_error();
    }
  }
  return options;
}

Outcome lpos(const Call& call) {
  TRY_ASSIGN(const auto options, position_options(call.args));
  TRY_ASSIGN(const auto* list, call.view.open<List>(call.key()));
  auto out = Reply::array();
  auto skip = std::abs(options.rank) - 1;
  find_elements(call.view, *list, call.args[2], options.rank > 0, options.maxlen, [&](uint64_t index) {
    return skip-- > 0 || (out.add(Reply::integer(index)) && std::ssize(out.items) != std::abs(options.count));
  });
  if (options.count >= 0) return out;
  return out.items.empty() ? Reply::null() : out.items[0];
}

base::Result<bool> is_left(const std::string& arg) {
  if (!is_word(arg, "left") && !is_word(arg, "right")) return syntax_error();
  return is_word(arg, "left");
}

// LMOVE, RPOPLPUSH and their blocking forms.
Outcome lmove(const Call& call) {
  const auto& args = call.args;
  MultiPop request{.keys = std::span(args).subspan(1, 1)};
  TRY_ASSIGN(const bool from_front, args.size() > 4 ? is_left(args[3]) : false);
  TRY_ASSIGN(const bool to_front, args.size() > 4 ? is_left(args[4]) : true);
  if (call.command.has(Command::blocking)) {
    TRY_ASSIGN(request.timeout_ms, timeout_seconds_arg(args.back()));
  }
  auto out = pop_first<List>(call.view, request, [&](const std::string& key, List& source) -> Outcome {
    TRY_ASSIGN(auto* target, call.view.open<List>(args[2]));
    const auto range = end_slice(from_front, 1, source.size());
    auto value = source.at(range.begin);
    source.erase_range(range.begin, range.end);
    push_one(*target, to_front, value);
    call.view.changed(key);
    call.view.changed(args[2]);
    return Reply::bulk(std::move(value));
  });
  if (out && out->kind == Reply::Kind::null_array) return Reply::null();
  return out;
}

void add_list_move(EventList& list, bool from_left, bool to_left) {
  list.add('l', to_left ? "lpush" : "rpush", list.written.back());
  list.add_change('l', from_left ? "lpop" : "rpop", list.written.front());
}

void lmove_events(EventList& list) {
  add_list_move(list, is_word(list.call.args[3], "left"), is_word(list.call.args[4], "left"));
}

void rpoplpush_events(EventList& list) { add_list_move(list, false, true); }

void lmpop_events(EventList& list) {
  const auto& args = list.call.args;
  const auto& end = args[list.call.command.key_positions(args).back() + 1];
  list.add_change('l', is_word(end, "left") ? "lpop" : "rpop", list.written.front());
}

}  // namespace

Commands list_commands() {
  return {
      {"blmove", 6, kBlockingWrite, kTwoKeys, lmove, WriteKind::consumes, custom_events(lmove_events)},
      {"blmpop", -5, kBlockingWrite, {.count_at = 2}, lmpop, WriteKind::consumes, custom_events(lmpop_events)},
      {"blpop", -3, kBlockingWrite, {1, -2, 1}, blocking_pop, WriteKind::consumes, change_event('l', "lpop")},
      {"brpop", -3, kBlockingWrite, {1, -2, 1}, blocking_pop, WriteKind::consumes, change_event('l', "rpop")},
      {"brpoplpush", 4, kBlockingWrite, kTwoKeys, lmove, WriteKind::consumes, custom_events(rpoplpush_events)},
      {"lindex", 3, kRead, kOneKey, lindex},
      {"linsert", 5, kWrite, kOneKey, linsert, WriteKind::appends, change_event('l', "linsert")},
      {"llen", 2, kRead, kOneKey, &count_members<List>},
      {"lmove", 5, kWrite, kTwoKeys, lmove, WriteKind::consumes, custom_events(lmove_events)},
      {"lmpop", -4, kWrite, {.count_at = 1}, lmpop, WriteKind::consumes, custom_events(lmpop_events)},
      {"lpop", -2, kWrite | Command::keeps_ttl, kOneKey, pop, WriteKind::consumes, change_event('l', "lpop")},
      {"lpos", -3, kRead, kOneKey, lpos},
      {"lpush", -3, kWrite | Command::keeps_ttl, kOneKey, push, WriteKind::appends, change_event('l', "lpush")},
      {"lpushx", -3, kWrite, kOneKey, push, WriteKind::appends, change_event('l', "lpush")},
      {"lrange", 4, kRead, kOneKey, lrange},
      {"lrem", 4, kWrite, kOneKey, lrem, WriteKind::consumes, change_event('l', "lrem")},
      {"lset", 4, kWrite, kOneKey, lset, WriteKind::adds, change_event('l', "lset")},
      {"ltrim", 4, kWrite, kOneKey, lrange, WriteKind::neutral, change_event('l', "ltrim")},
      {"rpop", -2, kWrite | Command::keeps_ttl, kOneKey, pop, WriteKind::consumes, change_event('l', "rpop")},
      {"rpoplpush", 3, kWrite, kTwoKeys, lmove, WriteKind::consumes, custom_events(rpoplpush_events)},
      {"rpush", -3, kWrite | Command::keeps_ttl, kOneKey, push, WriteKind::appends, change_event('l', "rpush")},
      {"rpushx", -3, kWrite, kOneKey, push, WriteKind::appends, change_event('l', "rpush")},
  };
}

}  // namespace cantle::respgate
