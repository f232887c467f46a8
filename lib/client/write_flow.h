// WriteFlow: what all writes have: an answer, and in a quorum table a number. Internal to lib/client.
//
// Invariants
//   * The number is drawn when an attempt first goes to a quorum table, and then stays whatever is answered:
//   not_leader,
//     unavailable, another map.
//   * It is waited for until the write ends; then the next one of the client can have its place in the window.
//   * age_ms counts from the first attempt that may have happened: what was refused before was not written, and needs
//     no server that remembers it.
#pragma once

#include <algorithm>
#include <utility>

#include "lib/client/flow.h"
#include "lib/coord/format_survey.h"
#include "lib/io/loop.h"
#include "lib/model/expiry.h"
#include "lib/model/table_config.h"
#include "lib/model/unknown_method.h"
#include "lib/wire/codec.h"

namespace cantle::client {

class WriteFlow : public Flow {
 protected:
  WriteFlow(Client& client, const std::string& table, base::Duration timeout, Done<model::WriteReply> done,
            const std::optional<Sequence>& sequence, std::optional<size_t> dimensions)
      : Flow(client, table, Purpose::write, timeout),
        dimensions_(dimensions),
        sequence_(sequence),
        done_(std::move(done)) {
    if (sequence_) attempts_.repeatable();
  }

  // Directs the next attempt at the table that `map` describes. False: the flow has failed, because the keys would mean
  // something else in that table.
  bool use_table(const model::Metadata& map) {
    const size_t dimensions = model::dimensions(map.keyspace);
    if (dimensions_.value_or(dimensions) != dimensions) {
      give_up({base::Code::conflict, "table " + table_ + " was created again with keyspace " +
                                         std::string(to_string(map.keyspace)) + "; check the keys and retry"});
      return false;
    }
    dimensions_ = dimensions;
    table_uuid_ = map.table;
    return true;
  }

  // With what every write says.
  template <class Request>
  std::string complete(Request request, model::TxnSeq txnseq, uint32_t deadline_ms) {
    request.table = table_;
    request.txnseq = txnseq;
    request.hop = false;
    request.deadline_ms = deadline_ms;
    if constexpr (requires { request.after; })
      if (!of_quorum()) {  // a push table tells its writes by their versions
        request.version = attempts_.version();
        request.after = client_.newest_;
      }
    number();
    if (sequence_) {
      request.client = sequence_->client;
      request.series = sequence_->series;
      request.age_ms = sequence_->age_ms + age_ms();
    } else if (number_) {
      request.client = number_->client;
      request.series = number_->series;
      request.series_low = client_.lanes_.low(*number_);
      request.age_ms = age_ms();
    }
    return wire::encode(WithTableUuid<Request>{std::move(request), table_uuid_});
  }
  // To send what it says under other numbers may write it twice.
  bool may_be_new_writes() const {
    return !number_ || !attempts_.maybe_happened() || client_.options_.retry.repeat_unknown;
  }
  // Others go on with it: this flow is over.
  Done<model::WriteReply> hand_over() {
    end_number();
    return std::move(done_);
  }

  // Completes a successful reply.
  virtual void finish(model::WriteReply&) const {}

  std::optional<size_t> dimensions_;

 private:
  template <class Request>
  struct WithTableUuid {
    Request request;
    model::TableUuid table_uuid;
    template <class Visitor>
    void each_field(Visitor&& visitor) const {
      request.each_field(visitor);
      visitor("table_uuid", table_uuid);
    }
  };

  uint64_t age_ms() const {
    const auto elapsed = static_cast<uint64_t>(base::to_ms(client_.loop_.now() - sent_));
    return std::max<uint64_t>(elapsed, attempts_.maybe_happened() ? 1 : 0);  // it says that, too
  }
  void number() {
    if (!number_ && !sequence_ && of_quorum()) {
      number_ = client_.lanes_.draw();
      sent_ = client_.loop_.now();
      attempts_.repeatable();
    }
    if (!attempts_.maybe_happened()) sent_ = client_.loop_.now();
  }
  void end_number() {
    if (const auto number = std::exchange(number_, std::nullopt)) client_.lanes_.ended(*number);
  }

  base::Status succeeded(std::string_view result) override {
    auto reply = wire::decode<model::WriteReply>(result);
    // It was acknowledged, whatever else the answer says.
    if (!reply) return base::fail(base::Code::outcome_unknown, "unreadable acknowledgement: " + reply.error().text);
    client_.saw(reply->version);
    saw_lsn(reply->lsn.value);
    end_number();
    finish(*reply);
    done_(std::move(*reply));
    return base::ok();
  }
  void failed(const base::Error& error) override {
    if (attempts_.version()) client_.saw(*attempts_.version());
    end_number();
    auto reported = error;
    if (model::is_unknown_method(error) && method().ends_with(model::kTtlMethodSuffix)) {
      reported.text = "the server does not support TTLs; upgrade all servers, then run zkctl upgrade";
      reported.detail = coord::kFormatRefused;
    } else if (model::is_unknown_method(error)) {
      reported.text = "the server does not support the method " + std::string(method()) + "; upgrade all servers";
    }
    done_(base::fail(std::move(reported)));
  }

  const std::optional<Sequence> sequence_;  // replaces number_
  model::TableUuid table_uuid_;
  std::optional<Lanes::Number> number_;
  base::Instant sent_;  // the first attempt that may have happened, or else the last one
  Done<model::WriteReply> done_;
};

}  // namespace cantle::client
