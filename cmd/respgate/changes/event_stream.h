// EventStream: one token's messages and `expired` events, in the order of EventOrder. It performs that class's rounds.
#pragma once

#include "cmd/respgate/changes/change_feeds.h"
#include "cmd/respgate/changes/logic/event_order.h"
#include "cmd/respgate/pubsub/broker.h"

namespace cantle::respgate {

class EventStream : public std::enable_shared_from_this<EventStream> {
 public:
  using Messages = std::vector<Message>;

  // `classes` are the enabled event classes. `on_failure` must end the stream with flush().
  EventStream(Table table, Broker& broker, ChangeFeeds& feeds, const std::string& classes,
              std::function<void(const base::Error&)> on_failure)
      : table_(std::move(table)),
        broker_(broker),
        feeds_(feeds),
        classes_(classes),
        on_failure_(std::move(on_failure)) {}

  void add_record(Messages messages);
  void add_change(const model::WatchEvent& event);
  // Gives the broker all that it holds. Nothing is added afterwards.
  void flush();

 private:
  enum class Phase : uint8_t { idle, starting, awaiting_changes, awaiting_records, ended };

  void hold(const Messages& messages);
  void start_soon();
  void start_round();
  void try_end_round();
  void end_round();

  const Table table_;
  Broker& broker_;
  ChangeFeeds& feeds_;
  const std::string& classes_;
  std::function<void(const base::Error&)> on_failure_;
  EventOrder<Messages> order_;
  Phase phase_ = Phase::idle;
  model::Lsn last_record_{}, awaited_record_{};  // of the ordered message record, in the watch of the table
  size_t bytes_ = 0;
};

}  // namespace cantle::respgate
