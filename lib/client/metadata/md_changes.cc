// MdClient::change: has a change made once, whatever happens on the way.
#include <algorithm>

#include "lib/client/metadata/md_client_core.h"
#include "lib/common/coord/format_survey.h"
#include "lib/common/coord/layout.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::client {
namespace {

using base::Code;

// The same change id goes to one metadata server after the other. What an earlier one may still be at makes a refusal
// of a later one uncertain, until that server says that it is not.
struct ChangeRounds : MdRounds {
  model::MdChange request{};
  bool creates = false;
  std::set<model::ServerId> unsure{};  // asked, and no answer came

  io::Task<model::MdChangeReply> send() {
    for (bool first_round = true;; first_round = false) {
      auto lookup = creates ? any_mdserver() : core.members(request.table, first_round, deadline);
      const auto list = to_ask(co_await lookup);
      if (!list) co_return co_await refused(list.error());
      for (size_t at = 0; at < list->size(); ++at) {
        const auto left = deadline - core.now();
        if (left <= base::Duration::zero()) co_return out_of_time();
        // One that hangs leaves the others their share of the time; it may be at it yet.
        const auto share = at + 1 < list->size()
                               ? std::min<base::Duration>(left / static_cast<int64_t>(list->size() - at), kMdAttempt)
                               : left + std::chrono::seconds(1);
        const auto& to = (*list)[at];
        // The server must not outlive the client's patience by much: what it answers later nobody hears.
        request.deadline_ms = static_cast<uint32_t>(std::max<int64_t>(1, base::to_ms(left)));
        auto bytes = co_await core.call(to, kRpc.md_change, wire::encode(request), {.timeout = share});
        if (bytes) {
          auto reply = wire::decode<model::MdChangeReply>(*bytes);
          if (!reply) co_return co_await refused(reply.error());
          core.answered[request.table] = to;
          co_return reply;
        }
        note_failure(to, std::move(bytes).error());
        // Sent again with the same id, to whomever: it is applied once (S28).
        if (!worth_asking_another(last.code)) co_return co_await refused(last);
      }
      if (const auto paused = co_await pause(); !paused) co_return out_of_time();
    }
  }

  // A table that is to be made has no list yet.
  io::Task<MdClient::Core::ServerList> any_mdserver() {
    co_await io::wait([this](const io::Wake& wake) { core.servers.refresh(wake); });
    auto found = request.metadata_servers;
    if (found.empty())
      for (const auto& entry : core.servers.all())
        if (entry.live && entry.active.role == coord::Role::mdserver) found.push_back(entry.id);
    if (found.empty()) co_return base::fail(Code::unavailable, "no metadata server is registered");
    co_return co_await core.responsive_first(std::move(found), deadline);
  }

  void note_failure(const model::ServerId& to, base::Error error) {
    last = std::move(error).wrap(to.name);
    if (last.code == Code::outcome_unknown)
      unsure.insert(to);
    else
      unsure.erase(to);
    // The protocol has no code for "exists", so every release sends it as FAULTED.
    if (const auto exists = "table " + request.table + " already exists";
        creates && last.code == Code::faulted && last.text.find(exists) != std::string::npos)
      last = {Code::exists, exists};
  }

  // A definite no is definite only when nobody is at it any more.
  io::Task<model::MdChangeReply> refused(base::Error error) {
    const model::MdOutcome question{request.table, request.change, request.since, true};
    while (!unsure.empty()) {
      if (core.now() >= deadline) co_return out_of_time();
      const auto who = *unsure.begin();
      const auto bytes = co_await core.call(who, kRpc.md_outcome, wire::encode(question), {.timeout = kMdAttempt});
      const auto reply = bytes.and_then(wire::decode<model::MdOutcomeReply>);
      if (reply && reply->outcome == model::ChangeOutcome::committed)
        co_return model::MdChangeReply{{}, {}, reply->txnseq, true};
      if (reply && reply->outcome == model::ChangeOutcome::absent)
        unsure.erase(who);
      else if (const auto paused = co_await pause(); !paused)
        co_return out_of_time();
    }
    co_return base::fail(std::move(error));
  }

  std::unexpected<base::Error> out_of_time() const {
    if (unsure.empty()) return base::fail(last);
    base::Error error(Code::outcome_unknown,
                      "change " + to_string(request.change) + " may have been committed: " + last.text);
    error.detail = to_string(request.change);
    return base::fail(std::move(error));
  }
};

// The metadata server gates only the formats that a map records, and one of the previous release refuses a newer
// change without naming the cause. Any other outcome of this check is left to the server.
io::Task<model::MdChangeReply> check_format_and_send(ChangeRounds change, uint32_t format, uint32_t current_format) {
  auto& core = change.core;
  if (format > std::max(model::kFormatServed, current_format) && core.session.connected()) {
    const auto survey = co_await io::await_result<coord::FormatSurvey>(
        [&core](const auto& done) { coord::read_format_survey(core.session, core.layout, done); });
    const auto supported = survey ? coord::check_format(*survey, format) : base::ok();
    if (!supported && supported.error().detail == coord::kFormatRefused) co_return base::fail(supported.error());
  }
  co_return co_await change.send();
}

}  // namespace

void MdClient::change(ChangeSpec spec, base::Duration timeout, Done<model::MdChangeReply> done) {
  ChangeRounds rounds{{*core_, core_->now() + timeout}};
  auto& r = rounds.request;
  r.table = spec.table;
  r.base = spec.base;
  r.change = spec.change.none() ? model::ChangeId::draw(core_->random) : spec.change;
  if (const auto map = map_in_hand(spec.table)) r.since = map->txnseq;
  r.ops = wire::encode_operations(spec.operations);
  r.metadata_servers = std::move(spec.metadata_servers);
  r.gather = spec.gather;
  rounds.creates = !spec.operations.empty() && std::holds_alternative<model::ops::CreateTable>(spec.operations.front());
  uint32_t needed = model::kFormatMin;
  for (const auto& op : spec.operations) needed = std::max(needed, model::format_needed(op));
  const auto current = rounds.creates ? nullptr : map_in_hand(spec.table);
  core_->tasks.run(check_format_and_send(std::move(rounds), needed, current ? current->format : 0), std::move(done));
}

}  // namespace cantle::client
