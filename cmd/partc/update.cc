// cas, touch, append, incr: writes that depend on what is there, once each.
#include "cmd/partc/key_hint.h"
#include "cmd/partc/points.h"
#include "cmd/partc/redis/load_guard.h"
#include "cmd/partc/ttl.h"
#include "cmd/partc/verbs.h"
#include "lib/common/base/bytes.h"
#include "lib/client/await.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/io/loop.h"

namespace cantle::partc {

using base::Code;

namespace {

constexpr size_t kShownMax = 100;  // bytes of a value in an error's text

// The key and the client of one update, which it awaits.
struct Update {
  Tool& tool;
  client::Client& client;
  std::string key;
  client::UpdateOptions options;
  size_t dimensions = 0;

  static base::Result<Update> of(Tool& tool, const CommonFlags& flags, std::string key, bool keep_ttl = false) {
    TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
    TRY_ASSIGN(const auto ttl_ms, parse_ttl_flag(flags));
    TRY_ASSIGN(const size_t coordinates, add_point(tool, flags, {&key, 1}));
    TRY_ASSIGN(auto* client, tool.client({.deadline = timeout}));
    suggest_escaped_if_absent(tool, *client, flags);
    return Update{
        tool, *client, std::move(key), {.timeout = timeout, .ttl_ms = ttl_ms, .keep_ttl = keep_ttl}, coordinates};
  }
  base::Result<model::WriteReply> await(const std::function<void(client::Done<model::WriteReply>)>& begin) const {
    return client::await<model::WriteReply>(tool.loop(), options.timeout + kSlack, begin);
  }
};

// In a table, what it came to; else everything.
void print(const Update& u, const model::WriteReply& reply) {
  const auto format = u.tool.flags().format;
  if (format == daemon::Format::table) {
    if (reply.result) daemon::print_line(std::to_string(*reply.result));
    return;
  }
  std::vector<std::pair<std::string, daemon::Cell>> members{
      {"version", to_string(reply.version)}, {"lsn", reply.lsn.value}, {"txnseq", reply.txnseq.value}};
  if (reply.result) members.emplace_back("result", *reply.result);
  if (reply.expires_ms) members.emplace_back("expires_ms", *reply.expires_ms);
  members.emplace_back("repeat", reply.repeat.value_or(false));
  daemon::print_object(format, KeyColumns{u.dimensions, format}.object(u.key, std::move(members)));
}

base::Result<model::Expect> parse_expect(const CasFlags& flags) {
  model::Expect expect;
  expect.absent = flags.expect_absent;
  expect.value = flags.expect_value;
  if (flags.expect_version) {
    const auto raw = base::from_hex(*flags.expect_version);
    const auto version = raw ? model::Version::from_bytes(*raw) : base::fail(raw.error());
    if (!version)
      return base::fail(Code::usage, "--expect-version '" + *flags.expect_version + "': " + version.error().text);
    expect.version = *version;
  }
  return expect;
}

// What there is now, for who wants to decide again.
std::string what_is_there(const Update& u, const std::string& table) {
  const auto now = client::await<model::GetReply>(
      u.tool.loop(), u.options.timeout + kSlack, [&](client::Done<model::GetReply> done) {
        u.client.get(table, u.key, {.level = model::Level::linearizable, .timeout = u.options.timeout},
                     std::move(done));
      });
  if (!now && now.error().code == Code::not_found) {
    suggest_escaped(u.tool);
    return "the key does not exist now";
  }
  if (!now) return "cannot read the current value: " + to_string(now.error());
  const auto shown = base::escape(std::string_view(now->value).substr(0, kShownMax));
  return "the current version is " + to_string(now->version) + " and the value is " + shown +
         (now->value.size() > kShownMax ? "… (" + std::to_string(now->value.size()) + " bytes)" : "");
}

// `has_condition`: the user gave one. Otherwise only a missing key makes the condition fail.
base::Result<int> report(const Update& u, const std::string& table, bool has_condition,
                         base::Result<model::WriteReply> reply) {
  if (!reply && reply.error().code == Code::condition_failed) {
    if (!has_condition) {
      suggest_escaped(u.tool);
      return base::fail(Code::not_found, "table " + table + ", key " + KeyColumns{u.dimensions}.describe(u.key) +
                                             ": the key does not exist");
    }
    reply.error().text += "; " + what_is_there(u, table);
  }
  TRY(reply);
  print(u, *reply);
  return daemon::kExitDone;
}

}  // namespace

base::Result<int> cas(Tool& tool, const CasFlags& flags) {
  if ((flags.value || flags.value_file) == flags.remove)
    return base::fail(Code::usage, "cas requires either a value or --delete");
  TRY_ASSIGN(const auto expect, parse_expect(flags));
  std::optional<std::string> value;
  if (!flags.remove) {
    TRY_ASSIGN(value, read_value(flags));
  }
  TRY_ASSIGN(const auto u, Update::of(tool, flags, flags.key, flags.keep_ttl));
  if (value) TRY(refuse_tree_record({u.client, flags.table, u.options.timeout}, u.key, *value));
  const auto send = [&](auto done) { u.client.cas(flags.table, u.key, expect, value, u.options, std::move(done)); };
  return report(u, flags.table, true, u.await(send));
}

base::Result<int> touch(Tool& tool, const CasFlags& flags) {
  TRY_ASSIGN(const auto expect, parse_expect(flags));
  TRY_ASSIGN(const auto u, Update::of(tool, flags, flags.key));
  TRY(refuse_tree_record({u.client, flags.table, u.options.timeout}, u.key, ""));
  const auto send = [&](auto done) { u.client.touch(flags.table, u.key, expect, u.options, std::move(done)); };
  return report(u, flags.table, expect.version || expect.value, u.await(send));
}

base::Result<int> put_existing(Tool& tool, const PutFlags& flags) {
  TRY_ASSIGN(const auto value, read_value(flags));
  TRY_ASSIGN(const auto u, Update::of(tool, flags, flags.key, flags.keep_ttl));
  model::Expect expect;
  expect.present = true;
  TRY(refuse_tree_record({u.client, flags.table, u.options.timeout}, u.key, value));
  const auto send = [&](auto done) { u.client.cas(flags.table, u.key, expect, value, u.options, std::move(done)); };
  return report(u, flags.table, false, u.await(send));
}

base::Result<int> append(Tool& tool, const AppendFlags& flags) {
  TRY_ASSIGN(const auto value, read_value(flags));
  TRY_ASSIGN(const auto u, Update::of(tool, flags, flags.key));
  TRY(refuse_tree_record({u.client, flags.table, u.options.timeout}, u.key, value));
  TRY_ASSIGN(const auto reply,
             u.await([&](auto done) { u.client.append(flags.table, u.key, value, u.options, std::move(done)); }));
  print(u, reply);
  return daemon::kExitDone;
}

base::Result<int> incr(Tool& tool, const IncrFlags& flags) {
  TRY_ASSIGN(const auto u, Update::of(tool, flags, flags.key));
  TRY_ASSIGN(const auto reply,
             u.await([&](auto done) { u.client.incr(flags.table, u.key, flags.by, u.options, std::move(done)); }));
  print(u, reply);
  return daemon::kExitDone;
}

}  // namespace cantle::partc
