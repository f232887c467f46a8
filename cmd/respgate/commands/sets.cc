// Sets: commands for single members.
#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

Outcome sadd(const Call& call) {
  TRY_ASSIGN(auto* members, call.view.open<Set>(call.key()));
  const size_t before = members->size();
  const auto added = std::span(call.args).subspan(2);
  Budget budget(call.view);
  for (size_t i = 0; i < added.size(); ++i) {
    budget.step();
    members->prefetch(batch_at(added, i));
    members->insert(added[i]);
  }
  return changed_count(call, members->size() - before);
}

Outcome smembers(const Call& call) {
  TRY_ASSIGN(const auto* members, call.view.open<Set>(call.key()));
  return set_reply(call.view, *members);
}

Outcome smove(const Call& call) {
  const auto& member = call.args[3];
  TRY_ASSIGN(auto* source, call.view.find<Set>(call.key()));
  if (source == nullptr) return Reply::integer(0);
  TRY_ASSIGN(auto* target, call.view.open<Set>(call.args[2]));
  if (source == target) return Reply::integer(source->contains(member));
  if (!source->erase(member)) return Reply::integer(0);
  if (target->insert(member)) call.view.changed(call.args[2]);
  return changed_count(call, 1);
}

// Workers announce themselves in a set when they start. A large set is data, or a queue.
WriteKind sadd_kind(const Call& call) {
  constexpr size_t kRegistryMembersMax = 10'000;
  if (call.args.size() != 3) return WriteKind::adds;
  const auto* members = call.view.find<Set>(call.key()).value_or(nullptr);
  return members != nullptr && members->size() <= kRegistryMembersMax ? WriteKind::registers : WriteKind::adds;
}

// The destination is not written if it already has the member.
void smove_events(EventList& list) {
  list.add_change('s', "srem", list.written.back());
  if (list.written.size() > 1) list.add('s', "sadd", list.written.front());
}

}  // namespace

Commands set_commands() {
  return {
      {"sadd", -3, kWrite | Command::keeps_ttl | Command::member, kOneKey, sadd, sadd_kind, change_event('s', "sadd")},
      {"scard", 2, kRead, kOneKey, &count_members<Set>},
      {"sismember", 3, kRead | Command::member, kOneKey, &look_up_member<Set, membership<Set>>},
      {"smembers", 2, kRead, kOneKey, smembers},
      {"smismember", -3, kRead, kOneKey, &look_up_members<Set, membership<Set>>},
      {"smove", 4, kWrite, kTwoKeys, smove, WriteKind::consumes, custom_events(smove_events)},
      {"srem", -3, kWrite | Command::keeps_ttl | Command::member, kOneKey, &remove_members<Set>, WriteKind::consumes,
       change_event('s', "srem")},
  };
}

}  // namespace cantle::respgate
