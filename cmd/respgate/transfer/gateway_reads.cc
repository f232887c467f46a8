#include "cmd/respgate/transfer/gateway_reads.h"

#include <algorithm>

#include "lib/common/base/printable.h"
#include "lib/common/model/messages/error_phrases.h"

namespace cantle::respgate::transfer {

namespace {

constexpr int kValueReadAttempts = 3;

// For replies to DUMPPART, which are null or hold the next cursor, the expiry time and the items.
bool has_next_part(const Reply& part) { return !part.items.empty() && !part.items[0].text.empty(); }
// Only a hash with field TTLs has one. Unlike WATCH, it ignores the removal of expired fields, which nobody can stop.
std::string revision_of(const Reply& part) { return part.items.size() > 3 ? part.items[3].text : ""; }

// The gateway's errors for these keys have no prefix of their own.
bool reports_damage(const base::Error& error) {
  return error.code == base::Code::invalid && (model::phrase::has(error.text, model::phrase::kDamagedValue) ||
                                               model::phrase::has(error.text, model::phrase::kSharedPages));
}

base::Result<std::optional<int64_t>> deliver(RedisClient& gateway, const Reply& part, const ValueReceiver& receiver) {
  TRY(gateway.check(part));
  if (part.kind == Reply::Kind::null) return std::nullopt;
  if (part.items.size() < 3) return unexpected_reply(gateway, "DUMPPART");
  TRY(rdb::read_part(part.items[2].text, receiver.add));
  return part.items[1].number;
}

base::Result<std::optional<int64_t>> read_large(RedisClient& gateway, const std::string& key,
                                                const ValueReceiver& receiver) {
  for (int attempt = 0; attempt < kValueReadAttempts; ++attempt) {
    if (!gateway.has_snapshot) TRY(gateway.call({"watch", key}));
    TRY_ASSIGN(auto part, gateway.call({"dumppart", key, ""}));
    const auto revision = revision_of(part);
    bool atomic = !has_next_part(part) || !revision.empty();
    auto expiry = deliver(gateway, part, receiver);
    while (expiry && has_next_part(part)) {
      TRY_ASSIGN(part, gateway.call({"dumppart", key, part.items[0].text}));
      atomic = atomic && revision_of(part) == revision;
      expiry = deliver(gateway, part, receiver);
    }
    if (gateway.has_snapshot) return expiry;
    TRY(gateway.call({"multi"}));
    gateway.send({"exec"});
    TRY_ASSIGN(const auto executed, gateway.receive());
    if (atomic || executed.kind == Reply::Kind::array) return expiry;
    if (attempt + 1 == kValueReadAttempts) TRY(gateway.check(executed));
    receiver.begin();
  }
  return base::fail(base::Code::conflict, "the value keeps changing while it is read; stop its writers");
}

}  // namespace

std::unexpected<base::Error> unexpected_reply(const RedisClient& gateway, const std::string& command) {
  return base::fail(base::Code::malformed, gateway.name() + ": unexpected reply to " + command);
}

base::Result<std::unique_ptr<RedisClient>> connect_gateway(const daemon::GlobalFlags& global, const Flags& flags) {
  if (flags.gateway.empty())
    return base::fail(base::Code::usage, "give the URL of a running gateway with --gateway or CANTLE_RESP");
  TRY_ASSIGN(const auto token, daemon::read_token(global));
  TRY_ASSIGN(auto client, RedisClient::connect({flags.gateway, "", token, global.tls, "--token-file", flags.timeout}));
  client->send({"dumppart"});
  TRY_ASSIGN(const auto probe, client->receive());
  if (is_error(probe, "ERR unknown command"))
    return base::fail(base::Code::usage, flags.gateway + " is not a respgate; check --gateway");
  return client;
}

base::Result<std::vector<std::string>> read_libraries(RedisClient& gateway) {
  TRY_ASSIGN(const auto libraries, gateway.call({"function", "list", "withcode"}));
  std::vector<std::string> codes;
  for (const auto& library : libraries.items) {
    const auto& fields = library.items;
    if (fields.size() < 2 || fields[fields.size() - 2].text != "library_code")
      return unexpected_reply(gateway, "FUNCTION LIST");
    codes.push_back(fields.back().text);
  }
  return codes;
}

base::Status take_snapshot(RedisClient& gateway) {
  TRY(gateway.call({"dumpsnapshot"}));
  gateway.has_snapshot = true;
  return base::ok();
}

base::Status read_values(RedisClient& gateway, std::span<const std::string> keys, const ValueReceiver& receiver) {
  for (size_t index = 0; index < keys.size();) {
    std::vector<Args> commands;
    for (const auto& key : keys.subspan(index, std::min(kBatchKeys, keys.size() - index)))
      commands.push_back({"dumppart", key});
    TRY_ASSIGN(const auto parts, gateway.pipeline(commands));
    for (const auto& part : parts) {
      receiver.begin();
      auto expiry = has_next_part(part) ? read_large(gateway, keys[index], receiver) : deliver(gateway, part, receiver);
      if (!expiry && receiver.damaged && reports_damage(expiry.error())) {
        if (!gateway.has_snapshot) TRY(gateway.call({"unwatch"}));
        receiver.damaged(index++);
        continue;
      }
      if (!expiry) return base::fail(std::move(expiry).error().wrap("key " + base::excerpt(keys[index])));
      TRY(receiver.end(index++, *expiry));
    }
  }
  return base::ok();
}

}  // namespace cantle::respgate::transfer
