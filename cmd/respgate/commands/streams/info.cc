// XINFO.
#include "cmd/respgate/commands/dispatch.h"
#include "cmd/respgate/commands/streams/streams.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

constexpr int64_t kXinfoCount = 10;

void add_xinfo(Reply& map, const char* name, Reply value) { map.add_pair(Reply::bulk(name), std::move(value), false); }

Reply named_xinfo(const std::string& name) { return Reply::map({Reply::bulk("name"), Reply::bulk(name)}); }

base::Result<const Stream*> xinfo_target(const Call& call) {
  TRY_ASSIGN(const auto* stream, call.view.find<Stream>(call.args[2]));
  if (stream == nullptr) return refuse("no such key");
  return stream;
}

void add_group_position(Reply& map, const Stream& stream, const Stream::Group& group) {
  const auto lag = StreamProgress(stream).lag(group);
  add_xinfo(map, "last-delivered-id", stream_id_reply(group.last_delivered));
  add_xinfo(map, "entries-read", group.entries_read >= 0 ? Reply::integer(group.entries_read) : Reply::null());
  add_xinfo(map, "lag", lag ? Reply::integer(*lag) : Reply::null());
}

Outcome xinfo_consumers(const Call& call) {
  TRY_ASSIGN(const auto* stream, xinfo_target(call));
  TRY_ASSIGN(const auto group, subcommand_group(call, *stream));
  auto out = Reply::array();
  for (const auto& consumer : stream->consumers(group.name)) {
    auto row = named_xinfo(consumer.name);
    add_xinfo(row, "pending", Reply::integer(stream->pending_count(group.name, consumer.name)));
    const auto now_ms = stream_now_ms(call.view, call.args[2]);
    add_xinfo(row, "idle", Reply::integer(stream_idle_ms(now_ms, consumer.seen_ms)));
    add_xinfo(row, "inactive",
              Reply::integer(consumer.active_ms < 0 ? -1 : stream_idle_ms(now_ms, consumer.active_ms)));
    if (!out.add(std::move(row))) break;
  }
  return out;
}

Outcome xinfo_groups(const Call& call) {
  TRY_ASSIGN(const auto* stream, xinfo_target(call));
  auto out = Reply::array();
  for (const auto& group : stream->groups()) {
    auto row = named_xinfo(group.name);
    add_xinfo(row, "consumers", Reply::integer(stream->consumer_count(group.name)));
    add_xinfo(row, "pending", Reply::integer(stream->pending_count(group.name)));
    add_group_position(row, *stream, group);
    if (!out.add(std::move(row))) break;
  }
  return out;
}

void add_pending_list(Reply& map, const Stream& stream, Stream::Name group, std::optional<Stream::Name> consumer,
                      size_t limit) {
  auto rows = Reply::array();
  const auto add = [&](const Stream::Pending& pending) {
    auto row = Reply::array({stream_id_reply(pending.id)});
    if (!consumer) row.add(Reply::bulk(pending.consumer));
    row.add(Reply::integer(pending.delivered_ms));
    row.add(Reply::integer(pending.deliveries));
    return rows.add(std::move(row));
  };
  stream.each_pending(group, consumer, {}, add, limit);
  add_xinfo(map, "pel-count", Reply::integer(stream.pending_count(group, consumer)));
  add_xinfo(map, "pending", std::move(rows));
}

Reply full_group_info(const Stream& stream, const Stream::Group& group, size_t limit) {
  auto out = named_xinfo(group.name), consumers = Reply::array();
  add_group_position(out, stream, group);
  add_pending_list(out, stream, group.name, {}, limit);
  for (const auto& consumer : stream.consumers(group.name)) {
    if (out.oversized() || consumers.oversized()) break;
    auto row = named_xinfo(consumer.name);
    add_xinfo(row, "seen-time", Reply::integer(consumer.seen_ms));
    add_xinfo(row, "active-time", Reply::integer(consumer.active_ms));
    add_pending_list(row, stream, group.name, consumer.name, limit);
    consumers.add(std::move(row));
  }
  add_xinfo(out, "consumers", std::move(consumers));
  return out;
}

Reply stream_summary(const Stream& stream) {
  const auto counters = stream.counters();
  auto out = Reply::map();
  add_xinfo(out, "length", Reply::integer(stream.size()));
  // There is no radix tree, but clients expect these fields.
  add_xinfo(out, "radix-tree-keys", Reply::integer(0));
  add_xinfo(out, "radix-tree-nodes", Reply::integer(0));
  add_xinfo(out, "last-generated-id", stream_id_reply(counters.last_id));
  add_xinfo(out, "max-deleted-entry-id", stream_id_reply(counters.max_deleted_id));
  add_xinfo(out, "entries-added", Reply::integer(counters.entries_added));
  add_xinfo(out, "recorded-first-entry-id", stream_id_reply(stream.size() > 0 ? stream.id_at(0) : StreamId{}));
  return out;
}

Reply outermost_entry(const Stream& stream, bool last) {
  auto out = Reply::null();
  const auto keep = [&](StreamId id, Stream::Fields fields) {
    out = stream_entry_reply(id, std::move(fields));
    return false;
  };
  stream.each_entry({}, keep, 1, last);
  return out;
}

Outcome xinfo_stream(const Call& call) {
  TRY_ASSIGN(const auto* stream, xinfo_target(call));
  auto out = stream_summary(*stream);
  const auto rest = std::span(call.args).subspan(3);
  if (rest.empty()) {
    add_xinfo(out, "groups", Reply::integer(stream->group_count()));
    add_xinfo(out, "first-entry", outermost_entry(*stream, false));
    add_xinfo(out, "last-entry", outermost_entry(*stream, true));
    return out;
  }
  const bool counted = rest.size() == 3 && is_word(rest[1], "count");
  if (!is_word(rest[0], "full") || (rest.size() > 1 && !counted)) return stream_usage_error(call);
  TRY_ASSIGN(auto count, counted ? integer_arg(rest[2]) : kXinfoCount);
  if (count <= 0) count = count == 0 ? INT64_MAX : kXinfoCount;
  add_xinfo(out, "entries", stream_range_reply(*stream, {}, count));
  auto groups = Reply::array();
  for (const auto& group : stream->groups())
    if (out.oversized() || !groups.add(full_group_info(*stream, group, count))) break;
  add_xinfo(out, "groups", std::move(groups));
  return out;
}

Outcome xinfo(const Call& call) {
  static constexpr SubcommandRow<DataHandler> kRows[] = {
      {"CONSUMERS key group", 4, xinfo_consumers},
      {"GROUPS key", 3, xinfo_groups},
      {"STREAM key [FULL [COUNT count]]", -3, xinfo_stream},
  };
  return dispatch_subcommand(kRows, call.args, call);
}

}  // namespace

Commands stream_info_commands() { return {{"xinfo", -2, kRead, {.find = stream_subcommand_keys}, xinfo}}; }

}  // namespace cantle::respgate
