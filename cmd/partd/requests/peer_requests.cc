#include "cmd/partd/requests/peer_requests.h"

#include "cmd/partd/engine/digest_ranges.h"
#include "cmd/partd/engine/index/page_loader.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/engine/tenures.h"
#include "cmd/partd/push/logic/hlc.h"
#include "cmd/partd/requests/asking.h"
#include "cmd/partd/wire/push_read_batch.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/space/box.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/block.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {

using base::Code;

namespace {

constexpr base::Duration kMapWait = std::chrono::seconds(2);

base::Result<push::RecordsSeen> look_at(std::string_view records, uint32_t count) {
  push::RecordsSeen seen;
  wire::RecordReader in(records);
  model::RecordView r;
  model::Version first;
  while (in.next(r)) {
    if (seen.count++ == 0) {
      first = r.version;
      seen.first_key = seen.last_key = r.key;
      seen.only_deletes = true;
    }
    seen.only_deletes = seen.only_deletes && r.op == model::Op::del;
    seen.newest = std::max(seen.newest, r.version);
    seen.first_key = std::min(seen.first_key, r.key);
    seen.last_key = std::max(seen.last_key, r.key);
    if (r.version.server() != first.server() || r.version.incarnation() != first.incarnation())
      seen.one_stamper = false;
  }
  TRY(in.status());
  if (seen.count != count)
    return base::fail(Code::malformed, "the message declares " + std::to_string(count) + " records but contains " +
                                           std::to_string(seen.count));
  return seen;
}

// Takes out of a mover's records what the copy holds already, at that version or a newer one and durable: movers send
// some things twice, and each would be one more entry of this log, to be offered to others in turn.
void leave_out_known(store::Engine& engine, const model::PartitionId& log, model::BulkBlock& message) {
  std::vector<store::Offer> offers;
  std::vector<size_t> ends;  // in the payload, of each record
  wire::RecordReader in(message.records);
  model::RecordView r;
  while (in.next(r)) {
    offers.push_back({r.key, r.version});
    ends.push_back(in.offset());
  }
  if (!in.status() || offers.size() != message.count) return;  // refused later
  const auto lacking = engine.readers().lacking(log, offers);
  if (!lacking || lacking->size() == offers.size()) return;
  std::string rest;
  for (const uint32_t i : *lacking) {
    const size_t begin = i == 0 ? 0 : ends[i - 1];
    rest.append(message.records, begin, ends[i] - begin);
  }
  message.records = std::move(rest);
  message.count = static_cast<uint32_t>(lacking->size());
}

}  // namespace

void PeerRequests::add_handlers(rpc::Server& server) {
  // The message is shared, because a request may wait for a partition map or for the disk.
  const auto handle = [&]<class Message, class Reply>(const model::Method<Message, Reply>& method, auto serve,
                                                      bool refusable) {
    server.handle(method, [this, serve, refusable](const rpc::Call& call, rpc::Responder responder) {
      if (refusable) responder.set_refusable();
      auto message = wire::decode<Message>(call.params);
      if (!message) return responder.fail(message.error());
      (this->*serve)(std::make_shared<Message>(std::move(*message)), std::move(responder));
    });
  };
  handle(kRpc.push_write, &PeerRequests::serve_push_write, false);
  // These three serve the clients of other servers, so their replies must fit in the share for undelivered replies.
  handle(kRpc.push_read, &PeerRequests::serve_push_read, true);
  handle(kRpc.push_reads, &PeerRequests::serve_push_reads, true);
  handle(kRpc.push_scan, &PeerRequests::push_scan, true);
  handle(kRpc.bulk_begin, &PeerRequests::serve_bulk_begin, false);
  handle(kRpc.bulk_block, &PeerRequests::serve_bulk_block, false);
  handle(kRpc.bulk_end, &PeerRequests::serve_bulk_end, false);
  handle(kRpc.digest, &PeerRequests::serve_digest, false);
  handle(kRpc.epochs, &PeerRequests::serve_epochs, false);
  rpc::serve_notification(server, kRpc.beacon,
                          [this](const auto& beacon) { push_.input(push::BeaconArrived{beacon}); });
}

template <class Message>
void PeerRequests::admitted(std::shared_ptr<Message> message, push::Purpose purpose, rpc::Responder responder,
                            std::function<void(const model::PartitionId&)> act, bool parked) {
  const auto admission = push_.machine().admit(message->envelope, purpose);
  if (admission.kind == push::Admission::Kind::ok) return act(admission.log);
  // A server that has just started is asked before it has read its maps.
  const bool unknown = admission.error.code == Code::no_such_table;
  if ((admission.kind == push::Admission::Kind::refuse && !unknown) || parked) return responder.fail(admission.error);
  const auto deadline = loop_.now() + kMapWait;
  const auto again = [this, message, purpose, responder, act] { admitted(message, purpose, responder, act, true); };
  const auto give_up = [responder, error = admission.error] { responder.fail(error); };
  if (unknown) return parked_.park_unknown(message->envelope.table, deadline, sizeof(Message), again, give_up);
  parked_.park(admission.table, admission.at_least, deadline, sizeof(Message), again, give_up);
}

template <class Message, class Feed>
void PeerRequests::received(std::shared_ptr<Message> message, push::Purpose purpose, rpc::Responder responder,
                            Feed feed, bool parked) {
  const auto admission = push_.machine().admit(message->envelope, purpose);
  if (admission.kind != push::Admission::Kind::fetch || parked) return feed();
  parked_.park(
      admission.table, admission.at_least, loop_.now() + kMapWait, message->records.size(),
      [this, message, purpose, responder, feed] { received(message, purpose, responder, feed, true); },
      [responder, error = admission.error] { responder.fail(error); });
}

void PeerRequests::serve_push_write(const std::shared_ptr<model::PushWrite>& message, rpc::Responder responder) {
  received(message, push::Purpose::write, responder, [this, message, responder] {
    if (guard_.filter(message->envelope, false, message->records, message->count))
      return responder.ok(wire::encode(
          model::PushWriteReply{engine_.replicas().visible(message->envelope.partition), loop_.wall_ms()}));
    const auto id = push_.inbox().add({responder, PushInbox::Call::Kind::write, std::move(message->records), {}});
    auto seen = look_at(push_.inbox().records(id), message->count);
    if (!seen) return push_.inbox().refuse(id, seen.error());
    received_++;
    push::WriteArrived in;
    in.call = id;
    in.message = message.get();
    in.seen = *seen;
    push_.input(in);
  });
}

void PeerRequests::serve_bulk_block(const std::shared_ptr<model::BulkBlock>& message, rpc::Responder responder) {
  if (message->kind == model::BulkKind::snapshot) return serve_snapshot(message, std::move(responder));
  if (message->kind != model::BulkKind::log)
    return responder.fail({Code::invalid, "kind must be 1 (log) or 2 (snapshot)"});
  received(message, push::Purpose::bulk, responder, [this, message, responder] {
    if (const auto admission = push_.machine().admit(message->envelope, push::Purpose::bulk);
        message->count > 0 && admission.kind == push::Admission::Kind::ok) {
      if (message->delivered) push_.input(push::DeliveryTold{message->envelope, *message->delivered});
      leave_out_known(engine_, admission.log, *message);
      guard_.filter(message->envelope, false, message->records, message->count);
      if (message->count == 0)
        return responder.ok(push_.inbox().bulk_reply(
            admission.log, engine_.replicas().durable(admission.log).value_or(model::LogPoint{}).lsn));
    }
    const auto id = push_.inbox().add(
        {responder, PushInbox::Call::Kind::bulk, std::move(message->records), message->envelope.partition});
    auto seen = look_at(push_.inbox().records(id), message->count);
    if (!seen) return push_.inbox().refuse(id, seen.error());
    push::BulkArrived in;
    in.call = id;
    in.message = message.get();
    in.seen = *seen;
    push_.input(in);
  });
}

// A snapshot's chunk goes past the journal, so the rules for records are applied here.
void PeerRequests::serve_snapshot(std::shared_ptr<model::BulkBlock> message, rpc::Responder responder) {
  admitted(message, push::Purpose::bulk, responder, [this, message, responder](const model::PartitionId& log) {
    const auto seen = look_at(message->records, message->count);
    if (!seen) return responder.fail(seen.error());
    const auto tenure = engine_.replicas().find(log);
    if (!tenure) return responder.fail({Code::unavailable, "no such replica"});
    if (seen->count > 0 && (!tenure->interval.contains(seen->first_key) || !tenure->interval.contains(seen->last_key)))
      return responder.fail({Code::invalid, "a key is outside the partition"});
    if (proto::too_far_ahead(seen->newest, push_.version_limit()))
      return responder.fail({Code::invalid, "a version is ahead of this server's clock"});
    push_.input(push::VersionSeen{seen->newest});
    const auto done = lifetime_.guard([this, responder, log, from = message->envelope.from](base::Status s) {
      push_.input(push::FillSeen{log, from});
      s ? responder.ok(wire::encode(model::BulkBlockReply{})) : responder.fail(s.error());
    });
    guard_.filter(message->envelope, true, message->records, message->count);
    store::Tenures::Chunk chunk{message->snapshot, std::move(message->records), std::move(message->through_key),
                                message->last};
    if (auto begun = engine_.tenures().ingest(tenure->id, std::move(chunk), done); !begun)
      responder.fail(begun.error());
  });
}

void PeerRequests::serve_bulk_begin(const std::shared_ptr<model::BulkBegin>& message, rpc::Responder responder) {
  admitted(message, push::Purpose::bulk, responder, [this, message, responder](const model::PartitionId& log) {
    guard_.open_stream(*message, [this, message, responder, log](const base::Status& s) {
      if (!s) return responder.fail(s.error());
      const auto still = push_.machine().admit(message->envelope, push::Purpose::bulk);
      if (still.kind != push::Admission::Kind::ok) return responder.fail(still.error);
      responder.ok(wire::encode(begin_reply(*message, log)));
    });
  });
}

model::BulkBeginReply PeerRequests::begin_reply(const model::BulkBegin& message, const model::PartitionId& log) {
  model::BulkBeginReply reply;
  reply.incarnation = identity_.incarnation;
  reply.heal = push_.machine().heal(log);
  const auto tenure = engine_.replicas().find(log);
  if (message.wants_role) push_.input(push::FillSeen{log, message.envelope.from, true});
  reply.role = push_.machine().fill_role(message, tenure ? tenure->fill.snapshot : 0);
  if (message.kind == model::BulkKind::snapshot && tenure && tenure->fill.snapshot == message.snapshot) {
    reply.filled_to = tenure->fill.to;
    reply.filled_all = tenure->fill.all;
  }
  return reply;
}

void PeerRequests::serve_bulk_end(const std::shared_ptr<model::BulkEnd>& message, rpc::Responder responder) {
  admitted(message, push::Purpose::bulk_end, responder, [this, message, responder](const model::PartitionId& log) {
    push::BulkEndArrived in;
    in.message = message.get();
    push_.input(in);
    responder.ok(wire::encode(push_.machine().end_reply(log)));
    maybe_ready_();  // that was perhaps the last that it waited for
  });
}

void PeerRequests::serve_digest(const std::shared_ptr<model::Digest>& message, rpc::Responder responder) {
  if (message->entries.size() > model::kDigestEntriesMax)
    return responder.fail({Code::too_large, "more than " + std::to_string(model::kDigestEntriesMax) + " entries"});
  admitted(message, push::Purpose::digest, responder, [this, message, responder](const model::PartitionId& log) {
    std::vector<store::Offer> offers;
    for (const auto& entry : message->entries) offers.push_back({entry.key, entry.version});
    auto lacking = engine_.readers().lacking(log, offers);
    if (!lacking) return responder.fail(lacking.error());
    guard_.filter(*message, *lacking);
    if (message->delivered) push_.input(push::DeliveryTold{message->envelope, *message->delivered});
    push_.input(push::FillSeen{log, message->envelope.from});
    responder.ok(wire::encode(model::DigestReply{std::move(*lacking), push_.machine().delivered(log),
                                                 store::equal_ranges(engine_.readers(), log, message->ranges)}));
  });
}

void PeerRequests::serve_epochs(const std::shared_ptr<model::Epochs>& message, rpc::Responder responder) {
  admitted(message, push::Purpose::epochs, responder, [this, responder](const model::PartitionId& log) {
    const auto end = engine_.replicas().durable(log).value_or(model::LogPoint{});
    responder.ok(wire::encode(model::EpochsReply{identity_.incarnation, end, push_.machine().handed_over(log)}));
  });
}

void PeerRequests::serve_push_read(const std::shared_ptr<model::PushRead>& message, rpc::Responder responder) {
  if (auto ok = wire::check_key(message->key); !ok) return responder.fail(ok.error());
  push_read(message, responder);
}

void PeerRequests::push_read(const std::shared_ptr<model::PushRead>& message, const rpc::Responder& responder,
                             bool loaded) {
  admitted(message, push::Purpose::read, responder, [this, message, responder, loaded](const model::PartitionId& log) {
    if (const std::string_view key = message->key; !loaded && engine_.readers().needs_disk(log, key))
      return engine_.loader().load(
          log, {&key, 1}, lifetime_.guard([this, message, responder] { push_read(message, responder, true); }));
    const auto found = engine_.readers().get(log, message->key);
    if (!found && store::is_record_damage(found.error()))
      return repair_.retry_key(log, message->key, responder,
                               [this, message, responder] { push_read(message, responder); });
    if (!found) return responder.fail(found.error());
    responder.ok(wire::encode(read_reply(*found)));
  });
}

void PeerRequests::serve_push_reads(const std::shared_ptr<model::PushReadBatch>& message,
                                    const rpc::Responder& responder) {
  size_t keys = 0;
  for (const auto& group : message->groups) keys += group.keys.size();
  if (keys > model::kReadBatchKeysMax)
    return responder.fail({Code::too_large, "the request has " + std::to_string(keys) + " keys; the limit is " +
                                                std::to_string(model::kReadBatchKeysMax)});
  push_reads(message, responder, 0);
}

void PeerRequests::push_reads(const std::shared_ptr<model::PushReadBatch>& message, const rpc::Responder& responder,
                              size_t next) {
  for (; next < message->groups.size() && engine_.index().cold(); next++) {
    const auto& group = message->groups[next];
    const auto admission = push_.machine().admit(group.envelope, push::Purpose::read);
    std::vector<std::string_view> cold;
    for (const auto& key : group.keys)
      if (admission.kind == push::Admission::Kind::ok && engine_.readers().needs_disk(admission.log, key))
        cold.emplace_back(key);
    if (!cold.empty())
      return engine_.loader().load(admission.log, cold, lifetime_.guard([this, message, responder, next] {
        push_reads(message, responder, next + 1);
      }));
  }
  model::PushReadBatchReply reply;
  size_t bytes = 0;
  for (const auto& group : message->groups) {
    const auto admission = push_.machine().admit(group.envelope, push::Purpose::read);
    for (const auto& key : group.keys) {
      auto& result = reply.results.emplace_back();
      if (admission.kind != push::Admission::Kind::ok || bytes >= model::kReadBatchBytes || !wire::check_key(key))
        continue;
      const auto found = engine_.readers().get(admission.log, key);
      if (!found) continue;
      bytes += result.emplace(read_reply(*found)).value.size();
    }
  }
  responder.ok(wire::encode(reply));
}

void PeerRequests::push_scan(const std::shared_ptr<model::PushScan>& message, const rpc::Responder& responder) {
  admitted(message, push::Purpose::read, responder, [this, message, responder](const model::PartitionId& log) {
    store::ScanRange range;
    range.from = message->range.begin;
    range.to = message->range.end;
    range.reverse = message->reverse;
    range.records_max = std::min(message->limit == 0 ? model::kScanRecordsMax : message->limit, model::kScanRecordsMax);
    range.bytes_max = std::min(message->bytes == 0 ? model::kScanBytesMax : message->bytes, model::kScanBytesMax);
    if (const auto& text = message->box) {
      // The server that took the client's request has checked the number of dimensions.
      auto box = model::Box::parse(std::min<size_t>(std::ranges::count(*text, ',') + 1, model::kDimensionsMax), *text);
      if (!box) return responder.fail(box.error());
      range.box = std::make_shared<const model::Box>(std::move(*box));
    }
    scans_.read_page(log, range, [this, log, message, responder](base::Result<model::PushScanReply> page) {
      if (!page && store::is_record_damage(page.error()))
        return repair_.retry(log, message->range, responder,
                             [this, message, responder] { push_scan(message, responder); });
      page ? responder.ok(wire::encode(*page)) : responder.fail(page.error());
    });
  });  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): read_page owns the callback
}

}  // namespace cantle::partd
