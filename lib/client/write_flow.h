// WriteFlow: what all writes have: an answer, and in a quorum table a number. Internal to lib/client.
#pragma once

#include <utility>

#include "lib/client/numbered_flow.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {

class WriteFlow : public NumberedFlow {
 protected:
  WriteFlow(Client& client, const std::string& table, base::Duration timeout, Done<model::WriteReply> done,
            const std::optional<Sequence>& sequence = {}, std::optional<size_t> dimensions = {})
      : NumberedFlow(client, table, timeout, sequence), dimensions_(dimensions), done_(std::move(done)) {}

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
  std::string complete(Request request, model::TxnSeq txnseq, uint32_t deadline_ms,
                       std::optional<uint64_t> before_ms = {}) {
    request.table = table_;
    request.txnseq = txnseq;
    request.hop = false;
    request.deadline_ms = deadline_ms;
    add_number(request);
    return encode_numbered(WithTableUuid<Request>{std::move(request), table_uuid_, before_ms});
  }
  const std::optional<model::Version>& newest_seen() const { return client_.newest_; }
  // To send what it says under other numbers may write it twice.
  bool may_be_new_writes() const {
    return !has_drawn_number() || !attempts_.maybe_happened() || client_.options_.retry.repeat_unknown;
  }
  // Others go on with it: this flow is over.
  Done<model::WriteReply> hand_over() {
    end_number();
    return std::move(done_);
  }

  // Completes a successful reply.
  virtual void finish(model::WriteReply&) const {}

  base::Status succeeded(std::string_view result) override {
    auto reply = wire::decode<model::WriteReply>(result);
    if (!reply) return unreadable(reply.error());
    acknowledged(std::move(*reply));
    return base::ok();
  }
  // It was acknowledged, whatever else the answer says.
  static base::Status unreadable(const base::Error& why) {
    return base::fail(base::Code::outcome_unknown, "unreadable acknowledgement: " + why.text);
  }
  void acknowledged(model::WriteReply&& reply) {
    client_.saw(reply.version);
    saw_lsn(reply.lsn.value);
    end_number();
    finish(reply);
    done_(std::move(reply));
  }
  void failed(const base::Error& error) override {
    end_number();
    done_(base::fail(error));
  }

  std::optional<size_t> dimensions_;

 private:
  template <class Request>
  struct WithTableUuid {
    Request request;
    model::TableUuid table_uuid;
    std::optional<uint64_t> before_ms;
    template <class Visitor>
    void each_field(Visitor&& visitor) const {
      request.each_field(visitor);
      visitor("table_uuid", table_uuid);
      visitor("before_ms", before_ms);
    }
  };

  model::TableUuid table_uuid_;
  Done<model::WriteReply> done_;
};

}  // namespace cantle::client
