// XDELEX and XACKDEL, which delete entries with regard to consumer groups.
#include "cmd/respgate/commands/streams/streams.h"

namespace cantle::respgate {

namespace {

struct DeleteRequest {
  std::optional<DeletePolicy> policy{};
  std::span<const std::string> ids{};
};

// A policy and IDS count id..., in either order.
base::Result<DeleteRequest> delete_request_args(std::span<const std::string> rest) {
  DeleteRequest request;
  while (!rest.empty()) {
    if (const auto policy = delete_policy_arg(rest[0]); policy && !request.policy) {
      request.policy = policy;
      rest = rest.subspan(1);
    } else if (rest.size() > 1 && is_word(rest[0], "ids")) {
      TRY_ASSIGN(const size_t count, integer_arg(rest[1], 1, "Number of IDs must be a positive integer"));
      if (count > rest.size() - 2) return refuse("The `numids` parameter must match the number of arguments");
      request.ids = rest.subspan(2, count);
      rest = rest.subspan(2 + count);
    } else {
      return syntax_error();
    }
  }
  if (request.ids.empty()) return refuse("IDS option is required");
  return request;
}

// XDELEX key ..., and XACKDEL key group ..., which deletes only entries that were pending in the group.
Outcome delete_entries(const Call& call) {
  const auto* group = call.command.name == "xackdel" ? &call.args[2] : nullptr;
  TRY_ASSIGN(auto* stream, call.view.find<Stream>(call.key()));
  TRY_ASSIGN(const auto request, delete_request_args(std::span(call.args).subspan(group != nullptr ? 3 : 2)));
  auto out = Reply::array();
  if (stream == nullptr || (group != nullptr && !stream->find_group(*group))) {
    for (size_t i = 0; i < request.ids.size(); ++i) out.add(Reply::integer(Deletion::absent));
    return out;
  }
  TRY_ASSIGN(const auto ids, stream_id_args(request.ids));
  const auto policy = request.policy.value_or(DeletePolicy::keepref);
  const auto groups = policy == DeletePolicy::keepref ? std::vector<Stream::Group>() : stream->groups();
  const auto pending_total = [&] {
    size_t total = 0;
    for (const auto& each : groups) total += stream->pending_count(each.name);
    return total;
  };
  // DELREF also removes the pending entries of an entry that is already deleted.
  const size_t old_size = stream->size(), old_pending = policy == DeletePolicy::delref ? pending_total() : 0;
  bool changed = false;
  stream->prefetch(ids);
  for (const auto id : ids) {
    call.view.check_time();
    const bool acknowledged = group != nullptr && stream->erase_pending(*group, id);
    const auto result = group == nullptr || acknowledged ? delete_entry(*stream, groups, id, policy) : Deletion::absent;
    changed = changed || acknowledged || result == Deletion::deleted;
    out.add(Reply::integer(acknowledged && result == Deletion::absent ? Deletion::deleted : result));
  }
  if (changed || (old_pending > 0 && pending_total() < old_pending)) call.view.changed(call.key());
  if (stream->size() < old_size) call.view.add_event('t', "xdel", call.key());
  return out;
}

}  // namespace

std::optional<DeletePolicy> delete_policy_arg(std::string_view arg) {
  if (is_word(arg, "keepref")) return DeletePolicy::keepref;
  if (is_word(arg, "delref")) return DeletePolicy::delref;
  if (is_word(arg, "acked")) return DeletePolicy::acked;
  return std::nullopt;
}

Deletion delete_entry(Stream& stream, std::span<const Stream::Group> groups, StreamId id, DeletePolicy policy) {
  for (const auto& group : groups) {
    if (policy == DeletePolicy::acked && (group.last_delivered < id || stream.find_pending(group.name, id)))
      return Deletion::spared;
    if (policy == DeletePolicy::delref) stream.erase_pending(group.name, id);
  }
  return stream.erase(id) ? Deletion::deleted : Deletion::absent;
}

Commands stream_delete_commands() {
  return {
      {"xackdel", -6, kWrite, kOneKey, delete_entries, WriteKind::consumes, kNoEvents},
      {"xdelex", -5, kWrite, kOneKey, delete_entries, WriteKind::consumes, kNoEvents},
  };
}

}  // namespace cantle::respgate
