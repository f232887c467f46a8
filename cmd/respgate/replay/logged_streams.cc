// The stream commands and options of Redis 8, as they appear in an append-only file.
#include <algorithm>
#include <optional>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/commands/streams/streams.h"
#include "cmd/respgate/replay/logged_commands.h"

namespace cantle::respgate::replay {

namespace {

struct LoggedTrim {
  DeletePolicy policy = DeletePolicy::keepref;
  std::optional<size_t> max_length{};
  StreamId min_id{};
  bool create = true;
  bool idempotent = false;
  size_t end = 2;  // the first argument that is not an option
};

// Redis logs an approximate trim as an exact one, and ignores its LIMIT when it loads the file.
base::Result<LoggedTrim> logged_trim_args(const Args& args) {
  LoggedTrim trim;
  for (auto& i = trim.end; i < args.size(); ++i) {
    const auto word = lower(args[i]);
    const bool threshold = word == "maxlen" || word == "minid";
    if (threshold && i + 1 < args.size() && (args[i + 1] == "=" || args[i + 1] == "~")) ++i;
    const size_t values = word == "idmp" ? 2 : threshold || word == "limit" || word == "idmpauto" ? 1 : 0;
    i += values;
    if (i >= args.size()) return syntax_error();
    if (word == "maxlen") {
      TRY_ASSIGN(trim.max_length, count_arg(args[i]));
    } else if (word == "minid") {
      TRY_ASSIGN(trim.min_id, stream_id_arg(args[i]));
    } else if (word == "nomkstream") {
      trim.create = false;
    } else if (word == "idmp" || word == "idmpauto") {
      trim.idempotent = true;
    } else if (const auto policy = delete_policy_arg(word)) {
      trim.policy = *policy;
    } else if (values == 0) {
      break;
    }
  }
  return trim;
}

void trim_by_policy(Stream& stream, const LoggedTrim& trim) {
  const auto excess = [&] {
    return trim.max_length ? stream.size() - std::min(stream.size(), *trim.max_length)
                           : stream.count_before(trim.min_id);
  };
  if (excess() == 0) return;
  if (trim.policy == DeletePolicy::keepref) return stream.erase_oldest(excess());
  auto last = StreamId::max();
  const auto groups = stream.groups();
  if (trim.policy == DeletePolicy::acked)
    for (const auto& group : groups) last = std::min(last, group.last_delivered);
  const auto counters = stream.counters();
  for (size_t kept = 0; kept < stream.size() && excess() > (trim.max_length ? 0 : kept) && stream.id_at(kept) <= last;)
    if (delete_entry(stream, groups, stream.id_at(kept), trim.policy) != Deletion::deleted) ++kept;
  stream.set_counters(counters);  // trimming does not change max_deleted_id
}

// XADD and XTRIM.
Outcome replay_trim(const Call& call) {
  TRY_ASSIGN(const auto trim, logged_trim_args(call.args));
  if (call.command.name == "xtrim" && trim.end < call.args.size()) return syntax_error();
  // Redis logs an added entry with its ID. It logs a duplicate, which neither adds nor trims, with the original "*".
  if (trim.idempotent && trim.end < call.args.size() && call.args[trim.end] == "*") return Reply::ok();
  if (call.command.name == "xadd" && (trim.create || call.view.exists(call.key()))) {
    Args args{"xadd", call.key()};
    args.insert(args.end(), call.args.begin() + trim.end, call.args.end());
    TRY(run_gateway_command(call.view, args));
  }
  TRY_ASSIGN(auto* stream, call.view.find<Stream>(call.key()));
  if (stream != nullptr) trim_by_policy(*stream, trim);
  return Reply::ok();
}

struct LoggedIds {
  std::vector<StreamId> ids{};
  std::optional<uint64_t> deliveries{};
  bool force = false;
};

// Options and IDS count id..., in any order.
base::Result<LoggedIds> xnack_args(const Args& args) {
  LoggedIds parsed;
  for (size_t i = 4; i < args.size(); ++i) {
    const auto word = lower(args[i]);
    if (word == "force") {
      parsed.force = true;
    } else if (word == "retrycount" && ++i < args.size()) {
      TRY_ASSIGN(parsed.deliveries, count_arg(args[i]));
    } else if (word == "ids" && ++i < args.size()) {
      TRY_ASSIGN(const size_t count, count_arg(args[i]));
      if (count >= args.size() - i) return syntax_error();
      TRY_ASSIGN(parsed.ids, stream_id_args(std::span(args).subspan(i + 1, count)));
      i += count;
    } else {
      return syntax_error();
    }
  }
  return parsed;
}

// XNACK key group SILENT|FAIL|FATAL ... As in a snapshot, the released entries go to the consumer "".
Outcome replay_xnack(const Call& call) {
  const auto &group = call.args[2], &mode = call.args[3];
  TRY_ASSIGN(const auto parsed, xnack_args(call.args));
  TRY_ASSIGN(const auto target, find_stream_group(call.view, call.key(), group));
  for (const auto id : parsed.ids) {
    const auto old = target.stream.find_pending(group, id);
    if (!old && !(parsed.force && target.stream.find(id))) continue;
    uint64_t deliveries = old ? old->deliveries : 0;
    if (is_word(mode, "silent") && deliveries > 0) --deliveries;
    if (is_word(mode, "fatal")) deliveries = INT64_MAX;
    if (!target.stream.has_consumer(group, "")) target.stream.put_consumer(group, {});
    target.stream.put_pending(group, {id, "", 0, parsed.deliveries.value_or(deliveries)});
  }
  return Reply::ok();
}

}  // namespace

Commands logged_stream_commands() {
  return {
      {"xadd", -5, kWrite, kOneKey, replay_trim},
      {"xnack", -7, kWrite, kOneKey, replay_xnack},
      {"xtrim", -4, kWrite, kOneKey, replay_trim},
  };
}

}  // namespace cantle::respgate::replay
