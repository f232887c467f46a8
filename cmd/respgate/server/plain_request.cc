#include "cmd/respgate/server/plain_request.h"

#include "cmd/respgate/commands/arguments.h"
#include "lib/common/model/expiry.h"

namespace cantle::respgate {

namespace {

bool parse_plain_ttl(const std::string& arg, uint64_t unit_ms, PlainRequest& request) {
  const auto count = parse_integer(arg).value_or(0);
  request.ttl_ms = static_cast<uint64_t>(count) * unit_ms;
  return count > 0 && static_cast<uint64_t>(count) <= model::kTtlMaxMs / unit_ms;
}

bool parse_plain_set(std::string_view name, const Args& args, PlainRequest& request) {
  if (name == "setex" || name == "psetex") {
    request.value = &args[3];
    return parse_plain_ttl(args[2], name == "setex" ? 1000 : 1, request);
  }
  if (name != "set") return false;
  request.value = &args[2];
  if (args.size() != 5) return args.size() == 3;
  const bool seconds = is_word(args[3], "ex");
  return (seconds || is_word(args[3], "px")) && parse_plain_ttl(args[4], seconds ? 1000 : 1, request);
}

}  // namespace

std::optional<PlainRequest> plain_request(const Unit& unit) {
  if (unit.exec || is_cancelled(&unit) || unit.steps[0].ready) return std::nullopt;
  const auto& step = unit.steps[0];
  PlainRequest request;
  if (unit.lists_keys && step.command->name == "get") return std::nullopt;  // tracking needs the version
  if (step.command->name != "get" &&
      (!unit.event_classes.empty() || !parse_plain_set(step.command->name, step.args, request) ||
       request.value->size() > model::kValueMax || is_tagged(*request.value)))
    return std::nullopt;
  request.key = stored_key(step.db, step.args[1]);
  if (is_digest_key(request.key)) return std::nullopt;
  return request;
}

void finish_plain_set(Unit& unit) {
  unit.reply = Reply::ok();
  unit.finished = unit.wrote = unit.plain = true;
}

bool finish_plain_get(Unit& unit, bool found, std::string record) {
  if (is_tagged(record)) return false;
  unit.reply = found ? Reply::bulk(std::move(record)) : Reply::null();
  unit.hits = found;
  unit.misses = !found;
  unit.finished = unit.plain = true;
  return true;
}

}  // namespace cantle::respgate
