// Streams: adding, trimming and looking up entries.
#include "cmd/respgate/commands/streams/streams.h"

#include <algorithm>

#include "cmd/respgate/commands/collections.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

// Approximate trimming removes whole batches, so most XADDs rewrite only one end of the stream.
constexpr size_t kStreamTrimBatch = 100;
constexpr int64_t kStreamTrimLimit = 10'000;

// The options of XADD and XTRIM.
struct StreamTrim {
  std::optional<int64_t> max_length{}, limit{};
  std::optional<StreamId> min_id{};
  bool approximate = false, create = true;
  size_t end = 2;  // the first argument that is not an option

  bool enabled() const { return max_length || min_id; }
};

base::Status parse_trim_threshold(const Args& args, StreamTrim& trim) {
  if (trim.enabled()) return refuse("syntax error, MAXLEN and MINID options at the same time are not compatible");
  auto& i = trim.end;
  const bool by_length = is_word(args[i++], "maxlen");
  if (i + 1 < args.size() && (args[i] == "~" || args[i] == "=")) trim.approximate = args[i++] == "~";
  if (by_length) {
    TRY_ASSIGN(trim.max_length, integer_arg(args[i]));
    if (trim.max_length < 0) return refuse("The MAXLEN argument must be >= 0.");
  } else {
    TRY_ASSIGN(trim.min_id, stream_id_arg(args[i]));
  }
  return base::ok();
}

base::Result<StreamTrim> stream_trim_args(const Args& args, bool adding) {
  StreamTrim trim;
  for (auto& i = trim.end; i < args.size(); ++i) {
    const bool has_value = i + 1 < args.size();
    if (has_value && (is_word(args[i], "maxlen") || is_word(args[i], "minid"))) {
      TRY(parse_trim_threshold(args, trim));
    } else if (has_value && is_word(args[i], "limit")) {
      TRY_ASSIGN(trim.limit, integer_arg(args[++i]));
      if (trim.limit < 0) return refuse("The LIMIT argument must be >= 0.");
    } else if (adding && is_word(args[i], "nomkstream")) {
      trim.create = false;
    } else {
      break;
    }
  }
  return trim;
}

base::Status check_stream_trim(const StreamTrim& trim, bool required) {
  if (trim.limit > 0 && !trim.enabled())
    return refuse("syntax error, LIMIT cannot be used without specifying a trimming strategy");
  if (required && !trim.enabled()) return refuse("syntax error, XTRIM must be called with a trimming strategy");
  if (trim.limit && !trim.approximate) return refuse("syntax error, LIMIT cannot be used without the special ~ option");
  return base::ok();
}

size_t trim_stream(Stream& stream, const StreamTrim& trim) {
  size_t count = trim.min_id ? stream.count_before(*trim.min_id) : 0;
  if (trim.max_length) count = stream.size() - std::min<size_t>(stream.size(), *trim.max_length);
  if (trim.approximate) {
    const auto limit = trim.limit == 0 ? SIZE_MAX : static_cast<size_t>(trim.limit.value_or(kStreamTrimLimit));
    count = std::min(count, limit);
    if (count < stream.size()) count -= count % std::min(kStreamTrimBatch, limit);
  }
  if (count > 0) stream.erase_oldest(count);
  return count;
}

// XADD takes the lowest ID of this range that is above the stream's last ID.
base::Result<Stream::Range> new_id_range(std::string_view arg, const Call& call) {
  if (arg == "*") return Stream::Range{.first = {static_cast<uint64_t>(stream_now_ms(call.view, call.key())), 0}};
  const bool any_seq = arg.ends_with("-*") && arg.find('-') == arg.size() - 2;
  TRY_ASSIGN(const auto id, stream_id_arg(any_seq ? arg.substr(0, arg.size() - 2) : arg));
  return Stream::Range{id, {id.ms, any_seq ? UINT64_MAX : id.seq}};
}

Outcome xadd(const Call& call) {
  TRY_ASSIGN(const auto trim, stream_trim_args(call.args, true));
  const auto rest = std::span(call.args).subspan(trim.end);
  TRY_ASSIGN(const auto allowed, rest.empty() ? Stream::Range() : new_id_range(rest[0], call));
  TRY(check_stream_trim(trim, false));
  if (rest.size() < 3 || rest.size() % 2 == 0) return arity_error("xadd");
  if (allowed.last == StreamId{}) return refuse("The ID specified in XADD must be greater than 0-0");
  TRY_ASSIGN(auto* stream, call.view.find<Stream>(call.key()));
  if (stream == nullptr) {
    if (!trim.create) return Reply::null();
    TRY_ASSIGN(stream, create_stream(call.view, call.key()));
  }
  const auto lowest = stream->counters().last_id.next();
  if (!lowest) return refuse("The stream has exhausted the last possible ID, unable to add more items");
  const auto id = std::max(*lowest, allowed.first);
  if (id > allowed.last) return refuse("The ID specified in XADD is equal or smaller than the target stream top item");
  stream->append(id, rest.subspan(1));
  if (trim_stream(*stream, trim) > 0) call.view.add_event('t', "xtrim", call.key());
  call.view.changed(call.key());
  return stream_id_reply(id);
}

Outcome xtrim(const Call& call) {
  TRY_ASSIGN(const auto trim, stream_trim_args(call.args, false));
  if (trim.end < call.args.size()) return syntax_error();
  TRY(check_stream_trim(trim, true));
  TRY_ASSIGN(auto* stream, call.view.find<Stream>(call.key()));
  return changed_count(call, stream != nullptr ? trim_stream(*stream, trim) : 0);
}

Outcome xdel(const Call& call) {
  TRY_ASSIGN(auto* stream, call.view.find<Stream>(call.key()));
  if (stream == nullptr) return Reply::integer(0);
  TRY_ASSIGN(const auto ids, stream_id_args(std::span(call.args).subspan(2)));
  stream->prefetch(ids);
  size_t deleted = 0;
  for (const auto id : ids) {
    call.view.check_time();
    if (stream->erase(id)) ++deleted;
  }
  return changed_count(call, deleted);
}

Outcome xlen(const Call& call) {
  TRY_ASSIGN(const auto* stream, call.view.find<Stream>(call.key()));
  return Reply::integer(stream != nullptr ? stream->size() : 0);
}

Outcome xrange(const Call& call) {
  const bool reverse = call.command.name == "xrevrange";
  TRY_ASSIGN(const auto range, stream_range_args(call.args[reverse ? 3 : 2], call.args[reverse ? 2 : 3]));
  int64_t count = INT64_MAX;
  for (size_t i = 4; i < call.args.size(); i += 2) {
    if (i + 1 == call.args.size() || !is_word(call.args[i], "count")) return syntax_error();
    TRY_ASSIGN(count, integer_arg(call.args[i + 1]));
  }
  TRY_ASSIGN(const auto* stream, call.view.find<Stream>(call.key()));
  if (stream == nullptr) return Reply::array();
  return count > 0 ? stream_range_reply(*stream, range, count, reverse) : Reply::null_array();
}

Outcome xsetid(const Call& call) {
  TRY_ASSIGN(const auto id, stream_id_arg(call.args[2]));
  int64_t added = -1;
  StreamId deleted;
  for (size_t i = 3; i < call.args.size(); i += 2) {
    if (i + 1 == call.args.size()) return syntax_error();
    if (is_word(call.args[i], "entriesadded")) {
      TRY_ASSIGN(added, integer_arg(call.args[i + 1]));
      if (added < 0) return refuse("entries_added must be positive");
    } else if (is_word(call.args[i], "maxdeletedid")) {
      TRY_ASSIGN(deleted, stream_id_arg(call.args[i + 1]));
      if (id < deleted) return refuse("The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
    } else {
      return syntax_error();
    }
  }
  TRY_ASSIGN(auto* stream, call.view.find<Stream>(call.key()));
  if (stream == nullptr) return refuse("no such key");
  if (stream->size() > 0 && id < stream->id_at(stream->size() - 1))
    return refuse("The ID specified in XSETID is smaller than the target stream top item");
  if (added >= 0 && std::cmp_less(added, stream->size()))
    return refuse("The entries_added specified in XSETID is smaller than the target stream length");
  const auto old = stream->counters();
  stream->set_counters({id, deleted == StreamId{} ? old.max_deleted_id : deleted,
                        added < 0 ? old.entries_added : static_cast<uint64_t>(added)});
  call.view.changed(call.key());
  return Reply::ok();
}

base::Result<StreamId> stream_bound_arg(std::string_view arg, bool is_start) {
  if (arg == "-") return StreamId{};
  if (arg == "+") return StreamId::max();
  const bool excluded = arg.starts_with('(');
  TRY_ASSIGN(const auto id, stream_id_arg(arg.substr(excluded ? 1 : 0), is_start ? 0 : UINT64_MAX));
  if (!excluded) return id;
  if (const auto inner = is_start ? id.next() : id.previous()) return *inner;
  return refuse(is_start ? "invalid start ID for the interval" : "invalid end ID for the interval");
}

}  // namespace

int64_t stream_now_ms(View& view, const std::string& key) {
  return view.now_ms + view.workspace.clock_offset_ms(locate_key(view.db, key));
}

base::Result<StreamId> stream_id_arg(std::string_view arg, uint64_t default_seq) {
  const auto dash = arg.find('-');
  const auto ms = cursor_arg(arg.substr(0, dash));
  const auto seq = dash == std::string_view::npos ? default_seq : cursor_arg(arg.substr(dash + 1));
  if (!ms || !seq) return refuse("Invalid stream ID specified as stream command argument");
  return StreamId{*ms, *seq};
}

base::Result<std::vector<StreamId>> stream_id_args(std::span<const std::string> args) {
  std::vector<StreamId> ids;
  for (const auto& arg : args) {
    TRY_ASSIGN(ids.emplace_back(), stream_id_arg(arg));
  }
  return ids;
}

base::Result<Stream::Range> stream_range_args(std::string_view start, std::string_view end) {
  TRY_ASSIGN(const auto first, stream_bound_arg(start, true));
  TRY_ASSIGN(const auto last, stream_bound_arg(end, false));
  return Stream::Range{first, last};
}

base::Result<Stream*> create_stream(View& view, const std::string& key) {
  view.put(key, Stream());
  return view.open<Stream>(key);
}

Reply named_reply(std::string name, Reply content) {
  auto out = Reply::array();
  out.add(Reply::bulk(std::move(name)));
  out.add(std::move(content));
  return out;
}

Reply stream_entry_reply(StreamId id, Stream::Fields fields) {
  auto content = Reply::array();
  for (auto& text : fields) content.add(Reply::bulk(std::move(text)));
  return named_reply(id.text(), std::move(content));
}

Reply stream_range_reply(const Stream& stream, Stream::Range range, size_t limit, bool reverse) {
  auto out = Reply::array();
  const auto add = [&](StreamId id, Stream::Fields fields) {
    return out.add(stream_entry_reply(id, std::move(fields)));
  };
  stream.each_entry(range, add, limit, reverse);
  return out;
}

Commands stream_commands() {
  return {
      {"xadd", -5, kWrite, kOneKey, xadd, WriteKind::appends, change_event('t', "xadd")},
      {"xdel", -3, kWrite, kOneKey, xdel, WriteKind::consumes, change_event('t', "xdel")},
      {"xlen", 2, kRead, kOneKey, xlen},
      {"xrange", -4, kRead, kOneKey, xrange},
      {"xrevrange", -4, kRead, kOneKey, xrange},
      {"xsetid", -3, kWrite, kOneKey, xsetid, WriteKind::adds, change_event('t', "xsetid")},
      {"xtrim", -4, kWrite, kOneKey, xtrim, WriteKind::neutral, change_event('t', "xtrim")},
  };
}

}  // namespace cantle::respgate
