// Lists.
#include <algorithm>

#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

void push_one(List& list, bool front, std::string value) {
  list.insert(front ? list.begin() : list.end(), std::move(value));
}

std::string pop_one(List& list, bool front) {
  auto value = std::move(front ? list.front() : list.back());
  front ? list.pop_front() : list.pop_back();
  return value;
}

Reply pop_many(List& list, bool front, int64_t count) {
  auto out = Reply::array();
  for (; count > 0 && !list.empty(); --count) out.add(Reply::bulk(pop_one(list, front)));
  return out;
}

Outcome push(const Call& call) {
  TRY_ASSIGN(auto* list, call.view.open<List>(call.key()));
  if (list->empty() && call.command.name.ends_with('x')) return Reply::integer(0);
  for (const auto& value : std::span(call.args).subspan(2)) push_one(*list, call.command.name[0] == 'l', value);
  return changed_count(call, list->size());
}

Outcome pop(const Call& call) {
  if (call.args.size() > 3) return arity_error(call.command.name);
  const bool counted = call.args.size() == 3, front = call.command.name[0] == 'l';
  TRY_ASSIGN(const auto count, counted ? count_arg(call.args[2]) : 1);
  TRY_ASSIGN(auto* list, call.view.find<List>(call.key()));
  if (list == nullptr) return counted ? Reply::null_array() : Reply::null();
  if (count > 0) call.view.changed(call.key());
  return counted ? pop_many(*list, front, count) : Reply::bulk(pop_one(*list, front));
}

Outcome lmpop(const Call& call) {
  TRY_ASSIGN(const auto request, multi_pop_args(call.args, "left", "right"));
  for (const auto& key : request.keys) {
    TRY_ASSIGN(auto* list, call.view.find<List>(key));
    if (list == nullptr) continue;
    call.view.changed(key);
    return Reply::array({Reply::bulk(key), pop_many(*list, request.from_front, request.count)});
  }
  return Reply::null_array();
}

// Null if the index is out of range.
base::Result<std::string*> element_at(List& list, const std::string& arg) {
  TRY_ASSIGN(auto index, integer_arg(arg));
  if (index < 0) index += std::ssize(list);
  return index >= 0 && index < std::ssize(list) ? &list[index] : nullptr;
}

Outcome lindex(const Call& call) {
  TRY_ASSIGN(auto* list, call.view.find<List>(call.key()));
  if (list == nullptr) return Reply::null();
  TRY_ASSIGN(const auto* element, element_at(*list, call.args[2]));
  return Reply::bulk_or_null(element);
}

Outcome lset(const Call& call) {
  TRY_ASSIGN(auto* list, call.view.find<List>(call.key()));
  if (list == nullptr) return refuse("no such key");
  TRY_ASSIGN(auto* element, element_at(*list, call.args[2]));
  if (element == nullptr) return refuse("index out of range");
  *element = call.args[3];
  call.view.changed(call.key());
  return Reply::ok();
}

// LRANGE and LTRIM.
Outcome lrange(const Call& call) {
  TRY_ASSIGN(const auto start, integer_arg(call.args[2]));
  TRY_ASSIGN(const auto stop, integer_arg(call.args[3]));
  TRY_ASSIGN(auto* list, call.view.open<List>(call.key()));
  const auto range = slice(start, stop, list->size());
  if (call.command.name == "lrange") return Reply::bulks(List(list->begin() + range.begin, list->begin() + range.end));
  if (!list->empty()) call.view.changed(call.key());
  list->resize(range.end);
  list->erase(list->begin(), list->begin() + range.begin);
  return Reply::ok();
}

Outcome lrem(const Call& call) {
  TRY_ASSIGN(const auto count, integer_arg(call.args[2]));
  TRY_ASSIGN(auto* list, call.view.open<List>(call.key()));
  const bool forward = count >= 0;
  List kept;
  int64_t removed = 0;
  while (!list->empty()) {
    auto value = pop_one(*list, forward);
    if (value == call.args[3] && (count == 0 || (forward ? removed : -removed) != count))
      ++removed;
    else
      push_one(kept, !forward, std::move(value));
  }
  *list = std::move(kept);
  return changed_count(call, removed);
}

Outcome linsert(const Call& call) {
  const bool after = is_word(call.args[2], "after");
  if (!after && !is_word(call.args[2], "before")) return syntax_error();
  TRY_ASSIGN(auto* list, call.view.find<List>(call.key()));
  if (list == nullptr) return Reply::integer(0);
  const auto pivot = std::find(list->begin(), list->end(), call.args[3]);
  if (pivot == list->end()) return Reply::integer(-1);
  list->insert(pivot + int{after}, call.args[4]);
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
  const auto size = std::ssize(*list);
  auto out = Reply::array();
  auto skip = std::abs(options.rank) - 1;
  for (int64_t i = 0; i < size && (options.maxlen == 0 || i < options.maxlen); ++i) {
    const auto index = options.rank > 0 ? i : size - 1 - i;
    if ((*list)[index] != call.args[2] || skip-- > 0) continue;
    if (options.count < 0) return Reply::integer(index);
    out.add(Reply::integer(index));
    if (std::ssize(out.items) == options.count) break;
  }
  return options.count < 0 ? Reply::null() : out;
}

base::Result<bool> is_left(const std::string& arg) {
  if (!is_word(arg, "left") && !is_word(arg, "right")) return syntax_error();
  return is_word(arg, "left");
}

Outcome lmove(const Call& call) {
  TRY_ASSIGN(const bool from_front, call.args.size() > 3 ? is_left(call.args[3]) : false);
  TRY_ASSIGN(const bool to_front, call.args.size() > 3 ? is_left(call.args[4]) : true);
  call.view.entry(call.args[2]);  // fetches both keys together
  TRY_ASSIGN(auto* source, call.view.find<List>(call.key()));
  if (source == nullptr) return Reply::null();
  TRY_ASSIGN(auto* target, call.view.open<List>(call.args[2]));
  auto value = pop_one(*source, from_front);
  push_one(*target, to_front, value);
  call.view.changed(call.key());
  call.view.changed(call.args[2]);
  return Reply::bulk(std::move(value));
}

}  // namespace

Commands list_commands() {
  return {
      {"lindex", 3, kRead, kOneKey, lindex},
      {"linsert", 5, kWrite, kOneKey, linsert},
      {"llen", 2, kRead, kOneKey, &count_members<List>},
      {"lmove", 5, kWrite, kTwoKeys, lmove},
      {"lmpop", -4, kWrite, {.count_at = 1}, lmpop},
      {"lpop", -2, kWrite, kOneKey, pop},
      {"lpos", -3, kRead, kOneKey, lpos},
      {"lpush", -3, kWrite, kOneKey, push},
      {"lpushx", -3, kWrite, kOneKey, push},
      {"lrange", 4, kRead, kOneKey, lrange},
      {"lrem", 4, kWrite, kOneKey, lrem},
      {"lset", 4, kWrite, kOneKey, lset},
      {"ltrim", 4, kWrite, kOneKey, lrange},
      {"rpop", -2, kWrite, kOneKey, pop},
      {"rpoplpush", 3, kWrite, kTwoKeys, lmove},
      {"rpush", -3, kWrite, kOneKey, push},
      {"rpushx", -3, kWrite, kOneKey, push},
  };
}

}  // namespace cantle::respgate
