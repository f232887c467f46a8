// Arguments, replies and rules that the stream commands share.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "cmd/respgate/commands/arguments.h"

namespace cantle::respgate {

base::Result<StreamId> stream_id_arg(std::string_view arg, uint64_t default_seq = 0);
base::Result<std::vector<StreamId>> stream_id_args(std::span<const std::string> args);
// A bound may also be "-", "+", or an excluded ID after "(".
base::Result<Stream::Range> stream_range_args(std::string_view start, std::string_view end);

// Creates the stream, so call it only when the command can no longer fail.
base::Result<Stream*> create_stream(View& view, const std::string& key);

inline Reply stream_id_reply(StreamId id) { return Reply::bulk(id.text()); }
// Unlike Reply::array(), it does not copy the second element.
Reply named_reply(std::string name, Reply content);
Reply stream_entry_reply(StreamId id, Stream::Fields fields);
Reply stream_range_reply(const Stream& stream, Stream::Range range, size_t limit, bool reverse = false);

// The time as TIME reports it. The server of `key` is asked if necessary, since the command needs that one anyway.
int64_t stream_now_ms(View& view, const std::string& key);
// Never negative: clocks differ slightly, and can step back.
inline int64_t stream_idle_ms(int64_t now_ms, int64_t since_ms) {
  return since_ms < now_ms ? now_ms - (since_ms > 0 ? since_ms : 0) : 0;
}
inline int64_t stream_idle_ms(const View& view, int64_t since_ms) { return stream_idle_ms(view.now_ms, since_ms); }

// Counts how many entries a group has read, and how many it has left. Deleted entries can make both unknown.
class StreamProgress {
 public:
  explicit StreamProgress(const Stream& stream);
  void advance(Stream::Group& group, StreamId delivered) const;
  std::optional<uint64_t> lag(const Stream::Group& group) const;

 private:
  bool has_gaps_from(StreamId id) const;   // whether XDEL has deleted this or a later entry
  int64_t added_up_to(StreamId id) const;  // -1: unknown

  Stream::Counters counters_;
  size_t size_;
  StreamId first_;
};

struct StreamGroup {
  Stream& stream;
  Stream::Group group;
};
// `context` ends the text of the NOGROUP error.
base::Result<StreamGroup> find_stream_group(View& view, const std::string& key, const std::string& name,
                                            const char* context = "");
// The next pending entries from `first` on, at most `limit` and about 64 KiB. Prefetches their stream entries.
std::vector<Stream::Pending> pending_batch(const StreamGroup& target, std::optional<Stream::Name> consumer,
                                           StreamId first, size_t limit);
// Creates the consumer, or resets its idle time if that has reached a second. Polling thus rarely causes a write.
void mark_consumer_seen(View& view, const std::string& key, const StreamGroup& target, const std::string& name);
// For a consumer that has got a pending entry: creates it, or resets its idle and inactive times.
void mark_consumer_active(View& view, const std::string& key, const StreamGroup& target, const std::string& name);
// Stream::put_pending(), within the transaction's limits of memory and time.
void record_delivery(View& view, const StreamGroup& target, const Stream::Pending& pending);

// How a deletion treats consumer groups: it ignores them, removes their pending entries, or spares what they need.
enum class DeletePolicy : uint8_t { keepref, delref, acked };
std::optional<DeletePolicy> delete_policy_arg(std::string_view arg);
// The values are those of XDELEX's reply.
enum class Deletion : int8_t { absent = -1, deleted = 1, spared = 2 };
// `groups` are all groups of the stream.
Deletion delete_entry(Stream& stream, std::span<const Stream::Group> groups, StreamId id, DeletePolicy policy);

// XGROUP and XINFO.
std::vector<size_t> stream_subcommand_keys(const Args& args);
std::unexpected<base::Error> stream_usage_error(const Call& call);
// Finds the group that follows the subcommand's key.
base::Result<Stream::Group> subcommand_group(const Call& call, const Stream& stream);

// stream_group_commands() includes these.
Commands stream_read_commands();
Commands stream_pending_commands();
Commands stream_delete_commands();

}  // namespace cantle::respgate
