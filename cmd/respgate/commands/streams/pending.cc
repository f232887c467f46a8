// The pending entries of consumer groups: acknowledging, listing and claiming them.
#include <algorithm>

#include "cmd/respgate/commands/collections.h"
#include "cmd/respgate/commands/streams/streams.h"

namespace cantle::respgate {

namespace {

constexpr size_t kPendingBatchBytes = size_t{64} << 10;
constexpr int64_t kIdleResolutionMs = 1000;

void store_consumer(View& view, const std::string& key, const StreamGroup& target, const Stream::Consumer& consumer) {
  if (!view.event_classes.empty() && !target.stream.has_consumer(target.group.name, consumer.name))
    view.add_event('t', "xgroup-createconsumer", key);
  target.stream.put_consumer(target.group.name, consumer);
  view.changed(key);
}

Outcome xack(const Call& call) {
  TRY_ASSIGN(auto* stream, call.view.find<Stream>(call.key()));
  if (stream == nullptr || !stream->find_group(call.args[2])) return Reply::integer(0);
  TRY_ASSIGN(const auto ids, stream_id_args(std::span(call.args).subspan(3)));
  size_t acknowledged = 0;
  for (const auto id : ids) {
    call.view.check_time();
    if (stream->erase_pending(call.args[2], id)) ++acknowledged;
  }
  return changed_count(call, acknowledged);
}

std::optional<StreamId> first_pending_id(const StreamGroup& target, Stream::Range range, bool reverse = false) {
  std::optional<StreamId> found;
  const auto keep = [&](const Stream::Pending& pending) {
    found = pending.id;
    return false;
  };
  target.stream.each_pending(target.group.name, {}, range, keep, 1, reverse);
  return found;
}

Outcome pending_summary(const Call& call) {
  const auto& group = call.args[2];
  TRY_ASSIGN(const auto target, find_stream_group(call.view, call.key(), group));
  const auto first = first_pending_id(target, {}), last = first_pending_id(target, {}, true);
  if (!first || !last) return Reply::array({Reply::integer(0), Reply::null(), Reply::null(), Reply::null_array()});
  auto owners = Reply::array();
  for (const auto& consumer : target.stream.consumers(group))
    if (const auto count = target.stream.pending_count(group, consumer.name); count > 0)
      owners.add(named_reply(consumer.name, Reply::bulk(std::to_string(count))));
  return Reply::array(
      {Reply::integer(target.stream.pending_count(group)), stream_id_reply(*first), stream_id_reply(*last), owners});
}

Outcome xpending(const Call& call) {
  auto rest = std::span(call.args).subspan(3);
  if (rest.empty()) return pending_summary(call);
  if (rest.size() < 3 || rest.size() > 6) return syntax_error();
  int64_t min_idle = 0;
  if (is_word(rest[0], "idle")) {
    TRY_ASSIGN(min_idle, integer_arg(rest[1]));
    rest = rest.subspan(2);
    if (rest.size() < 3) return syntax_error();
  }
  TRY_ASSIGN(const auto count, integer_arg(rest[2]));
  TRY_ASSIGN(const auto range, stream_range_args(rest[0], rest[1]));
  TRY_ASSIGN(const auto target, find_stream_group(call.view, call.key(), call.args[2]));
  auto out = Reply::array();
  if (count <= 0) return out;
  const auto now_ms = stream_now_ms(call.view, call.key());
  const auto add = [&](const Stream::Pending& pending) {
    if (const auto idle = stream_idle_ms(now_ms, pending.delivered_ms); idle >= min_idle)
      out.add(Reply::array({stream_id_reply(pending.id), Reply::bulk(pending.consumer), Reply::integer(idle),
                            Reply::integer(pending.deliveries)}));
    return std::ssize(out.items) < count && !out.oversized();
  };
  const auto consumer = rest.size() > 3 ? std::optional<Stream::Name>(rest[3]) : std::nullopt;
  target.stream.each_pending(call.args[2], consumer, range, add, min_idle > 0 ? INT64_MAX : count);
  return out;
}

struct ClaimOptions {
  int64_t min_idle = 0, delivered_ms = 0;
  int64_t deliveries = -1;  // negative: count this delivery
  bool ids_only = false, force = false;
  StreamId last_id{};
};

enum class ClaimResult : uint8_t { claimed, skipped, deleted };

// Gives the entry to the command's consumer and adds it to `out`. A deleted entry is no longer pending afterwards.
ClaimResult claim_entry(const Call& call, const StreamGroup& target, const ClaimOptions& options, StreamId id,
                        const std::optional<Stream::Pending>& old, Reply& out) {
  call.view.check_time();
  auto fields = target.stream.find(id);
  if (!fields) {
    if (target.stream.erase_pending(target.group.name, id)) call.view.changed(call.key());
    return ClaimResult::deleted;
  }
  const auto now_ms = stream_now_ms(call.view, call.key());
  if (old ? stream_idle_ms(now_ms, old->delivered_ms) < options.min_idle : !options.force) return ClaimResult::skipped;
  Stream::Pending pending{id, call.args[3], options.delivered_ms, old ? old->deliveries : 1};
  if (!options.ids_only) ++pending.deliveries;
  if (options.deliveries >= 0) pending.deliveries = options.deliveries;
  record_delivery(call.view, target, pending);
  if (out.items.empty()) mark_consumer_active(call.view, call.key(), target, pending.consumer);
  out.add(options.ids_only ? stream_id_reply(id) : stream_entry_reply(id, std::move(*fields)));
  return ClaimResult::claimed;
}

base::Result<ClaimOptions> xclaim_options(const Args& args, size_t first, int64_t now_ms) {
  ClaimOptions options{.delivered_ms = now_ms};
  TRY_ASSIGN(options.min_idle, integer_arg(args[4], INT64_MIN, "Invalid min-idle-time argument for XCLAIM"));
  for (size_t i = first; i < args.size(); ++i) {
    const bool has_value = i + 1 < args.size();
    if (is_word(args[i], "force")) {
      options.force = true;
    } else if (is_word(args[i], "justid")) {
      options.ids_only = true;
    } else if (has_value && is_word(args[i], "idle")) {
      TRY_ASSIGN(const auto idle, integer_arg(args[++i], INT64_MIN, "Invalid IDLE option argument for XCLAIM"));
      options.delivered_ms = now_ms - std::max<int64_t>(idle, 0);
    } else if (has_value && is_word(args[i], "time")) {
      TRY_ASSIGN(options.delivered_ms, integer_arg(args[++i], INT64_MIN, "Invalid TIME option argument for XCLAIM"));
    } else if (has_value && is_word(args[i], "retrycount")) {
      TRY_ASSIGN(options.deliveries,
                 integer_arg(args[++i], INT64_MIN, "Invalid RETRYCOUNT option argument for XCLAIM"));
    } else if (has_value && is_word(args[i], "lastid")) {
      TRY_ASSIGN(options.last_id, stream_id_arg(args[++i]));
    } else {
      return refuse("Unrecognized XCLAIM option '" + args[i] + "'");
    }
  }
  if (options.delivered_ms < 0 || options.delivered_ms > now_ms) options.delivered_ms = now_ms;
  return options;
}

Outcome xclaim(const Call& call) {
  TRY_ASSIGN(auto target, find_stream_group(call.view, call.key(), call.args[2]));
  std::vector<StreamId> ids;
  for (const auto& arg : std::span(call.args).subspan(5)) {
    const auto id = stream_id_arg(arg);
    if (!id) break;
    ids.push_back(*id);
  }
  TRY_ASSIGN(const auto options, xclaim_options(call.args, 5 + ids.size(), stream_now_ms(call.view, call.key())));
  if (options.last_id > target.group.last_delivered) {
    target.group.last_delivered = options.last_id;
    target.stream.put_group(target.group);
    call.view.changed(call.key());
  }
  mark_consumer_seen(call.view, call.key(), target, call.args[3]);
  target.stream.prefetch(ids);
  auto out = Reply::array();
  for (const auto id : ids) claim_entry(call, target, options, id, target.stream.find_pending(call.args[2], id), out);
  return out;
}

Reply claim_idle_entries(const Call& call, const StreamGroup& target, const ClaimOptions& options, StreamId start,
                         size_t count) {
  auto claimed = Reply::array(), deleted = Reply::array();
  std::optional next = start;
  // Like Redis, examine at most ten entries for each that may be returned.
  for (size_t budget = 10 * count; next && budget > 0 && count > 0 && !claimed.oversized();) {
    const auto batch = pending_batch(target, {}, *next, std::min(budget, count));
    next = batch.empty() ? std::nullopt : batch.back().id.next();
    budget -= batch.size();
    for (const auto& pending : batch) {
      const auto result = claim_entry(call, target, options, pending.id, pending, claimed);
      if (result == ClaimResult::deleted) deleted.add(stream_id_reply(pending.id));
      if (result != ClaimResult::skipped) --count;
    }
  }
  if (next) next = first_pending_id(target, {.first = *next});
  auto out = named_reply(next.value_or(StreamId{}).text(), std::move(claimed));
  out.add(std::move(deleted));
  return out;
}

Outcome xautoclaim(const Call& call) {
  ClaimOptions options{.delivered_ms = stream_now_ms(call.view, call.key())};
  TRY_ASSIGN(options.min_idle, integer_arg(call.args[4], INT64_MIN, "Invalid min-idle-time argument for XAUTOCLAIM"));
  TRY_ASSIGN(const auto range, stream_range_args(call.args[5], "+"));
  int64_t count = 100;
  for (size_t i = 6; i < call.args.size(); ++i) {
    if (is_word(call.args[i], "justid")) {
      options.ids_only = true;
    } else if (i + 1 < call.args.size() && is_word(call.args[i], "count")) {
      count = parse_integer(call.args[++i]).value_or(0);
      if (count < 1 || count > INT64_MAX / 16) return refuse("COUNT must be > 0");
    } else {
      return syntax_error();
    }
  }
  TRY_ASSIGN(const auto target, find_stream_group(call.view, call.key(), call.args[2]));
  mark_consumer_seen(call.view, call.key(), target, call.args[3]);
  return claim_idle_entries(call, target, options, range.first, count);
}

}  // namespace

void mark_consumer_seen(View& view, const std::string& key, const StreamGroup& target, const std::string& name) {
  const auto now_ms = stream_now_ms(view, key);
  const auto old = target.stream.find_consumer(target.group.name, name);
  if (!old || stream_idle_ms(now_ms, old->seen_ms) >= kIdleResolutionMs)
    store_consumer(view, key, target, {name, now_ms, old ? old->active_ms : -1});
}

void mark_consumer_active(View& view, const std::string& key, const StreamGroup& target, const std::string& name) {
  store_consumer(view, key, target, {name, stream_now_ms(view, key)});
}

std::vector<Stream::Pending> pending_batch(const StreamGroup& target, std::optional<Stream::Name> consumer,
                                           StreamId first, size_t limit) {
  std::vector<Stream::Pending> batch;
  std::vector<StreamId> ids;
  size_t bytes = 0;
  const auto add = [&](Stream::Pending pending) {
    bytes += sizeof(pending) + pending.consumer.size();
    ids.push_back(pending.id);
    batch.push_back(std::move(pending));
    return bytes < kPendingBatchBytes;
  };
  target.stream.each_pending(target.group.name, consumer, {.first = first}, add, limit);
  target.stream.prefetch(ids);
  return batch;
}

void record_delivery(View& view, const StreamGroup& target, const Stream::Pending& pending) {
  view.charge(2 * (sizeof(pending) + target.group.name.size() + pending.consumer.size()));
  view.check_time();
  target.stream.put_pending(target.group.name, pending);
}

Commands stream_pending_commands() {
  return {
      {"xack", -4, kWrite, kOneKey, xack, WriteKind::consumes, kNoEvents},
      {"xautoclaim", -6, kWrite, kOneKey, xautoclaim, WriteKind::consumes, kNoEvents},
      {"xclaim", -6, kWrite, kOneKey, xclaim, WriteKind::consumes, kNoEvents},
      {"xpending", -3, kRead, kOneKey, xpending},
  };
}

}  // namespace cantle::respgate
