#include "cmd/respgate/shared/scripts.h"

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/server/access.h"
#include "cmd/respgate/shared/logic/script_index.h"
#include "cmd/respgate/shared/records.h"
#include "cmd/respgate/txn/errors.h"
#include "cmd/respgate/txn/workspace.h"
#include "lib/common/io/loop.h"
#include "lib/gateway/table_rights.h"

namespace cantle::respgate {

namespace {

constexpr const char* kScriptIndexRecord = "scripts";
constexpr size_t kScriptFlushesKept = 64, kFetchedScriptsMax = 1000, kScriptDigestSize = 40;
// An application that generates a new script for each EVAL must not pay for a second commit each time.
constexpr std::chrono::milliseconds kEvalStoreInterval{100};
constexpr int kEvalStoreBurst = 200;

std::string script_record(const std::string& digest) { return "script:" + digest; }

void save_script_index(View& view, const ScriptIndex& index, const ScriptIndex::Digests& dropped) {
  for (const auto& digest : dropped) view.put_internal(script_record(digest), "");
  view.put_internal(kScriptIndexRecord, index.entries.empty() ? "" : wire::encode(index));
}

bool may_store_eval(GatewayState& gateway) {
  const auto now = gateway.loop.now();
  const auto next = std::max(gateway.next_eval_store, now) + kEvalStoreInterval;
  if (next - now > kEvalStoreBurst * kEvalStoreInterval) return false;
  gateway.next_eval_store = next;
  return true;
}

}  // namespace

void share_script(Caller& caller, const std::string& source, bool loaded) {
  const auto& table = *caller.table;
  if (source.empty() || source.size() > model::kValueMax || !table.rights()->may_write()) return;
  if (!loaded && !may_store_eval(caller.gateway)) return;
  const ScriptIndex::Entry entry{script_digest(source), table.principal(), static_cast<uint32_t>(source.size()),
                                 loaded};
  const auto store = [entry, source](View& view) {
    view.drain = {};  // scripts do not get the margin of a full table
    auto index = decode_shared<ScriptIndex>(view.internal(kScriptIndexRecord));
    if (index.covers(entry)) return Reply::ok();
    view.put_internal(script_record(entry.digest), source);
    const auto dropped = index.add(entry);
    save_script_index(view, index, dropped);
    return Reply::ok();
  };
  caller.followups.emplace_back([store, loaded](const CallerPtr& self, const Respond& done) {
    // An EVAL waits only briefly, because its own keys may be available.
    const auto limited = self->table->with_timeout(loaded ? self->table->timeout() : report_timeout(*self->table));
    transact_shared(self->gateway.executor, limited, store, [loaded, done](const Outcome& stored) {
      done(loaded && !stored && is_try_again(stored.error()) ? stored : Reply::ok());
    });
  });
}

void flush_shared_scripts(Caller& caller) {
  const auto principal = caller.is_operator ? std::nullopt : std::optional(caller.table->principal());
  const auto flush = [principal, self = caller.gateway.membership.self().id](View& view) {
    auto index = decode_shared<ScriptIndex>(view.internal(kScriptIndexRecord));
    const size_t before = index.entries.size();
    const auto dropped = index.flush(principal);
    if (index.entries.size() == before) return Reply::integer(0);
    save_script_index(view, index, dropped);
    auto settings = decode_shared<Settings>(view.internal(kSettingsRecord));
    auto& flushes = settings.script_flushes;
    std::erase_if(flushes, [&](const auto& earlier) { return earlier.principal == principal; });
    if (flushes.size() >= kScriptFlushesKept) flushes.erase(flushes.begin());
    flushes.push_back({principal, view.random.u64()});
    view.put_internal(kSettingsRecord, wire::encode(settings));
    const auto directory = directory_of(view.workspace, peek_shared(view.workspace, {kDirectoryRecord})[0]);
    return Reply::integer(directory.gateways.size() > size_t{directory.has(self)});
  };
  // An operator need not have a role for the table's records.
  const bool as_gateway = caller.is_operator && !caller.table->rights()->may_write();
  caller.followups.emplace_back(
      [flush, as_gateway, may_write = caller.table->rights()->may_write()](const CallerPtr& self, const Respond& done) {
        if (!as_gateway && !may_write) return done(Reply::ok());
        const auto table = as_gateway ? self->gateway.membership.table() : *self->table;
        table.verify([=](const base::Status&) {
          transact_shared(self->gateway.executor, table, flush, [=](const Outcome& other_gateways) {
            if (!other_gateways) return done(other_gateways);
            const auto wait = other_gateways->number != 0 ? kSettingsLease : std::chrono::milliseconds();
            table.client().after(wait, [=] { self->gateway.settings.reload(table, [done] { done(Reply::ok()); }); });
          });
        });
      });
}

std::vector<std::string> uncached_scripts(const Caller& caller, const Command& command, const Args& args) {
  std::span<const std::string> named;
  if (command.name.starts_with("evalsha")) named = std::span(args).subspan(1, 1);
  if (command.name == "script" && is_word(args[1], "exists")) named = std::span(args).subspan(2);
  std::vector<std::string> digests;
  for (const auto& digest : named)
    if (digest.size() == kScriptDigestSize && !caller.gateway.scripts.find(lower(digest), caller.table->principal()))
      digests.push_back(lower(digest));
  return digests;
}

// After an error the client gets NOSCRIPT, and sends the script itself.
void fetch_scripts(const CallerPtr& caller, const std::function<void()>& done) {
  auto digests = uncached_scripts(*caller, *find_command((*caller->request)[0]), *caller->request);
  const auto fetch = [caller, digests, principal = caller->table->principal()](View& view) {
    for (size_t first = 0; first < digests.size(); first += kFetchedScriptsMax) {
      std::vector<std::string> names;
      for (size_t i = first; i < std::min(digests.size(), first + kFetchedScriptsMax); ++i)
        names.push_back(script_record(digests[i]));
      for (const auto& source : peek_shared(view.workspace, names)) {
        if (!source.empty()) (void)caller->gateway.scripts.add(source, principal);
        view.check_time();
      }
    }
    return Reply::ok();
  };
  transact_shared(caller->gateway.executor, *caller->table, fetch, [done](const Outcome&) { done(); });
}

void apply_script_flushes(ScriptCache& cache, const Settings& previous, const Settings& current) {
  for (const auto& flush : current.script_flushes)
    if (std::ranges::count(previous.script_flushes, flush) == 0)
      flush.principal ? cache.release(*flush.principal) : cache.clear();
}

}  // namespace cantle::respgate
