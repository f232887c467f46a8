#include "cmd/respgate/replay/logged_commands.h"

#include <algorithm>
#include <unordered_map>

#include "cmd/respgate/commands/collections.h"
#include "cmd/respgate/commands/string_value.h"

namespace cantle::respgate::replay {

namespace {

Outcome replay_array(const Call&) { return refuse("arrays are not supported"); }
Outcome replay_bitmap(const Call&) { return refuse("compressed bitmaps are not supported"); }
Outcome replay_member_ttl(const Call&) { return refuse("set members with TTLs are not supported"); }
Outcome replay_path_hash(const Call&) { return refuse("path hashes are not supported"); }
Outcome replay_module(const Call&) { return refuse("module data is not supported"); }
// It would count from the time of the replay, which is 0.
Outcome replay_relative_ttl(const Call&) { return refuse("a relative TTL of a hash field is not supported in a log"); }

Outcome replay_delete(const Call& call) { return run_gateway_command(call.view, {"del", call.key()}); }

Outcome replay_set(const Call& call) {
  for (size_t i = 3; i + 1 < call.args.size(); ++i) {
    const auto option = lower(call.args[i]);
    if (option != "ifeq" && option != "ifne" && option != "ifdeq" && option != "ifdne") continue;
    auto args = call.args;
    args.erase(args.begin() + i, args.begin() + i + 2);
    return run_gateway_command(call.view, args);
  }
  return run_gateway_command(call.view, call.args);
}

// MSETEX count key value... [NX|XX] [expiry]. Its condition has held.
Outcome replay_msetex(const Call& call) {
  auto args = call.args;
  const auto options = args.begin() + 2 + 2 * std::ssize(call.command.key_positions(args));
  const auto is_condition = [](const auto& option) { return is_word(option, "nx") || is_word(option, "xx"); };
  args.erase(std::remove_if(options, args.end(), is_condition), args.end());
  return run_gateway_command(call.view, args);
}

// The commands that take options and FIELDS count field... in any order. The gateway needs the options first.
Outcome replay_fields(const Call& call) {
  const bool sets = call.command.name == "hsetex";
  const size_t width = sets ? 2 : 1;
  Args args{std::string(call.command.name), call.key()}, fields;
  for (auto rest = std::span(call.args).subspan(2); !rest.empty(); rest = rest.subspan(1)) {
    const auto word = lower(rest[0]);
    if (word == "ex" || word == "px") return replay_relative_ttl(call);
    if (word != "fields") {
      // The conditions of HSETEX have held. Those of HPEXPIREAT apply to each field.
      if (!sets || (!word.ends_with("nx") && !word.ends_with("xx"))) args.push_back(word);
      continue;
    }
    if (rest.size() < 2) return syntax_error();
    TRY_ASSIGN(const size_t count, count_arg(rest[1]));
    if (count > (rest.size() - 2) / width) return syntax_error();
    fields.assign(rest.begin(), rest.begin() + 2 + count * width);
    rest = rest.subspan(1 + count * width);
  }
  args.insert(args.end(), fields.begin(), fields.end());
  return run_gateway_command(call.view, args);
}

Outcome replay_bitop(const Call& call) {
  const auto how = lower(call.args[1]);
  const bool one = how == "one", diff = how == "diff", diff1 = how == "diff1";
  if (!one && !diff && !diff1 && how != "andor") return run_gateway_command(call.view, call.args);
  std::vector<std::string> sources;
  std::string result;
  for (const auto& key : std::span(call.args).subspan(3)) {
    TRY_ASSIGN(const auto source, StringValue::find(call.view, key));
    result.resize(std::max(result.size(), sources.emplace_back(source.read(0, source.size())).size()));
  }
  for (size_t i = 0; i < result.size(); ++i) {
    const auto bits = [i](const std::string& text) { return i < text.size() ? static_cast<uint8_t>(text[i]) : 0U; };
    unsigned first = bits(sources[0]), others = 0, repeated = 0;
    for (const auto& source : std::span(sources).subspan(1)) {
      repeated |= (first | others) & bits(source);
      others |= bits(source);
    }
    result[i] =
        static_cast<char>(one ? (first | others) & ~repeated : (diff1 ? ~first : first) & (diff ? ~others : others));
  }
  return store_result(call.view, call.args[2], std::move(result));
}

Commands newer_commands() {
  Commands all{
      {"bitop", -4, kStore, {2, -1, 1}, replay_bitop},
      {"bitconvert", 2, kWrite, kOneKey, replay_bitmap},
      {"bitroarop", -4, kStore, {2, -1, 1}, replay_bitmap},
      {"delex", -2, kWrite | Command::overwrites, kOneKey, replay_delete},
      {"delifeq", 3, kWrite | Command::overwrites, kOneKey, replay_delete},
      {"hexpireat", -6, kWrite, kOneKey, replay_fields},
      {"hgetdel", -5, kWrite, kOneKey, replay_fields},
      {"hgetex", -5, kWrite, kOneKey, replay_fields},
      {"hpexpireat", -6, kWrite, kOneKey, replay_fields},
      {"hsetex", -6, kWrite, kOneKey, replay_fields},
      {"msetex", -4, kWrite | Command::overwrites, find_command("msetex")->keys, replay_msetex},
      {"set", -3, kWrite | Command::overwrites, kOneKey, replay_set},
  };
  for (const auto& command : logged_stream_commands()) all.push_back(command);
  for (const char* name : {"hexpire", "hpexpire"}) all.push_back({name, -2, kWrite, kOneKey, replay_relative_ttl});
  for (const char* name : {"ardel", "ardelrange", "arinsert", "armset", "arring", "arseek", "arset"})
    all.push_back({name, -2, kWrite, kOneKey, replay_array});
  for (const char* name : {"saddex", "spersist", "spexpireat"})
    all.push_back({name, -2, kWrite, kOneKey, replay_member_ttl});
  for (const char* name : {"phdel", "phmset", "phpathdel", "phset"})
    all.push_back({name, -2, kWrite, kOneKey, replay_path_hash});
  for (const char* name : {"vadd", "vrem", "vsetattr"}) all.push_back({name, -2, kWrite, kOneKey, replay_module});
  // These change nothing that is imported.
  for (const char* name : {"bless", "pfdebug", "ping", "publish", "replconf", "spublish", "xcfgset", "xidmprecord"})
    all.push_back({name, -1, kRead});
  return all;
}

}  // namespace

const Command* find_logged_command(std::string_view name) {
  static const auto newer = [] {
    std::unordered_map<std::string_view, Command> index;
    for (const auto& command : newer_commands()) index.emplace(command.name, command);
    return index;
  }();
  // By convention, a module's command has a name like JSON.SET, and its first argument is the key.
  static const Command of_module{"module", -2, kWrite, kOneKey, replay_module};
  if (const auto found = newer.find(name); found != newer.end()) return &found->second;
  return name.contains('.') ? &of_module : find_command(name);
}

Outcome run_gateway_command(View& view, const Args& args) {
  const auto& command = *find_command(args[0]);
  if (!command.accepts(args.size())) return arity_error(command.name);
  return std::get<DataHandler>(command.handler)({command, args, view});
}

}  // namespace cantle::respgate::replay
