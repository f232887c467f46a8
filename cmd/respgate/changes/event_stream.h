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

  void add_record(Messages messages, model::Lsn lsn);  // the LSN is 0 unless it is the ordered record
  void add_change(const model::WatchEvent& event);
  // Gives the broker all that it holds. Nothing is added afterwards.
  void flush();

 private:
  enum class Phase : uint8_t { idle, starting, reading, awaiting_changes, awaiting_records, ended };
  struct Held {
    Messages messages{};
    std::string long_key{};  // if set, it is the expiry of this digest key, whose messages need its name
  };
  struct LongName {
    std::string name{};  // empty until it is known
    size_t expiries = 0;
    bool requested = false;
  };
  using Order = EventOrder<Held>;
  using OnRead = std::function<void(EventStream&, const Snapshot&)>;

  Messages expiry_messages(const std::string& key, std::string_view name) const;
  void learn_name(const std::string& key, std::string_view name);
  void hold(size_t bytes);
  void start_soon();
  void start_round();
  void read_names();
  void read_cuts();
  client::Done<Snapshot> begin_read(OnRead on_read);
  void await_changes();
  void try_end_round();
  void end_round();
  void deliver(std::vector<Held> ready);

  const Table table_;
  Broker& broker_;
  ChangeFeeds& feeds_;
  const std::string& classes_;
  std::function<void(const base::Error&)> on_failure_;
  Order order_;
  Order::Round round_;
  Order::Cuts cuts_;
  std::map<std::string, LongName> long_names_;  // by the stored keys of held expiries
  Phase phase_ = Phase::idle;
  model::Lsn last_record_{}, awaited_record_{};  // of the ordered message record, in the watch of the table
  size_t bytes_ = 0, reads_ = 0;
};

}  // namespace cantle::respgate
