// EventOrder: puts each expiry among the events of its key's writes.
//
// Expiries come from the log of the key's partition, and the other events from the message records, so either can
// arrive first. It works in rounds. After begin_round(), wait until every earlier change of the returned keys has been
// added, and with `has_expiries` every earlier record. Then call end_round().
//
// Each record stands for one write of each of its keys. So if n writes have followed an expiry, the last n records of
// that key follow it too. Writes without events can only make an expiry come earlier.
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
  };
  struct Round {
    std::set<std::string> keys{};
    bool has_expiries = false;
  };

  bool empty() const { return records_.empty() && expiries_.empty(); }
  void add_record(Record record) { records_.push_back(std::move(record)); }
  void add_expiry(const std::string& key, Events events) {
    by_key_[key].push_back(next_expiry_);
    expiries_[next_expiry_++] = {key, std::move(events)};
  }
  void add_write(const std::string& key) {
    if (const auto held = by_key_.find(key); held != by_key_.end())
      for (const auto number : held->second) ++expiries_.at(number).later_writes;
  }

  Round begin_round() {
    round_records_ = records_.size();
    round_expiries_ = next_expiry_;
    Round round{.has_expiries = !expiries_.empty()};
    for (const auto& record : records_) round.keys.insert(record.heard.begin(), record.heard.end());
    return round;
  }

  std::vector<Events> end_round() {
    std::vector<Events> ready;
    std::map<std::string, size_t> left;  // records of the round, by key with an expiry
    for (size_t i = 0; i < round_records_; ++i)
      for (const auto& key : records_[i].keys)
        if (by_key_.contains(key)) ++left[key];
    for (; round_records_ > 0; --round_records_, records_.pop_front()) {
      for (const auto& key : records_.front().keys)
        if (const auto count = left.find(key); count != left.end()) release_followed(key, count->second--, ready);
      ready.push_back(std::move(records_.front().events));
    }
    std::set<std::string> awaited;  // the next round places their expiries
    for (const auto& record : records_) awaited.insert(record.keys.begin(), record.keys.end());
    for (auto next = expiries_.begin(); next != expiries_.end() && next->first < round_expiries_;)
      if (const auto key = (next++)->second.key; !awaited.contains(key)) release_oldest(key, ready);
    return ready;
  }

 private:
  struct Expiry {
    std::string key{};
    Events events{};
    size_t later_writes = 0;
  };

  void release_followed(const std::string& key, size_t writes, std::vector<Events>& ready) {
    while (by_key_.contains(key) && expiries_.at(by_key_.at(key).front()).later_writes >= writes)
      release_oldest(key, ready);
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
