// Consumer groups: XGROUP, and the count of the entries that a group has read.
#include <algorithm>

#include "cmd/respgate/commands/dispatch.h"
#include "cmd/respgate/commands/streams/streams.h"

namespace cantle::respgate {

namespace {

struct XgroupOptions {
  bool make_stream = false;
  int64_t entries_read = -1;
};

base::Result<XgroupOptions> xgroup_options(const Call& call) {
  XgroupOptions options;
  for (size_t i = 5; i < call.args.size(); ++i) {
    if (is_word(call.args[1], "create") && is_word(call.args[i], "mkstream")) {
      options.make_stream = true;
    } else if (i + 1 < call.args.size() && is_word(call.args[i], "entriesread")) {
      TRY_ASSIGN(options.entries_read, integer_arg(call.args[++i]));
      if (options.entries_read < -1) return refuse("value for ENTRIESREAD must be positive or -1");
    } else {
      return stream_usage_error(call);
    }
  }
  return options;
}

base::Result<Stream*> xgroup_stream(const Call& call) {
  TRY_ASSIGN(auto* stream, call.view.find<Stream>(call.args[2]));
  if (stream != nullptr) return stream;
  return refuse(
      "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option "
      "to create an empty stream automatically.");
}

Outcome xgroup_create(const Call& call) {
  const auto &key = call.args[2], &name = call.args[3], &position = call.args[4];
  TRY_ASSIGN(const auto options, xgroup_options(call));
  TRY_ASSIGN(auto* stream, options.make_stream ? call.view.find<Stream>(key) : xgroup_stream(call));
  const auto last = stream != nullptr ? stream->counters().last_id : StreamId{};
  TRY_ASSIGN(const auto id, position == "$" ? last : stream_id_arg(position));
  if (stream == nullptr) {
    TRY_ASSIGN(stream, create_stream(call.view, key));
  }
  if (stream->find_group(name)) return base::fail(base::Code::invalid, "BUSYGROUP Consumer Group name already exists");
  stream->put_group({name, id, options.entries_read});
  call.view.changed(key);
  return Reply::ok();
}

Outcome xgroup_setid(const Call& call) {
  const auto& position = call.args[4];
  TRY_ASSIGN(const auto options, xgroup_options(call));
  TRY_ASSIGN(auto* stream, xgroup_stream(call));
  TRY(subcommand_group(call, *stream));
  auto id = position == "$" ? stream->counters().last_id : stream_id_arg(position);
  if (position == "-" || position == "+") id = position == "-" ? StreamId{} : StreamId::max();
  TRY(id);
  stream->put_group({call.args[3], *id, options.entries_read});
  call.view.changed(call.args[2]);
  return Reply::ok();
}

Outcome xgroup_destroy(const Call& call) {
  TRY_ASSIGN(auto* stream, xgroup_stream(call));
  if (!stream->erase_group(call.args[3])) return Reply::integer(0);
  call.view.changed(call.args[2]);
  return Reply::integer(1);
}

Outcome xgroup_createconsumer(const Call& call) {
  TRY_ASSIGN(auto* stream, xgroup_stream(call));
  TRY_ASSIGN(const auto group, subcommand_group(call, *stream));
  if (stream->has_consumer(group.name, call.args[4])) return Reply::integer(0);
  stream->put_consumer(group.name, {call.args[4], stream_now_ms(call.view, call.args[2]), -1});
  call.view.changed(call.args[2]);
  return Reply::integer(1);
}

Outcome xgroup_delconsumer(const Call& call) {
  TRY_ASSIGN(auto* stream, xgroup_stream(call));
  TRY_ASSIGN(const auto group, subcommand_group(call, *stream));
  if (!stream->has_consumer(group.name, call.args[4])) return Reply::integer(0);
  const auto pending = stream->pending_count(group.name, call.args[4]);
  stream->erase_consumer(group.name, call.args[4]);
  call.view.changed(call.args[2]);
  return Reply::integer(pending);
}

Outcome xgroup(const Call& call) {
  static constexpr SubcommandRow<DataHandler> kRows[] = {
      {"CREATE key group id|$ [MKSTREAM] [ENTRIESREAD count]", -5, xgroup_create},
      {"CREATECONSUMER key group consumer", 5, xgroup_createconsumer},
      {"DELCONSUMER key group consumer", 5, xgroup_delconsumer},
      {"DESTROY key group", 4, xgroup_destroy},
      {"SETID key group id|$ [ENTRIESREAD count]", -5, xgroup_setid},
  };
  return dispatch_subcommand(kRows, call.args, call);
}

WriteKind xgroup_kind(const Call& call) {
  return lower(call.args[1]).starts_with("create") ? WriteKind::adds : WriteKind::neutral;
}

void xgroup_events(EventList& list) { list.add('t', "xgroup-" + lower(list.call.args[1]), list.written.front()); }

}  // namespace

StreamProgress::StreamProgress(const Stream& stream)
    : counters_(stream.counters()), size_(stream.size()), first_(size_ > 0 ? stream.id_at(0) : StreamId{}) {}

// A group that is before the first entry may have lost entries to a trim, so its count does not continue.
void StreamProgress::advance(Stream::Group& group, StreamId delivered) const {
  const bool counted = group.entries_read >= 0 && group.entries_read < INT64_MAX && group.last_delivered >= first_ &&
                       !has_gaps_from(group.last_delivered);
  group.entries_read = counted ? group.entries_read + 1 : added_up_to(delivered);
  group.last_delivered = delivered;
}

std::optional<uint64_t> StreamProgress::lag(const Stream::Group& group) const {
  const bool counted = counters_.entries_added > 0 && group.entries_read >= 0 && !has_gaps_from(group.last_delivered);
  if (counted && (size_ == 0 || group.last_delivered < first_)) return size_;
  const auto entries_read = counted ? group.entries_read : added_up_to(group.last_delivered);
  if (entries_read < 0) return std::nullopt;
  return counters_.entries_added - entries_read;
}

bool StreamProgress::has_gaps_from(StreamId id) const {
  return size_ > 0 && counters_.max_deleted_id != StreamId{} && counters_.max_deleted_id >= id;
}

int64_t StreamProgress::added_up_to(StreamId id) const {
  const auto added = counters_.entries_added;
  if (added == 0 || (size_ == 0 && id <= counters_.last_id)) return static_cast<int64_t>(added);
  if (id != StreamId{} && id < counters_.max_deleted_id) return -1;
  if (id == counters_.last_id) return static_cast<int64_t>(added);
  if (id > first_ || has_gaps_from(first_)) return -1;
  return static_cast<int64_t>(added - size_ + (id == first_ ? 1 : 0));
}

base::Result<StreamGroup> find_stream_group(View& view, const std::string& key, const std::string& name,
                                            const char* context) {
  TRY_ASSIGN(auto* stream, view.find<Stream>(key));
  if (stream != nullptr)
    if (auto group = stream->find_group(name)) return StreamGroup{*stream, std::move(*group)};
  return base::fail(base::Code::invalid,
                    "NOGROUP No such key '" + key + "' or consumer group '" + name + "'" + context);
}

std::vector<size_t> stream_subcommand_keys(const Args& args) {
  return args.size() > 2 ? std::vector<size_t>{2} : std::vector<size_t>();
}

std::unexpected<base::Error> stream_usage_error(const Call& call) {
  return refuse("unknown subcommand or wrong number of arguments for '" + call.args[1] + "'. " +
                (call.command.name == "xinfo" ? "Try XINFO HELP." : "Try XGROUP HELP."));
}

base::Result<Stream::Group> subcommand_group(const Call& call, const Stream& stream) {
  if (auto group = stream.find_group(call.args[3])) return std::move(*group);
  return base::fail(base::Code::invalid,
                    "NOGROUP No such consumer group '" + call.args[3] + "' for key name '" + call.args[2] + "'");
}

Commands stream_group_commands() {
  Commands all{
      {"xgroup", -2, kWrite, {.find = stream_subcommand_keys}, xgroup, xgroup_kind, custom_events(xgroup_events)}};
  for (const auto family : {stream_read_commands, stream_pending_commands, stream_delete_commands})
    for (const auto& command : family()) all.push_back(command);
  return all;
}

}  // namespace cantle::respgate
