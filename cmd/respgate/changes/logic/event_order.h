// EventOrder: puts each expiry among the events of its key's writes.
//
// Expiries come from the log of the key's partition, and the other events from the message records, so either can
// arrive first. It works in rounds. After begin_round(), read a Cut of each key in `uncertain`. Then wait until every
// earlier change of `keys` has been added, and with `has_expiries` every earlier record. Then call end_round().
//
// Each record stands for one write of each of its keys. So if n writes have followed an expiry at the instant of a Cut,
// the key's last n records at that instant follow it too. A command without events adds a marker to keep
// this count right; see mark_write(). Other writes without a record can only make an expiry come earlier.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace cantle::respgate {

template <class Events>
class EventOrder {
 public:
  struct Record {
    Events events{};
    std::set<std::string> keys{};   // that it has events of
    std::set<std::string> heard{};  // those of them whose events have a subscriber
    uint64_t lsn = 0;
  };
  struct Round {
    std::set<std::string> keys{};
    std::set<std::string> uncertain{};  // those with both an expiry and a record
    bool has_expiries = false;
  };
  // The ends of a key's log and of the records' log at one instant.
  struct Cut {
    uint64_t key_lsn = 0, record_lsn = 0;
  };
  using Cuts = std::map<std::string, Cut>;

  bool empty() const { return records_.empty() && expiries_.empty(); }
  void add_record(Record record) { records_.push_back(std::move(record)); }
  void add_expiry(const std::string& key, Events events) {
    by_key_[key].push_back(next_expiry_);
    expiries_[next_expiry_++] = {key, std::move(events)};
  }
  void add_write(const std::string& key, uint64_t lsn) {
    if (const auto held = by_key_.find(key); held != by_key_.end())
      for (const auto number : held->second) expiries_.at(number).later_writes.push_back(lsn);
  }

  Round begin_round() {
    round_records_ = records_.size();
    round_expiries_ = next_expiry_;
    Round round{.has_expiries = !expiries_.empty()};
    for (const auto& record : records_) {
      round.keys.insert(record.heard.begin(), record.heard.end());
      for (const auto& key : record.keys)
        if (by_key_.contains(key)) round.uncertain.insert(key);
    }
    round.keys.insert(round.uncertain.begin(), round.uncertain.end());
    return round;
  }

  // A record whose place depends on a missing Cut waits for the next round.
  std::vector<Events> end_round(const Cuts& cuts) {
    std::vector<Events> ready;
    std::map<std::string, size_t> left;  // the records up to each Cut
    for (const auto& record : records_)
      for (const auto& key : record.keys)
        if (const auto cut = cuts.find(key); cut != cuts.end() && record.lsn <= cut->second.record_lsn) ++left[key];
    const auto lacks_cut = [&](const std::string& key) { return !cuts.contains(key) && writes_after_expiry(key) > 0; };
    for (; round_records_ > 0 && std::ranges::none_of(records_.front().keys, lacks_cut); --round_records_) {
      for (const auto& key : records_.front().keys)
        if (const auto count = left.find(key); count != left.end() && count->second > 0)
          release_followed(key, cuts.at(key), count->second--, ready);
      ready.push_back(std::move(records_.front().events));
      records_.pop_front();
    }
    std::set<std::string> awaited;  // the next round places their expiries
    for (const auto& record : records_) awaited.insert(record.keys.begin(), record.keys.end());
    for (auto next = expiries_.begin(); next != expiries_.end() && next->first < round_expiries_;)
      if (const auto key = (next++)->second.key; !awaited.contains(key)) release_oldest(key, ready);
    return ready;
  }

  // Returns everything, in the order that is most likely right.
  std::vector<Events> flush() {
    Cuts cuts;
    for (const auto& key : begin_round().uncertain) cuts[key] = {UINT64_MAX, UINT64_MAX};
    return end_round(cuts);
  }

 private:
  struct Expiry {
    std::string key{};
    Events events{};
    std::vector<uint64_t> later_writes{};  // their LSNs, ascending
  };

  // For the key's oldest expiry.
  size_t writes_after_expiry(const std::string& key, uint64_t until_lsn = UINT64_MAX) const {
    const auto held = by_key_.find(key);
    if (held == by_key_.end()) return 0;
    const auto& writes = expiries_.at(held->second.front()).later_writes;
    return static_cast<size_t>(std::ranges::upper_bound(writes, until_lsn) - writes.begin());
  }
  void release_followed(const std::string& key, const Cut& cut, size_t records, std::vector<Events>& ready) {
    while (writes_after_expiry(key, cut.key_lsn) >= records) release_oldest(key, ready);
  }
  void release_oldest(const std::string& key, std::vector<Events>& ready) {
    auto& numbers = by_key_.at(key);
    ready.push_back(std::move(expiries_.extract(numbers.front()).mapped().events));
    numbers.pop_front();
    if (numbers.empty()) by_key_.erase(key);
  }

  std::deque<Record> records_;
  std::map<uint64_t, Expiry> expiries_;  // by number, in order of arrival
  std::map<std::string, std::deque<uint64_t>> by_key_;
  uint64_t next_expiry_ = 0, round_expiries_ = 0;
  size_t round_records_ = 0;
};

}  // namespace cantle::respgate
