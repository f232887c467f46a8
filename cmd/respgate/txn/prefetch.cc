#include "cmd/respgate/txn/prefetch.h"

#include "cmd/respgate/commands/arguments.h"

namespace cantle::respgate {

namespace {
constexpr size_t kPrefetchCommandsPerCheck = 1024;
}

bool is_blind_write(const Command& command, const Args& args) {
  return command.has(Command::blind) && (command.blind_if == nullptr || command.blind_if(args));
}

void Prefetch::add(const Command& command, const Args& args, uint8_t db) {
  if (++commands_ % kPrefetchCommandsPerCheck == 0) workspace_.check_time();
  const bool blind = is_blind_write(command, args);
  bool is_destination = command.has(Command::stores);
  for (const auto at : command.key_positions(args)) {
    auto key = locate_key(db, args[at]);
    const bool whole = !std::exchange(is_destination, false) && !command.has(Command::metadata);
    if (blind) overwritten_.insert(key);
    if (overwritten_.contains(key)) continue;
    add_member(key, command, args);
    keys_.push_back({std::move(key), whole});
  }
}

// A command with many members prefetches them itself.
void Prefetch::add_member(const std::string& key, const Command& command, const Args& args) {
  if (command.has(Command::member)) {
    members_[key].members.push_back(args[2]);
  } else if (command.has(Command::scored_member)) {
    members_[key].scored.push_back(args.back());
    members_[key].scores.push_back(score_arg(args[args.size() - 2]).value_or(0));
  }
}

void Prefetch::run() {
  workspace_.prefetch(std::move(keys_));
  for (const auto& [key, wanted] : members_) {
    if (wanted.members.size() + wanted.scored.size() < 2) continue;
    const auto& value = workspace_.load(key).entry.value;
    if (tree_of(value) == 0) continue;
    if (const auto* hash = std::get_if<Hash>(&value)) hash->prefetch(wanted.members);
    if (const auto* set = std::get_if<Set>(&value)) set->prefetch(wanted.members);
    if (const auto* sorted = std::get_if<SortedSet>(&value)) {
      sorted->prefetch(wanted.members);
      sorted->prefetch_changes(wanted.scored, wanted.scores);
    }
  }
}

}  // namespace cantle::respgate
