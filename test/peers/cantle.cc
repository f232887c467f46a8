// cantle's protocol (cantle-protocol(7)).
#include <algorithm>

#include "lib/common/base/random.h"
#include "lib/client/lanes.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/frame.h"
#include "test/peers/protocols.h"

namespace cantle::peers {
namespace {

class Cantle : public Protocol {
 public:
  Cantle(std::string table, Read read, size_t value_size)
      : table_(std::move(table)), values_(value_size), read_(read) {}

  void request(Op op, uint64_t key, uint32_t tag, std::string* out) override {
    params_.clear();
    wire::Writer w(params_);
    w.map(op == Op::put ? 6 : read_ == Read::session ? 4 : 3);
    w.str("table");
    w.str(table_);
    w.str("key");
    w.bin_head(kKeySize);
    append_key(params_, key);
    if (op == Op::put) {
      const auto number = draw_number(tag);
      w.str("value");
      w.bin(values_.next());
      w.str("client");
      w.uint(number.client);
      w.str("series");
      w.uint(number.series);
      w.str("series_low");
      w.uint(lanes_.low(number));
    } else {
      w.str("level");
      w.uint(static_cast<uint64_t>(read_ == Read::session ? model::Level::session : model::Level::linearizable));
      if (read_ == Read::session) {
        w.str("session");
        w.uint(1);
      }
    }
    wire::append_request(*out, tag, op == Op::put ? "put" : "get", params_);
  }

  bool scan(uint64_t key, uint32_t length, uint32_t tag, std::string* out) override {
    model::ScanRequest request;
    request.table = table_;
    append_key(request.begin, key);
    append_key(request.end, key + length);
    request.limit = length;
    request.level = model::Level::linearizable;
    wire::append_request(*out, tag, "scan", wire::encode(request));
    return true;
  }

  base::Status take(std::string_view bytes, std::vector<uint32_t>* done, std::string*) override {
    in_.append(bytes);
    std::string_view rest = in_;
    wire::Frame frame;
    while (true) {
      wire::FrameScanner scanner;
      const auto scan = scanner.scan(rest, &frame);
      if (scan == wire::Scan::malformed) return base::fail(base::Code::malformed, "cantle: a malformed frame");
      if (scan == wire::Scan::incomplete) break;
      rest.remove_prefix(frame.size);
      if (!frame.error.empty()) {
        auto error = wire::decode_error(frame.error);
        if (error.code != base::Code::overloaded) return base::fail(std::move(error));
        // It did not happen, and is asked with a new number: held meanwhile, the old one would be too far back.
        end_number(frame.msgid);
        refused.push_back({frame.msgid, std::max<uint32_t>(error.retry_after_ms, 1) / 1e3});
        continue;
      }
      TRY(check_result(frame.result));
      end_number(frame.msgid);
      done->push_back(frame.msgid);
    }
    in_.erase(0, in_.size() - rest.size());
    return base::ok();
  }

 protected:
  virtual base::Status check_result(std::string_view) const { return base::ok(); }
  client::Lanes::Number draw_number(uint32_t tag) {
    under_way_.resize(std::max<size_t>(under_way_.size(), tag + 1));
    return under_way_[tag].emplace(lanes_.draw());
  }
  void add_number(uint32_t tag, model::TxnRequest& txn) {
    const auto number = draw_number(tag);
    txn.client = number.client;
    txn.series = number.series;
    txn.series_low = lanes_.low(number);
  }
  void end_number(uint32_t tag) {
    if (tag >= under_way_.size() || !under_way_[tag]) return;
    lanes_.ended(*under_way_[tag]);
    under_way_[tag].reset();
  }

  std::string table_, params_, in_;
  Values values_;
  Read read_;
  base::SystemRandom random_;
  // Replies arrive in any order, so one client ID is not enough: a slow write would fall out of its window.
  client::Lanes lanes_{random_};
  std::vector<std::optional<client::Lanes::Number>> under_way_;  // by tag
};

class CantleTxn : public Cantle {
 public:
  CantleTxn(const std::string& first, std::string second)
      : Cantle(first, Read::linearizable, 0), second_(std::move(second)) {}

  void request(Op op, uint64_t key, uint32_t tag, std::string* out) override {
    model::TxnRequest txn;
    txn.ops.resize(op == Op::put ? 2 : kTxnReadKeys);
    for (size_t i = 0; i < txn.ops.size(); i++) {
      txn.ops[i].op = op == Op::put ? model::TxnOpKind::incr : model::TxnOpKind::get;
      txn.ops[i].table = i % 2 == 0 ? table_ : second_;
      append_key(txn.ops[i].key, txn_key(op, key, i));
    }
    if (op == Op::put) {
      txn.ops[0].by = -1;
      add_number(tag, txn);
    }
    wire::append_request(*out, tag, "txn", wire::encode(txn));
  }

 private:
  base::Status check_result(std::string_view result) const override {
    TRY_ASSIGN(const auto reply, wire::decode<model::TxnReply>(result));
    const auto found = [](const model::TxnValue& value) { return value.found; };
    if (reply.committed && std::all_of(reply.values.begin(), reply.values.end(), found)) return base::ok();
    return base::fail(base::Code::condition_failed, "cantle: a transaction failed or missed a key");
  }

  std::string second_;
};

class CantleStock final : public CantleTxn {
 public:
  explicit CantleStock(const std::string& table) : CantleTxn(table, table) {}

  void request(Op op, uint64_t key, uint32_t tag, std::string* out) override {
    using Kind = model::TxnOpKind;
    model::TxnRequest txn;
    if (op == Op::get)
      txn.ops = {{.op = Kind::put, .table = table_, .key = stock_key(key), .value = kStock}};
    else
      txn.ops = {{.op = Kind::compare, .table = table_, .key = stock_key(key), .min = 1},
                 {.op = Kind::incr, .table = table_, .key = stock_key(key), .by = -1}};
    add_number(tag, txn);
    wire::append_request(*out, tag, "txn", wire::encode(txn));
  }
};

}  // namespace

MakeProtocol cantle_stock_protocol(const std::string& table) {
  return [table] { return std::make_unique<CantleStock>(table); };
}

MakeProtocol cantle_txn_protocol(const std::string& first, const std::string& second) {
  return [first, second] { return std::make_unique<CantleTxn>(first, second); };
}

MakeProtocol cantle_protocol(std::string table, Read read, size_t value_size) {
  return [table = std::move(table), read, value_size] { return std::make_unique<Cantle>(table, read, value_size); };
}

std::string cantle_probe(const std::string& table, uint64_t key) {
  model::GetRequest request;
  request.table = table;
  append_key(request.key, key);
  request.level = model::Level::linearizable;
  request.hop = false;
  std::string frame;
  wire::append_request(frame, 1, "get", wire::encode(request));
  return frame;
}

std::string cantle_follower(uint16_t leader, const std::string& table, const std::string& server) {
  std::string frame;
  wire::append_request(frame, 1, "status", wire::encode(model::StatusRequest{table}));
  wire::Frame answer;
  const auto bytes = exchange(leader, frame, 1, [&](std::string_view in) {
    wire::FrameScanner scanner;
    return scanner.scan(in, &answer) != wire::Scan::incomplete;
  });
  wire::FrameScanner scanner;
  if (scanner.scan(bytes, &answer) == wire::Scan::incomplete || !answer.error.empty()) return "";
  const auto status = wire::decode<model::StatusReply>(answer.result);
  if (!status || status->tables.empty() || status->tables[0].partitions.empty()) return "";
  const auto& quorum = status->tables[0].partitions[0].quorum;
  for (const auto& r : quorum ? quorum->replicas : std::vector<model::StatusReplica>())
    if (r.server.name == server) return r.state;
  return "";
}

}  // namespace cantle::peers
