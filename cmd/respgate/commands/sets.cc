// Sets: commands for single members.
#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

Outcome sadd(const Call& call) {
  TRY_ASSIGN(auto* members, call.view.open<Set>(call.key()));
  const size_t before = members->size();
  members->insert(call.args.begin() + 2, call.args.end());
  return changed_count(call, members->size() - before);
}

Outcome smembers(const Call& call) {
  TRY_ASSIGN(const auto* members, call.view.open<Set>(call.key()));
  return Reply::bulks(*members, Reply::Kind::set);
}

Outcome smismember(const Call& call) {
  TRY_ASSIGN(const auto* members, call.view.open<Set>(call.key()));
  auto out = Reply::array();
  for (const auto& member : std::span(call.args).subspan(2)) out.add(Reply::integer(members->contains(member)));
  return out;
}

Outcome smove(const Call& call) {
  const auto& member = call.args[3];
  call.view.entry(call.args[2]);  // fetches both keys together
  TRY_ASSIGN(auto* source, call.view.find<Set>(call.key()));
  if (source == nullptr) return Reply::integer(0);
  TRY_ASSIGN(auto* target, call.view.open<Set>(call.args[2]));
  if (source == target) return Reply::integer(source->contains(member));
  const size_t moved = source->erase(member);
  if (moved > 0 && target->insert(member).second) call.view.changed(call.args[2]);
  return changed_count(call, moved);
}

}  // namespace

Commands set_commands() {
  return {
      {"sadd", -3, kWrite, kOneKey, sadd},
      {"scard", 2, kRead, kOneKey, &count_members<Set>},
      {"sismember", 3, kRead, kOneKey, &has_member<Set>},
      {"smembers", 2, kRead, kOneKey, smembers},
      {"smismember", -3, kRead, kOneKey, smismember},
      {"smove", 4, kWrite, kTwoKeys, smove},
      {"srem", -3, kWrite, kOneKey, &remove_members<Set>},
  };
}

}  // namespace cantle::respgate
