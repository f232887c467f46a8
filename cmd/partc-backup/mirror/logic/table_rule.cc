#include "cmd/partc-backup/mirror/logic/table_rule.h"

#include "cmd/partc-backup/backup/logic/omission.h"

namespace cantle::proto::mirror {

namespace why = backup::omission;

TableDecision decide(const TableFacts& facts) {
  const auto leave = [](std::string_view reason) { return TableDecision{Action::leave, reason}; };
  const bool approved = facts.approved && !facts.push;
  const bool protect = !approved && (facts.copy == Copy::complete || facts.copy == Copy::partial);
  if (facts.source == Source::unselected) return leave(why::kUnselected);
  if (facts.source == Source::dropped) return leave(why::kDropped);
  if (facts.source == Source::vanished) return leave(why::kVanished);
  if (facts.source == Source::recreated && protect) return leave(why::kRecreated);
  if (facts.source == Source::diverged && protect) return leave(why::kTimeline);
  if (facts.push) return leave(why::kPush);
  if (facts.fenced && facts.source != Source::same) return leave(why::kStandby);
  if (facts.copy == Copy::opened && !approved) return leave(why::kOpened);
  if (facts.copy == Copy::foreign && !approved) return leave(why::kForeign);
  return {facts.copy == Copy::complete ? Action::resync : Action::copy};
}

bool is_loss(std::string_view reason) {
  return reason != why::kPush && reason != why::kUnselected && reason != why::kStandby && reason != why::kDropped;
}

}  // namespace cantle::proto::mirror
