#include "cmd/respgate/changes/keyspace_events.h"

#include <algorithm>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

constexpr std::string_view kEventClasses = "g$lshzxetd";
constexpr std::string_view kKeyspacePrefix = "__keyspace@", kKeyeventPrefix = "__keyevent@";

struct EventName {
  char kind = 0;  // 0: the command has no event of its own
  std::string_view name{};
};

// The commands that always have the same event. A word is a command, or command=event.
EventName usual_event(std::string_view command) {
  static constexpr std::pair<char, std::string_view> kLists[] = {
      {'g',
       "del unlink=del getdel=del expire pexpire=expire expireat=expire pexpireat=expire persist copy=copy_to "
       "restore restore-asking=restore"},
      {'$',
       "set setex=set psetex=set setnx=set mset=set msetnx=set getset=set bitop=set append setrange incr=incrby "
       "decr=incrby incrby decrby=incrby incrbyfloat setbit pfadd pfmerge=pfadd"},
      {'l',
       "lpush lpushx=lpush rpush rpushx=rpush lpop blpop=lpop rpop brpop=rpop linsert lset lrem ltrim "
       "sort=sortstore"},
      {'h', "hset hmset=hset hsetnx=hset hincrby hincrbyfloat hdel"},
      {'s', "sadd srem spop sinterstore sunionstore sdiffstore"},
      {'z',
       "zadd geoadd=zadd zincrby=zincr zrem zremrangebyscore zremrangebyrank zremrangebylex zpopmin zpopmax "
       "bzpopmin=zpopmin bzpopmax=zpopmax zinterstore zunionstore zdiffstore zrangestore geosearchstore "
       "georadius=georadiusstore georadiusbymember=georadiusstore"},
      {'t', "xadd xtrim xdel xsetid"}};
  static const auto events = [] {
    std::map<std::string_view, EventName> all;
    for (auto [kind, list] : kLists)
      while (!list.empty()) {
        const auto word = list.substr(0, list.find(' '));
        all[word.substr(0, word.find('='))] = {kind, word.substr(word.find('=') + 1)};
        list.remove_prefix(std::min(list.size(), word.size() + 1));
      }
    return all;
  }();
  const auto found = events.find(command);
  return found == events.end() ? EventName() : found->second;
}

// Derives a command's events from its arguments and from the keys that it wrote.
class CommandEvents {
 public:
  CommandEvents(const Call& call, std::span<const WrittenKey> written)
      : call_(call), args_(call.args), name_(call.command.name), written_(written) {}

  std::vector<KeyEvent> derive() {
    const auto &first = written_.front(), &last = written_.back();
    if (name_.starts_with("rename") || name_ == "move") {
      const std::string verb = name_ == "move" ? "move" : "rename";
      add('g', verb + "_from", first);
      add('g', verb + "_to", last);
    } else if (name_.ends_with("lmove") || name_.ends_with("rpoplpush")) {
      const bool named = name_.ends_with("lmove");
      add('l', !named || is_word(args_[4], "left") ? "lpush" : "rpush", last);
      add_and_delete({'l', named && is_word(args_[3], "left") ? "lpop" : "rpop"}, first);
    } else if (name_ == "smove") {
      add_and_delete({'s', "srem"}, last);
      if (written_.size() > 1) add('s', "sadd", first);
    } else if (name_.ends_with("mpop")) {
      const auto& end = args_[call_.command.key_positions(args_).back() + 1];
      const bool front = is_word(end, "left") || is_word(end, "min");
      const bool list = name_.ends_with("lmpop");
      add_and_delete(usual_event(list ? (front ? "lpop" : "rpop") : (front ? "zpopmin" : "zpopmax")), first);
    } else if (name_ == "getex") {
      add('g', !exists(first) ? "del" : is_word(args_.back(), "persist") ? "persist" : "expire", first);
    } else if (name_ == "xgroup") {
      add('t', "xgroup-" + lower(args_[1]), first);
    } else if (name_ == "restorepart") {
      if (last.name != args_[1]) add('g', "restore", last);
    } else if (name_ == "zadd" && has_option(2, "incr")) {
      add('z', "zincr", first);
    } else {
      add_usual();
    }
    return std::move(events_);
  }

 private:
  void add_usual() {
    const auto event = usual_event(name_);
    if (event.kind == 0) return;
    const bool replaces =
        event.kind == 'g' || call_.command.has(Command::stores) || event.name.ends_with("store") || name_ == "bitop";
    const bool sets_ttl =
        name_.ends_with("setex") || (name_ == "set" && (has_option(3, "ex") || has_option(3, "px") ||
                                                        has_option(3, "exat") || has_option(3, "pxat")));
    // Only these write several keys. Others may have written their key in several steps.
    for (const auto& key : event.name == "del" || name_.starts_with("mset") ? written_ : written_.last(1)) {
      if (replaces && !exists(key)) {
        add('g', "del", key);
        continue;
      }
      add(event.kind, std::string(event.name), key);
      if (sets_ttl) add('g', "expire", key);
      if (!exists(key)) sets_ttl ? add('x', "expired", key) : add('g', "del", key);
    }
  }

  // Options end at the first number, if they do not have values.
  bool has_option(size_t first, std::string_view option) const {
    for (size_t i = first; i < args_.size() && !(name_ == "zadd" && score_arg(args_[i])); ++i)
      if (is_word(args_[i], option)) return true;
    return false;
  }

  bool exists(const WrittenKey& key) const { return is_present(key.entry->value); }
  void add(char kind, std::string event, const WrittenKey& key) {
    events_.push_back({kind, std::move(event), key.db, key.name});
  }
  void add_and_delete(const EventName& event, const WrittenKey& key) {
    add(event.kind, std::string(event.name), key);
    if (!exists(key)) add('g', "del", key);
  }

  const Call& call_;
  const Args& args_;
  const std::string_view name_;
  const std::span<const WrittenKey> written_;
  std::vector<KeyEvent> events_;
};

}  // namespace

base::Result<std::string> canonical_event_classes(std::string_view setting) {
  const auto refused = [](const std::string& reason) {
    return refuse("CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - " + reason);
  };
  if (setting.find_first_not_of("Ag$lshzxeKEtmdn") != std::string_view::npos)
    return refused("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
  if (setting.find_first_of("mn") != std::string_view::npos)
    return refused("the classes m and n are not supported; remove them");
  const auto has = [&](char letter) { return setting.find(letter) != std::string_view::npos; };
  std::string letters;
  for (const char letter : kEventClasses)
    if (has(letter) || has('A')) letters += letter;
  if (letters == kEventClasses) letters = "A";
  return letters + (has('K') ? "K" : "") + (has('E') ? "E" : "");
}

std::string enabled_event_classes(std::string_view setting) {
  auto letters = canonical_event_classes(setting).value_or("");
  if (letters.starts_with('A')) letters.replace(0, 1, kEventClasses);
  const size_t channels = letters.find_first_of("KE");
  return channels == 0 || channels == std::string::npos ? "" : letters;
}

std::vector<Message> event_messages(std::string_view enabled, const KeyEvent& event) {
  const auto has = [&](char letter) { return enabled.find(letter) != std::string_view::npos; };
  const auto channel = [&](std::string_view prefix, const std::string& name) {
    return std::string(prefix).append(std::to_string(event.db)).append("__:").append(name);
  };
  std::vector<Message> messages;
  if (has(event.kind) && has('K')) messages.push_back({channel(kKeyspacePrefix, event.key), event.name});
  if (has(event.kind) && has('E')) messages.push_back({channel(kKeyeventPrefix, event.name), event.key});
  return messages;
}

std::optional<std::string_view> key_of_event(const Message& message) {
  const std::string_view channel = message.channel;
  if (channel.starts_with(kKeyeventPrefix)) return message.payload;
  const size_t end = channel.starts_with(kKeyspacePrefix) ? channel.find("__:") : std::string_view::npos;
  return end == std::string_view::npos ? std::nullopt : std::optional(channel.substr(end + 3));
}

bool may_receive_events(std::string_view name, bool is_pattern) {
  const size_t special = is_pattern ? name.find_first_of("*?[\\") : std::string_view::npos;
  const auto literal = name.substr(0, special);
  return std::ranges::any_of(std::array{kKeyspacePrefix, kKeyeventPrefix}, [&](std::string_view prefix) {
    return literal.starts_with(prefix) || (special != std::string_view::npos && prefix.starts_with(literal));
  });
}

void publish_events(const Call& call, std::span<const WrittenKey> written) {
  auto& view = call.view;
  auto events = CommandEvents(call, written).derive();
  std::ranges::move(std::exchange(view.further_events, {}), std::back_inserter(events));
  for (const auto& event : events)
    for (const auto& message : event_messages(view.event_classes, event)) view.publish_event(message);
}

}  // namespace cantle::respgate
