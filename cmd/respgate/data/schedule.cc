#include "cmd/respgate/data/schedule.h"

#include "lib/common/base/bytes.h"

namespace cantle::respgate {

namespace {

std::string visit_key(const Schedule::Visit& visit) {
  std::string key;
  base::put_u64_be(key, visit.at_ms);
  base::put_u64_be(key, visit.ticket);
  return key;
}

}  // namespace

int64_t Schedule::first_ms() const {
  if (size() == 0) return 0;
  const auto first = trees_[0].at(0);
  return decode(first.key, first.value).at_ms;
}

void Schedule::add(const Visit& visit) {
  std::string value;
  base::put_u64_be(value, visit.wait_ms);
  trees_[0].put(visit_key(visit), value.append(visit.key));
}

void Schedule::erase(const Visit& visit) { trees_[0].erase(visit_key(visit)); }

std::vector<Schedule::Visit> Schedule::list_after(const Visit& last, uint64_t limit) const {
  std::vector<Visit> visits;
  const auto begin = trees_[0].lower_bound(visit_key(last) + '\0');
  trees_[0].visit(begin, begin + limit, Direction::forward, [&](std::string_view key, std::string_view value) {
    visits.push_back(decode(key, value));
    return true;
  });
  return visits;
}

std::vector<Schedule::Visit> Schedule::take_due(int64_t now_ms, uint64_t limit) {
  std::vector<Visit> due;
  trees_[0].visit(0, limit, Direction::forward, [&](std::string_view key, std::string_view value) {
    auto visit = decode(key, value);
    if (visit.at_ms > now_ms) return false;
    due.push_back(std::move(visit));
    return true;
  });
  trees_[0].erase_range(0, due.size());
  return due;
}

std::string Schedule::save_head(const PageTarget& target) {
  metadata_.clear();
  base::put_u64_be(metadata_, first_ms());
  return Collection::save_head(target);
}

Schedule::Visit Schedule::decode(std::string_view key, std::string_view value) const {
  constexpr size_t kNumber = sizeof(uint64_t);
  if (key.size() != 2 * kNumber || value.size() <= kNumber) trees_[0].damaged();
  return {static_cast<int64_t>(base::get_u64_be(key.data())), base::get_u64_be(key.data() + kNumber),
          static_cast<int64_t>(base::get_u64_be(value.data())), std::string(value.substr(kNumber))};
}

}  // namespace cantle::respgate
