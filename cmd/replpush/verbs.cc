#include "cmd/replpush/verbs.h"

#include <unistd.h>

#include <cstdio>

#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/exit.h"
#include "lib/common/daemon/output.h"
#include "lib/store/host/system_host.h"
#include "lib/common/io/address.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/signal.h"
#include "lib/control/model/partition_name.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/peer.h"
#include "lib/common/wire/codec.h"

#include <csignal>

namespace cantle::replpush {

using base::Code;

namespace {

constexpr base::Duration kAsk = std::chrono::seconds(10);
constexpr base::Duration kPoll = std::chrono::milliseconds(100);

base::Result<std::string> call(const ToolFlags& flags, std::string_view method, const std::string& params) {
  TRY_ASSIGN(const auto address, io::parse_address(flags.socket));
  rpc::PeerOptions options;
  options.identity.token = flags.token;
  auto answer = rpc::call_sync(address, method, params, kAsk, options);
  if (!answer && answer.error().code == Code::unavailable)
    return base::fail(Code::not_found, "cannot reach replpush at " + flags.socket + ": " + answer.error().text);
  return answer;
}

// All rows, however many pages they take.
base::Result<model::PushList> fetch(const ToolFlags& flags) {
  model::PushList all;
  for (std::string after;;) {
    TRY_ASSIGN(const auto bytes, call(flags, kRpc.list, wire::encode(model::PushListRequest{after, 0})));
    TRY_ASSIGN(auto page, wire::decode<model::PushList>(bytes));
    if (after.empty())
      all = page;
    else
      all.streams.insert(all.streams.end(), page.streams.begin(), page.streams.end());
    if (!page.more || page.streams.empty()) return all;
    after = page.streams.back().id;
  }
}

bool matches(const std::string& which, const model::PushStreamRow& r) {
  mv::Target t;
  t.table = r.table;
  t.server = r.server;
  t.source = r.source;
  t.partition = r.partition;
  t.id = {r.own, r.target};
  return mv::names(which, t);
}

// Streams span tables, so a region, key or point would select nothing.
base::Status check_selector(const ToolFlags& flags) {
  const auto& which = flags.which;
  const std::string use_id = "replpush names a partition only by its ID; see replpush list or partc route --json";
  if (which.starts_with('#') || which.starts_with("key:") || which.starts_with("point:"))
    return base::fail(Code::usage, use_id);
  if (model::parse_region_number(which))
    std::fprintf(stderr, "replpush: hint: %s is not read as a region number; %s\n", which.c_str(), use_id.c_str());
  return base::ok();
}

void say_what_is_missing(const model::PushList& list) {
  if (!list.paused.empty()) std::fprintf(stderr, "replication is paused: %s\n", list.paused.c_str());
  for (const auto& s : list.streams)
    if (!s.caught_up)
      std::fprintf(stderr, "%s partition %s to %s: %s, LSN %s of %s%s%s\n", s.table.c_str(),
                   to_string(s.partition).substr(0, 8).c_str(), s.server.name.c_str(), s.state.c_str(),
                   to_string(s.confirmed).c_str(), to_string(s.end).c_str(), s.why.empty() ? "" : ": ", s.why.c_str());
  for (const auto& p : list.proofs)
    if (p.state != "dropped")
      std::fprintf(stderr, "%s partition %s, to be dropped: %s%s%s\n", p.table.c_str(),
                   to_string(p.partition).substr(0, 8).c_str(), p.state.c_str(), p.why.empty() ? "" : ": ",
                   p.why.c_str());
}

// The one that runs does the work; this one waits for it.
base::Result<int> once_beside(const ToolFlags& flags, base::Duration limit, bool json) {
  TRY(call(flags, kRpc.wake, wire::encode(model::PushAsk{})));
  base::SystemClock clock;
  const auto until = clock.now() + limit;
  model::PushList last;
  do {
    TRY_ASSIGN(last, fetch(flags));
    if (last.all_done) return daemon::kExitDone;
    ::usleep(static_cast<useconds_t>(base::to_ms(kPoll) * 1000));
  } while (clock.now() < until);
  if (!json) say_what_is_missing(last);
  return base::fail(Code::cancelled, "replication is incomplete; see replpush list --waiting");
}

}  // namespace

base::Result<int> list(const daemon::GlobalFlags& global, const ToolFlags& flags) {
  TRY(check_selector(flags));
  TRY_ASSIGN(const auto all, fetch(flags));
  daemon::Printer out(global.format,
                      {"target", "table", "partition", "server", "state", "confirmed", "end", "sent_bytes", "why"});
  for (const auto& s : all.streams) {
    if (!matches(flags.which, s) || (flags.waiting && s.caught_up)) continue;
    const std::string state = s.caught_up && s.state == "idle" ? "through" : s.state;
    out.row({to_string(s.target), s.table, to_string(s.partition), s.server.name,
             s.snapshot ? state + " (snapshot)" : state, s.confirmed.value, s.end.value, s.sent_bytes, s.why});
  }
  for (const auto& p : all.proofs)
    out.row({to_string(p.assignment), p.table, to_string(p.partition), "-", "drop: " + p.state, p.proved,
             daemon::Missing{}, daemon::Missing{}, p.why});
  out.flush();
  if (!all.paused.empty()) std::fprintf(stderr, "replication is paused: %s\n", all.paused.c_str());
  for (const auto& h : all.holds) std::fprintf(stderr, "held: %s\n", h.empty() ? "all" : h.c_str());
  return daemon::kExitDone;
}

base::Result<int> ask(const daemon::GlobalFlags& global, const ToolFlags& flags, const std::string& verb) {
  if (verb != "release") TRY(check_selector(flags));  // any stored hold can be released
  TRY_ASSIGN(const auto bytes,
             call(flags, verb.c_str(), wire::encode(model::PushAsk{flags.which == "all" ? "" : flags.which})));
  TRY_ASSIGN(const auto reply, wire::decode<model::PushAsked>(bytes));
  daemon::print_object(global.format, {{"verb", verb}, {"streams", reply.streams}});
  // A hold of something that is not there yet is kept for when it is.
  return reply.streams == 0 && verb != "hold" && verb != "release" ? daemon::kExitNotThere : daemon::kExitDone;
}

base::Result<int> once(const daemon::GlobalFlags& global, const Config& config, const ToolFlags& flags) {
  TRY_ASSIGN(const auto limit, daemon::parse_duration(flags.timeout));
  const bool json = global.format == daemon::Format::json;
  io::Loop loop;
  host::SystemHost host(loop, config.data_dir, config.index_dir);
  Service service(host, config);
  bool stopped = false;
  std::optional<base::Error> failed;
  io::Signal term(loop, SIGTERM, [&] { stopped = true; }), interrupt(loop, SIGINT, [&] { stopped = true; });
  service.start([] {}, [&](base::Error e) { failed = std::move(e); });
  if (failed && failed->code == Code::conflict) return once_beside(flags, limit, json);
  loop.run_for(limit, [&] { return failed || stopped || service.all_done(); });
  if (failed) return base::fail(std::move(*failed));
  const bool done = service.all_done();
  const auto status = service.status_line();
  if (!done && !json) {
    for (const auto& s : service.mover().streams(loop.now()))
      if (!s.caught_up)
        std::fprintf(stderr, "%s partition %s to %s: %s%s%s\n", s.target.table.c_str(),
                     to_string(s.target.partition).substr(0, 8).c_str(), s.target.server.name.c_str(), s.state.c_str(),
                     s.why.empty() ? "" : ": ", s.why.c_str());
  }
  bool flushed = false;
  service.stop([&] { flushed = true; });
  loop.run_for(std::chrono::seconds(10), [&] { return flushed; });
  if (!done) return base::fail(Code::cancelled, "replication is incomplete: " + status);
  return daemon::kExitDone;
}

}  // namespace cantle::replpush
