// XREAD and XREADGROUP.

#include "cmd/respgate/commands/streams/streams.h"

namespace cantle::respgate {

namespace {

constexpr size_t kWokenReadCount = 1000;  // the default COUNT after blocking, as in Redis

struct StreamRead {
  size_t count = SIZE_MAX;
  std::optional<int64_t> block_ms{};
  const std::string *group = nullptr, *consumer = nullptr;
  bool acknowledged = false;  // NOACK
  std::span<const std::string> keys{}, ids{};
};

base::Result<StreamRead> stream_read_args(const Args& args) {
  const bool grouped = is_word(args[0], "xreadgroup");
  StreamRead request;
  for (size_t i = 1; i < args.size() && request.keys.empty(); ++i) {
    const size_t rest = args.size() - i - 1;
    if (rest > 0 && is_word(args[i], "block")) {
      TRY_ASSIGN(request.block_ms, timeout_ms_arg(args[++i]));
    } else if (rest > 0 && is_word(args[i], "count")) {
      TRY_ASSIGN(const auto count, integer_arg(args[++i]));
      request.count = count > 0 ? static_cast<size_t>(count) : SIZE_MAX;
    } else if (rest > 0 && is_word(args[i], "streams")) {
      if (rest % 2 != 0)
        return refuse("Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.");
      request.keys = std::span(args).subspan(i + 1, rest / 2);
      request.ids = std::span(args).last(rest / 2);
    } else if (rest > 1 && is_word(args[i], "group")) {
      if (!grouped) return refuse("The GROUP option is only supported by XREADGROUP. You called XREAD instead.");
      request.group = &args[++i];
      request.consumer = &args[++i];
    } else if (is_word(args[i], "noack")) {
      if (!grouped) return refuse("The NOACK option is only supported by XREADGROUP. You called XREAD instead.");
      request.acknowledged = true;
    } else {
      return syntax_error();
    }
  }
  if (request.keys.empty()) return syntax_error();
  return request;
}

std::vector<size_t> stream_read_keys(const Args& args) {
  std::vector<size_t> positions;
  if (const auto request = stream_read_args(args))
    for (const auto& key : request->keys) positions.push_back(&key - args.data());
  return positions;
}

void add_stream_result(Reply& out, const std::string& key, Reply entries) {
  if (out.kind == Reply::Kind::map)
    out.add_pair(Reply::bulk(key), std::move(entries), false);
  else
    out.add(named_reply(key, std::move(entries)));
}

bool has_stream_results(const Reply& reply) { return !reply.items.empty() || reply.oversized(); }

std::string wait_group_of(const StreamRead& request) {
  return request.group != nullptr ? "group:" + *request.group : "";
}

// Blocks if the request says so. Later runs use the arguments `retry`.
Reply await_entries(View& view, const StreamRead& request, Args retry) {
  if (!request.block_ms) return Reply::null_array();
  if (request.count == SIZE_MAX)
    retry.insert(retry.end() - (2 * std::ssize(request.keys)) - 1, {"count", std::to_string(kWokenReadCount)});
  view.block({.keys = {request.keys.begin(), request.keys.end()},
              .timeout_ms = *request.block_ms,
              .retry = std::move(retry),
              .group = wait_group_of(request)});
  return Reply::null_array();
}

Outcome xread(const Call& call) {
  TRY_ASSIGN(const auto request, stream_read_args(call.args));
  auto resolved = call.args;
  auto out = call.resp3 ? Reply::map() : Reply::array();
  for (size_t i = 0; i < request.keys.size() && !out.oversized(); ++i) {
    TRY_ASSIGN(const auto* stream, call.view.find<Stream>(request.keys[i]));
    auto& arg = resolved[resolved.size() - request.ids.size() + i];
    if (arg == ">")
      return refuse(
          "The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.");
    const auto last = stream != nullptr ? stream->counters().last_id : StreamId{};
    // "+" asks for the last entry, and otherwise waits like "$".
    if (arg == "+" && stream != nullptr && stream->size() > 0)
      arg = stream->id_at(stream->size() - 1).previous().value_or(StreamId{}).text();
    if (arg == "$" || arg == "+") arg = last.text();
    TRY_ASSIGN(const auto after, stream_id_arg(arg));
    const auto first = after.next();
    if (stream == nullptr || !first || *first > last) continue;
    auto entries = stream_range_reply(*stream, {.first = *first}, request.count);
    if (has_stream_results(entries)) add_stream_result(out, request.keys[i], std::move(entries));
  }
  if (has_stream_results(out)) return out;
  return await_entries(call.view, request, std::move(resolved));
}

Reply deliver_new_entries(View& view, const StreamRead& request, StreamGroup& target) {
  auto out = Reply::array();
  const auto first = target.group.last_delivered.next();
  if (!first || *first > target.stream.counters().last_id) return out;
  std::vector<StreamId> ids;
  const auto add = [&](StreamId id, Stream::Fields fields) {
    ids.push_back(id);
    return out.add(stream_entry_reply(id, std::move(fields)));
  };
  target.stream.each_entry({.first = *first}, add, request.count);
  if (ids.empty() || out.oversized()) return out;
  const StreamProgress progress(target.stream);
  for (const auto id : ids) {
    progress.advance(target.group, id);
    if (!request.acknowledged)
      record_delivery(view, target, {id, *request.consumer, stream_now_ms(view, request.keys[0])});
  }
  target.stream.put_group(target.group);
  return out;
}

Reply redeliver_entries(View& view, const StreamRead& request, const StreamGroup& target, StreamId after) {
  auto out = Reply::array();
  auto first = after.next();
  while (first && out.items.size() < request.count && !out.oversized()) {
    auto batch = pending_batch(target, *request.consumer, *first, request.count - out.items.size());
    first = batch.empty() ? std::nullopt : batch.back().id.next();
    for (auto& pending : batch) {
      auto fields = target.stream.find(pending.id);
      if (!fields) {
        out.add(named_reply(pending.id.text(), Reply::null_array()));
        continue;
      }
      if (!out.add(stream_entry_reply(pending.id, std::move(*fields)))) break;
      pending.delivered_ms = stream_now_ms(view, request.keys[0]);
      ++pending.deliveries;
      record_delivery(view, target, pending);
    }
  }
  return out;
}

// Nothing for ">", which asks for new entries.
base::Result<std::optional<StreamId>> group_read_position(const std::string& arg) {
  if (arg == ">") return std::optional<StreamId>();
  if (arg == "$")
    return refuse(
        "The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by "
        "specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.");
  TRY_ASSIGN(const auto id, stream_id_arg(arg));
  return std::optional(id);
}

Outcome xreadgroup(const Call& call) {
  TRY_ASSIGN(const auto request, stream_read_args(call.args));
  if (request.group == nullptr) return refuse("Missing GROUP option for XREADGROUP");
  std::vector<std::string> with_entries;
  bool reads_history = false;
  // An error must come before the first delivery.
  for (size_t i = 0; i < request.keys.size(); ++i) {
    TRY_ASSIGN(const auto target,
               find_stream_group(call.view, request.keys[i], *request.group, " in XREADGROUP with GROUP option"));
    TRY_ASSIGN(const auto after, group_read_position(request.ids[i]));
    reads_history = reads_history || after;
    if (!after && target.group.last_delivered < target.stream.counters().last_id)
      with_entries.push_back(request.keys[i]);
  }
  // Any write to a stream wakes its blocked consumers. If those wrote in turn, they could keep waking each other.
  if (call.view.turn.ticket == 0)
    for (const auto& key : request.keys) {
      TRY_ASSIGN(const auto target, find_stream_group(call.view, key, *request.group));
      mark_consumer_seen(call.view, key, target, *request.consumer);
    }
  for (const auto& key : with_entries)
    if (call.view.yield_to_waiters(key, wait_group_of(request)))
      return reads_history ? Reply::null_array() : await_entries(call.view, request, call.args);
  auto out = call.resp3 ? Reply::map() : Reply::array();
  for (size_t i = 0; i < request.keys.size() && !out.oversized(); ++i) {
    TRY_ASSIGN(auto target, find_stream_group(call.view, request.keys[i], *request.group));
    TRY_ASSIGN(const auto after, group_read_position(request.ids[i]));
    auto entries =
        after ? redeliver_entries(call.view, request, target, *after) : deliver_new_entries(call.view, request, target);
    const bool found = has_stream_results(entries);
    if (found) {
      const auto mark = after || request.acknowledged ? mark_consumer_seen : mark_consumer_active;
      mark(call.view, request.keys[i], target, *request.consumer);
      call.view.changed(request.keys[i]);
    }
    if (found || after) add_stream_result(out, request.keys[i], std::move(entries));
  }
  if (has_stream_results(out)) return out;
  return await_entries(call.view, request, call.args);
}

}  // namespace

Commands stream_read_commands() {
  return {
      {"xread", -4, kRead | Command::blocking, {.find = stream_read_keys}, xread},
      {"xreadgroup",
       -7,
       kWrite | Command::blocking,
       {.find = stream_read_keys},
       xreadgroup,
       WriteKind::consumes,
       kNoEvents},
  };
}

}  // namespace cantle::respgate
