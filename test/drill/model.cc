#include "test/drill/model.h"

#include <algorithm>

#include "cmd/partc-backup/backup/time_text.h"

namespace cantle::drill {

// A mark's time is read during one of its rounds, which can take this long.
constexpr WallMs kMarkRoundMs = 2000;

WriteId Model::add(Write write) {
  writes_.push_back(std::move(write));
  return writes_.size() - 1;
}

void Model::end(WriteId id, Write::Outcome outcome, WallMs now) {
  auto& ended = writes_.at(id);
  ended.outcome = outcome;
  ended.ended = now;
  if (outcome == Write::Outcome::acknowledged) histories_[{ended.site, ended.table}].required_since.emplace(id, now);
}

void Model::abandon(Site site, WallMs now) {
  for (auto& sent : writes_)
    if (sent.site == site) sent.ended = std::min(sent.ended, now);
}

const Model::History& Model::history(Site site, const std::string& table) const {
  static const History none;
  const auto found = histories_.find({site, table});
  return found == histories_.end() ? none : found->second;
}

WriteIds Model::required(Site site, const std::string& table, WallMs at, WallMs until) const {
  WriteIds ids;
  for (const auto& [id, since] : history(site, table).required_since)
    if (since < at) ids.insert(ids.end(), id);
  for (const auto& [id, period] : history(site, table).lost)
    if (period.includes(at) && until < period.until) ids.insert(id);
  return ids;
}

void Model::keep(Site site, const std::string& table, const Contents& contents, WallMs now) {
  auto& since = histories_[{site, table}].required_since;
  for (const auto id : contents.writes) since.try_emplace(id, now);
}

void Model::describe_primary(Site site, const std::string& table, const Contents& contents, WallMs began) {
  forget_description(site, table, began);
  histories_[{site, table}].descriptions.emplace_back(contents, Period{began});
}

void Model::forget_description(Site site, const std::string& table, WallMs at) {
  for (auto& [contents, period] : histories_[{site, table}].descriptions) period.until = std::min(period.until, at);
}

void Model::lose(Site site, const std::string& table, WallMs at, const std::function<bool(WriteId)>& selected) {
  auto& past = histories_[{site, table}];
  std::erase_if(past.required_since, [&](const auto& entry) {
    if (!selected(entry.first)) return false;
    past.lost.emplace_back(entry.first, Period{entry.second, at});
    return true;
  });
}

void Model::disturb(Site site, const std::string& table, WallMs began, WallMs now) {
  forget_description(site, table, began);
  histories_[{site, table}].disturbances.push_back({began, now});
}

bool Model::disturbed_since(Site site, const std::string& table, WallMs since) const {
  return std::ranges::any_of(history(site, table).disturbances, [&](const Period& p) { return p.until >= since; });
}

// Tables are copied between the sites, so a disturbance at either one counts.
bool Model::may_be_partial(WriteId id, WallMs at) const {
  for (const Site site : {0, 1})
    for (const auto part : {id, id ^ 1})
      for (const auto& period : history(site, write(part).table).disturbances)
        if (period.from <= at && write(id).sent <= period.until) return true;
  return false;
}

std::string Model::text(WriteId id) const {
  const auto& w = write(id);
  const bool acknowledged = w.outcome == Write::Outcome::acknowledged;
  return "write " + std::to_string(id) + " (" + w.table + " " + w.key +
         (acknowledged ? ", acknowledged by " : ", sent to ") + kSiteNames[w.site] + " at " +
         backup::instant_text(acknowledged ? w.ended : w.sent) + ")";
}

void Model::check_has(const std::string& what, const WriteIds& found, const WriteIds& wanted) const {
  std::vector<WriteId> missing;
  std::ranges::set_difference(wanted, found, std::back_inserter(missing));
  if (!missing.empty())
    throw Violation(what + " lacks " + std::to_string(missing.size()) + " of " + std::to_string(wanted.size()) +
                    " writes, and no command reported that; the first is " + text(missing.front()));
  for (const auto id : found)
    if (write(id).outcome == Write::Outcome::refused) throw Violation(what + " has the refused " + text(id));
}

void Model::check_instant(const std::string& what, const Tables& copy, Site source, WallMs at, WallMs latest) const {
  const auto name = what + " at " + backup::instant_text(at);
  for (const auto& [table, contents] : copy) {
    check_has(name, contents.writes, required(source, table, at, latest));
    for (const auto id : contents.writes) {
      if (write(id).sent > latest + kMarkRoundMs) throw Violation(name + " has the later " + text(id));
      const auto other = copy.find(write(id ^ 1).table);
      if (other != copy.end() && !other->second.writes.contains(id ^ 1) && !may_be_partial(id, latest))
        throw Violation(name + " has part of a transaction: it lacks " + text(id ^ 1));
    }
    for (const auto& [original, period] : history(source, table).descriptions) {
      if (!period.includes(at) || !period.includes(latest)) continue;
      if (contents.option != original.option)
        throw Violation(name + ": " + table + " has the option '" + contents.option + "', not '" + original.option +
                        "'");
      for (const auto id : contents.writes)
        if (write(id).outcome == Write::Outcome::acknowledged && write(id).ended < period.from &&
            !original.writes.contains(id))
          throw Violation(name + " has " + text(id) + ", which " + kSiteNames[source] + " no longer had");
    }
  }
}

}  // namespace cantle::drill
