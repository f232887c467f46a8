#include "cmd/respgate/server/plain_request.h"

namespace cantle::respgate {

std::string plain_request_key(const Table& table, const Unit& unit) {
  if (unit.exec || unit.abandoned || unit.steps[0].ready) return {};
  const auto& step = unit.steps[0];
  const auto& args = step.args;
  const bool plain_set =
      step.command->name == "set" && args.size() == 3 && args[2].size() <= model::kValueMax && !is_tagged(args[2]);
  if (!plain_set && step.command->name != "get") return {};
  auto key = stored_key(step.db, args[1]);
  if (key.starts_with(kReservedPrefix) && (is_digest_key(key) || !table.upgraded())) key.clear();
  return key;
}

void send_plain_request(const Table& table, std::string key, Unit& unit, const std::function<void()>& done) {
  const auto& step = unit.steps[0];
  if (step.command->has(Command::write))
    return table.client().put(table.name(), std::move(key), step.args[2], {.timeout = table.timeout(), .ttl_ms = 0},
                              [&unit, done](const base::Result<model::WriteReply>& reply) {
                                unit.reply = Reply::ok();
                                unit.finished = unit.wrote = reply.has_value();
                                if (!reply) fail_unit(unit, resp_error(reply.error(), true).text);
                                done();
                              });
  table.client().get(table.name(), std::move(key), {model::Level::linearizable, table.timeout()},
                     [&unit, done](base::Result<model::GetReply> reply) {
                       if (!reply && reply.error().code != base::Code::not_found) {
                         fail_unit(unit, resp_error(reply.error(), false).text);
                       } else if (!reply || !is_tagged(reply->value)) {
                         unit.reply = reply ? Reply::bulk(std::move(reply->value)) : Reply::null();
                         unit.hits = reply.has_value();
                         unit.misses = !reply;
                         unit.finished = true;
                       }
                       done();
                     });
}

}  // namespace cantle::respgate
