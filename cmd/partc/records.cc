// get, put, delete, batch.
#include <unistd.h>

#include "cmd/partc/direct.h"
#include "cmd/partc/incomplete_output.h"
#include "cmd/partc/instant_scan.h"
#include "cmd/partc/key_hint.h"
#include "cmd/partc/pipeline.h"
#include "cmd/partc/points.h"
#include "cmd/partc/record_counter.h"
#include "cmd/partc/redis/load_guard.h"
#include "cmd/partc/stream.h"
#include "cmd/partc/ttl.h"
#include "cmd/partc/verbs.h"
#include "lib/common/base/bytes.h"
#include "lib/client/await.h"
#include "lib/client/refusals.h"
#include "lib/client/scan/instant_gets.h"
#include "lib/client/transport/connections.h"
#include "lib/client/txn/checked_batch.h"
#include "lib/common/daemon/cli/app.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/json.h"
#include "lib/common/daemon/output_stream.h"
#include "lib/common/io/loop.h"

namespace cantle::partc {

using base::Code;

namespace {

struct Common {
  model::Level level = model::Level::majority;
  base::Duration timeout{0};
  std::optional<uint64_t> ttl_ms;
};
base::Result<Common> parse_common(const CommonFlags& flags) {
  Common common;
  TRY_ASSIGN(common.level, parse_level(flags.level));
  TRY_ASSIGN(common.timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(common.ttl_ms, parse_ttl_flag(flags));
  return common;
}

using TakeValue = std::function<base::Status(size_t, const base::Result<model::GetReply>&)>;

base::Status get_each(Tool& tool, const GetFlags& flags, const Common& common, const std::vector<std::string>& keys,
                      const TakeValue& take) {
  if (!flags.direct.empty()) {
    TRY_ASSIGN(const auto direct, Direct::open(tool, flags.table, flags.direct, {false, flags.index_only}));
    for (size_t i = 0; i < keys.size(); ++i) TRY(take(i, direct->get(keys[i])));
    return base::ok();
  }
  TRY_ASSIGN(auto* c, tool.client({.deadline = common.timeout}));
  const auto send = [&](size_t i, client::Done<model::GetReply> done) {
    c->get(flags.table, keys[i], {.level = common.level, .timeout = common.timeout}, std::move(done));
  };
  return pipeline<model::GetReply>(tool.loop(), common.timeout, keys.size(), send, take);
}

// Reads a list of keys, which may arrive in chunks, at one instant.
class KeyListReader {
 public:
  KeyListReader(client::Client& client, const std::string& table, const Common& common)
      : client_(client),
        table_(table),
        timeout_(common.timeout),
        guarded_(client.connections().guards_redis_values()),
        gets_(client, table, {.level = common.level, .timeout = common.timeout}),
        guard_(client.loop(), [this](const std::function<void()>& done) { gets_.release(done); }) {
    client.connections().allow_stored_reads();  // or one encoded Redis value would fail all keys
  }

  base::Status read(const std::vector<std::string>& keys, bool more, const TakeValue& take) {
    for (size_t next = 0; next < keys.size() && !daemon::output_closed();) {
      client_.loop().refresh_now();  // the output may have been slow
      const auto send = [&](const auto& done) { gets_.get(std::span(keys).subspan(next), more, done); };
      // Each of its requests has a deadline.
      TRY_ASSIGN(auto values, client::await<client::Values>(client_.loop(), timeout_ + std::chrono::hours(1), send));
      for (auto& value : values) {
        TRY(take(next, result_of(keys[next], std::move(value))));
        ++next;
      }
    }
    return base::ok();
  }

 private:
  base::Result<model::GetReply> result_of(const std::string& key, std::optional<model::GetReply> value) const {
    if (!value) return base::fail(Code::not_found, "no such key");
    const auto map = guarded_ && model::is_redis_encoded(value->value) ? client_.map_in_hand(table_) : nullptr;
    if (map && model::is_redis_table(*map))
      return base::fail(client::with_refused_key(model::redis_encoded_error(), key));
    return std::move(*value);
  }

  client::Client& client_;
  const std::string table_;
  const base::Duration timeout_;
  const bool guarded_;
  client::InstantGets gets_;
  const SnapshotGuard guard_;
};

base::Error key_not_found(base::Error error, const GetFlags& flags, const std::string& key) {
  return std::move(error).wrap("table " + flags.table + ", key " +
                               (flags.point ? model::describe_point_key(key) : base::escape(key)));
}

// A file or pipe gets exactly the value. On a terminal, a newline keeps the prompt off its last line.
base::Status print_value(const model::GetReply& reply, bool raw) {
  TRY_ASSIGN(auto out, Stream::open("-"));
  TRY(out.write(reply.value));
  if (out.terminal() && !raw && !reply.value.ends_with('\n')) TRY(out.write("\n"));
  return out.flush();
}

void say_version(Tool& tool, size_t dimensions, const std::string& key, const model::WriteReply& reply) {
  if (tool.flags().format == daemon::Format::table) return;
  const KeyColumns columns{dimensions, tool.flags().format};
  daemon::print_object(columns.format, columns.object(key, {{"version", to_string(reply.version)},
                                                            {"lsn", reply.lsn.value},
                                                            {"txnseq", reply.txnseq.value}}));
}

// Conditional writes have no level: they always commit on a majority.
base::Status check_quorum_level(model::Level level) {
  if (level <= model::Level::majority) return base::ok();
  return base::fail(Code::usage, "--must-exist commits on a majority; it cannot be combined with --level " +
                                     std::string(to_string(level)));
}

base::Result<int> remove_existing(Tool& tool, const DeleteFlags& flags, const Common& common,
                                  const std::vector<std::string>& keys, size_t dimensions) {
  TRY(check_quorum_level(common.level));
  TRY_ASSIGN(auto* c, tool.client({.deadline = common.timeout}));
  const KeyColumns columns{dimensions, tool.flags().format};
  int status = daemon::kExitDone;
  const auto send = [&](size_t i, client::Done<client::Removed> done) {
    c->remove_existing(flags.table, keys[i], {.timeout = common.timeout}, std::move(done));
  };
  RecordCounter counter(flags.progress, "deleted");
  const auto take = [&](size_t i, const base::Result<client::Removed>& removed) -> base::Status {
    if (!removed) return base::fail(base::Error(removed.error()).wrap("deleting " + columns.describe(keys[i])));
    if (removed->existed) {
      counter.add();
      if (tool.flags().format != daemon::Format::table) counter.hide();
      say_version(tool, dimensions, keys[i], removed->reply);
    } else {
      counter.hide();
      tool.report(Code::not_found, columns.describe(keys[i]) + ": the key does not exist");
      if (keys[i].contains('%')) suggest_escaped(tool);
      status = daemon::kExitNotThere;
    }
    return base::ok();
  };
  TRY(pipeline<client::Removed>(tool.loop(), common.timeout, keys.size(), send, take));
  return status;
}

struct BatchInput {
  std::vector<model::BatchOp> ops{};
  client::ExpectedVersions versions{};
  size_t dimensions = 0;
};

// All or nothing: one invalid record fails the batch.
base::Result<BatchInput> read_batch(Tool& tool, BatchFlags flags) {
  TRY(prepare_input(tool, flags, &flags));
  BatchInput input{.dimensions = flags.dimensions};
  auto& ops = input.ops;
  size_t bytes = 0;
  base::Status status = base::ok();
  const auto refuse = [&](Code code, uint64_t line, const std::string& why) {
    if (status) status = base::fail(code, "line " + std::to_string(line) + ": " + why);
  };
  const auto add = [&](client::Entry&& e) {
    if (e.version) {
      const auto version = client::parse_expected_version(*e.version);
      if (!version) return refuse(Code::invalid, e.line, version.error().text);
      input.versions[ops.size()] = *version;
    }
    bytes += e.key.size() + e.value.size();
    if (ops.size() == model::kBatchRecordsMax || bytes > model::kBatchBytesMax)
      return refuse(Code::too_large, e.line,
                    "the batch exceeds the limit of " + std::to_string(model::kBatchRecordsMax) + " records or " +
                        std::to_string(model::kBatchBytesMax) + " bytes; use partc load");
    ops.push_back({.op = e.deleted ? model::Op::del : model::Op::put,
                   .key = std::move(e.key),
                   .value = std::move(e.value),
                   .expires_ms = e.expiry(tool.loop().wall_ms())});
  };
  const auto reject = [&](client::Rejected&& r) { refuse(Code::invalid, r.line, r.why); };
  const auto read = read_records(flags.file, flags, {.entry = add, .rejected = reject}, [&] { return status; });
  // A missing file exits with status 1 here; 3 means that the table is missing.
  if (!read)
    return base::fail(read.error().code == Code::not_found ? Code::io_error : read.error().code, read.error().text);
  return input;
}

base::Status get_value(Tool& tool, const GetFlags& flags, const Common& common, const std::string& key) {
  return get_each(tool, flags, common, {key}, [&](size_t, const base::Result<model::GetReply>& reply) -> base::Status {
    if (reply) return print_value(*reply, flags.raw);
    const auto& error = reply.error();
    if (error.code == Code::not_found) suggest_escaped(tool);
    return base::fail(error.code == Code::not_found ? key_not_found(error, flags, key) : error);
  });
}

}  // namespace

base::Result<int> get(Tool& tool, const GetFlags& flags) {
  const bool is_list = flags.keys.size() > 1 || flags.keys.front() == cli::kStdinArgument;
  IncompleteOutput output(is_list && !flags.raw && can_be_loaded(tool.flags().format) ? STDOUT_FILENO : -1);
  TRY_ASSIGN(const auto common, parse_common(flags));
  int status = daemon::kExitDone;
  // Not the leader's answer, perhaps: it says how old it may be.
  const bool aged = common.level == model::Level::session || common.level == model::Level::any;
  std::vector<std::string> columns{"value", "version"};
  if (aged) columns.insert(columns.end(), {"lsn", "lag_ms"});
  std::optional<RecordPrinter> out;
  std::optional<KeyListReader> list;
  const auto get_chunk = [&](std::vector<std::string> keys, bool more) -> base::Status {
    tool.loop().refresh_now();  // the input may have been slow
    TRY_ASSIGN(const size_t dimensions, add_point(tool, flags, keys));
    if (!out && keys.size() == 1 && !flags.show_ttl && (flags.raw || tool.flags().format == daemon::Format::table))
      return get_value(tool, flags, common, keys.front());
    const KeyColumns key_columns{dimensions, tool.flags().format};
    if (!out) out.emplace(tool, key_columns.header(columns), flags.show_ttl);
    const auto print = [&](size_t i, const base::Result<model::GetReply>& reply) -> base::Status {
      if (!reply && client::is_encoded_value_error(reply.error())) {
        daemon::print_error("partc", client::with_stored_hint(reply.error(), "--stored"), tool.flags().format);
        status = daemon::kExitFailed;
        return base::ok();
      }
      if (!reply && reply.error().code != Code::not_found) return base::fail(reply.error());
      if (!reply) {
        tool.report(Code::not_found, key_columns.describe(keys[i]) + ": " + to_string(reply.error()));
        if (keys[i].contains('%')) suggest_escaped(tool);
        if (status == daemon::kExitDone) status = daemon::kExitNotThere;
        return base::ok();
      }
      std::vector<daemon::Cell> row{daemon::Bytes{reply->value}, to_string(reply->version)};
      if (aged) row.insert(row.end(), {reply->lsn.value_or(0), reply->lag_ms.value_or(0)});
      out->row(key_columns.row(keys[i], std::move(row)), reply->expires_ms);
      return base::ok();
    };
    if (aged || !flags.direct.empty() || (!list && keys.size() <= 1)) return get_each(tool, flags, common, keys, print);
    TRY_ASSIGN(auto* c, tool.client({.deadline = common.timeout}));
    if (!list) list.emplace(*c, flags.table, common);
    return list->read(keys, more, print);
  };
  TRY(read_key_chunks(flags, get_chunk));
  if (status != daemon::kExitFailed) output.complete();
  return status;
}

base::Result<int> put(Tool& tool, const PutFlags& flags) {
  TRY_ASSIGN(const auto common, parse_common(flags));
  if (flags.must_exist) {
    TRY(check_quorum_level(common.level));
    return put_existing(tool, flags);
  }
  auto key = flags.key;
  TRY_ASSIGN(auto value, read_value(flags));
  TRY_ASSIGN(const size_t dimensions, add_point(tool, flags, {&key, 1}));
  TRY_ASSIGN(auto* c, tool.client({.deadline = common.timeout}));
  suggest_escaped_if_absent(tool, *c, flags);
  TRY(refuse_tree_record({*c, flags.table, common.timeout}, key, value));
  TRY_ASSIGN(
      const auto reply,
      client::await<model::WriteReply>(tool.loop(), common.timeout + kSlack, [&](client::Done<model::WriteReply> done) {
        c->put(flags.table, key, value,
               {.level = common.level, .timeout = common.timeout, .ttl_ms = common.ttl_ms, .keep_ttl = flags.keep_ttl},
               std::move(done));
      }));
  say_version(tool, dimensions, key, reply);
  return daemon::kExitDone;
}

base::Result<int> remove(Tool& tool, const DeleteFlags& flags) {
  // An empty prefix or bound is usually an unset shell variable, and would delete too much.
  if (flags.prefix == "" || flags.begin == "" || flags.end == "")
    return base::fail(Code::usage, "--prefix, --begin and --end must not be empty; omit a bound that is not needed");
  if (flags.keys.empty() && !flags.prefix && !flags.begin && !flags.end && !flags.box)
    return base::fail(Code::usage, "delete requires keys, --prefix, --begin, --end or --box");
  if (flags.keys.empty()) return remove_range(tool, flags);
  TRY_ASSIGN(const auto common, parse_common(flags));
  TRY_ASSIGN(auto keys, read_keys(flags));
  TRY_ASSIGN(const size_t dimensions, add_point(tool, flags, keys));
  if (flags.must_exist) return remove_existing(tool, flags, common, keys, dimensions);
  TRY_ASSIGN(auto* c, tool.client({.deadline = common.timeout}));
  suggest_escaped_if_absent(tool, *c, flags, cli::KeyLook::escaped_text);
  const auto send = [&](size_t i, client::Done<model::WriteReply> done) {
    c->remove(flags.table, keys[i], {.level = common.level, .timeout = common.timeout}, std::move(done));
  };
  RecordCounter counter(flags.progress, "deleted");
  const auto take = [&](size_t i, const base::Result<model::WriteReply>& reply) -> base::Status {
    if (!reply)
      return base::fail(base::Error(reply.error()).wrap("deleting " + KeyColumns{dimensions}.describe(keys[i])));
    counter.add();
    if (tool.flags().format != daemon::Format::table) counter.hide();
    say_version(tool, dimensions, keys[i], *reply);
    return base::ok();
  };
  TRY(pipeline<model::WriteReply>(tool.loop(), common.timeout, keys.size(), send, take));
  return daemon::kExitDone;
}

base::Result<int> batch(Tool& tool, const BatchFlags& flags) {
  TRY_ASSIGN(const auto common, parse_common(flags));
  TRY_ASSIGN(auto input, read_batch(tool, flags));
  tool.loop().refresh_now();  // the input may have been slow
  TRY_ASSIGN(auto* c, tool.client({.deadline = common.timeout}));
  for (const auto& op : input.ops) TRY(refuse_tree_record({*c, flags.table, common.timeout}, op.key, op.value));
  const size_t count = input.ops.size();
  const client::WriteOptions options{.level = common.level,
                                     .timeout = common.timeout,
                                     .may_divide = flags.per_partition,
                                     .ttl_ms = common.ttl_ms,
                                     .dimensions = input.dimensions};
  if (!input.versions.empty()) {
    TRY(client::await<bool>(tool.loop(), common.timeout + kSlack, [&](const client::Done<bool>& done) {
      client::checked_batch(*c, flags.table, std::move(input.ops), input.versions, options, done);
    }));
    if (tool.flags().format != daemon::Format::table)
      daemon::print_object(tool.flags().format, {{"operations", count}});
    return daemon::kExitDone;
  }
  const auto send = [&](client::Done<model::WriteReply> done) {
    c->batch(flags.table, std::move(input.ops), options, std::move(done));
  };
  TRY_ASSIGN(const auto reply, client::await<model::WriteReply>(tool.loop(), common.timeout + kSlack, send));
  if (tool.flags().format == daemon::Format::json) {
    daemon::Json json;
    json.object().member("operations", count).member("version", to_string(reply.version));
    json.member("lsn", reply.lsn.value).member("txnseq", reply.txnseq.value).key("versions").array();
    for (const auto& version : *reply.versions) json.text(to_string(version));
    daemon::print_line(json.end().end().str());
  } else if (tool.flags().format != daemon::Format::table)
    daemon::print_object(tool.flags().format, {{"operations", count},
                                               {"version", to_string(reply.version)},
                                               {"lsn", reply.lsn.value},
                                               {"txnseq", reply.txnseq.value}});
  return daemon::kExitDone;
}

}  // namespace cantle::partc
