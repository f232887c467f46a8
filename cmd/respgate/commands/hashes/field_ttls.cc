// TTLs of hash fields, and the other commands that take FIELDS. Replies, errors and events are those of Valkey 9.
#include "cmd/respgate/commands/collections.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

// Results for one field.
constexpr int64_t kNoField = -2, kNoFieldTtl = -1, kFieldUnchanged = 0, kFieldChanged = 1, kFieldDeleted = 2;

using Words = std::span<const std::string>;

auto field_count_error() {
  return refuse("numfields should be greater than 0 and match the provided number of fields");
}

// `rest` is FIELDS count, then `width` words for each field.
base::Result<Words> fields_arg(Words rest, size_t width = 1) {
  if (rest.size() < 2) return field_count_error();
  TRY_ASSIGN(const auto count, integer_arg(rest[1]));
  const auto fields = rest.subspan(2);
  if (count <= 0 || fields.size() % width != 0 || std::cmp_not_equal(fields.size() / width, count))
    return field_count_error();
  return fields;
}

struct FieldArguments {
  Words options{}, rest{};  // the latter starts with FIELDS, or is empty
};

FieldArguments split_at_fields(const Args& args, size_t first) {
  const auto all = std::span(args).subspan(first);
  size_t count = 0;
  while (count < all.size() && (count + 1 == all.size() || !is_word(all[count], "fields"))) ++count;
  return {all.first(count), all.subspan(count)};
}

// A new expiry time, on the servers' clock.
struct FieldExpiry {
  int64_t at_ms = 0, now_ms = 0;

  bool has_passed() const { return at_ms <= now_ms; }
  // False: the field is deleted instead.
  bool apply(Hash& hash, const std::string& field) const {
    if (has_passed()) return !hash.erase(field);
    hash.set_time(now_ms);
    hash.set_expiry(field, at_ms);
    return true;
  }
};

base::Result<FieldExpiry> field_expiry_arg(const Call& call, const std::string& arg, bool seconds, bool relative) {
  TRY_ASSIGN(auto ms, integer_arg(arg));
  TRY_ASSIGN(const auto now_ms, call.view.require_field_ttls(call.key()));
  if (ms < 0 || __builtin_mul_overflow(ms, seconds ? 1000 : 1, &ms) ||
      __builtin_add_overflow(ms, relative ? now_ms : 0, &ms))
    return refuse("invalid expire time in '" + std::string(call.command.name) + "' command");
  return FieldExpiry{ms, now_ms};
}

// The options of HGETEX and HSETEX.
struct FieldOptions {
  std::string key_condition{}, field_condition{};  // nx or xx; fnx or fxx
  std::string ttl{};                               // a unit, keepttl or persist
  const std::string* time = nullptr;
  Words fields{};

  base::Result<std::optional<FieldExpiry>> expiry(const Call& call) const {
    if (time == nullptr) return std::optional<FieldExpiry>();
    TRY_ASSIGN(const auto parsed, field_expiry_arg(call, *time, ttl[0] == 'e', !ttl.ends_with("at")));
    return std::optional(parsed);
  }
};

base::Result<FieldOptions> field_options(const Args& args, bool is_set) {
  const auto parts = split_at_fields(args, 2);
  if (parts.rest.empty()) return field_count_error();
  FieldOptions options;
  for (size_t i = 0; i < parts.options.size(); ++i) {
    const auto word = lower(parts.options[i]);
    std::string* choice = nullptr;
    if ((word == "ex" || word == "px" || word == "exat" || word == "pxat") && i + 1 < parts.options.size()) {
      options.time = &parts.options[++i];
      choice = &options.ttl;
    }
    if (word == (is_set ? "keepttl" : "persist")) choice = &options.ttl;
    if (is_set && (word == "nx" || word == "xx")) choice = &options.key_condition;
    if (is_set && (word == "fnx" || word == "fxx")) choice = &options.field_condition;
    if (choice == nullptr || (!choice->empty() && *choice != word)) return syntax_error();
    *choice = word;
  }
  TRY_ASSIGN(options.fields, fields_arg(parts.rest, is_set ? 2 : 1));
  return options;
}

// An array with the result of `each` for every field.
Reply map_fields(const Call& call, const Hash& hash, Words fields, absl::FunctionRef<Reply(const std::string&)> each) {
  Budget budget(call.view);
  auto out = array_for(fields.size());
  for (size_t i = 0; i < fields.size(); ++i) {
    budget.step();
    hash.prefetch(batch_at(fields, i));
    if (!out.add(each(fields[i]))) break;
  }
  return out;
}

// Marks the key as written. These commands name their events themselves, because they depend on the fields' state.
void finish_field_change(const Call& call, const Hash& hash, std::initializer_list<const char*> events) {
  call.view.changed(call.key());
  for (const char* name : events)
    if (name != nullptr) call.view.add_event('h', name, call.key());
  if (hash.empty()) call.view.add_event('g', "del", call.key());
}

const char* expiry_event(const FieldExpiry& expiry) { return expiry.has_passed() ? "hexpired" : "hexpire"; }

Outcome hexpire(const Call& call) {
  const auto name = call.command.name;
  const auto parts = split_at_fields(call.args, 3);
  if (parts.rest.empty()) return field_count_error();
  TRY_ASSIGN(const auto conditions, expire_conditions(parts.options));
  TRY_ASSIGN(const auto fields, fields_arg(parts.rest));
  TRY_ASSIGN(const auto expiry, field_expiry_arg(call, call.args[2], !name.starts_with("hp"), !name.ends_with("at")));
  TRY_ASSIGN(auto* hash, call.view.open<Hash>(call.key()));
  bool changed = false;
  auto out = map_fields(call, *hash, fields, [&](const std::string& field) {
    if (!hash->contains(field)) return Reply::integer(kNoField);
    if (!conditions.allow(hash->expiry_of(field), expiry.at_ms)) return Reply::integer(kFieldUnchanged);
    changed = true;
    return Reply::integer(expiry.apply(*hash, field) ? kFieldChanged : kFieldDeleted);
  });
  if (changed) finish_field_change(call, *hash, {expiry_event(expiry)});
  return out;
}

Outcome httl(const Call& call) {
  const auto name = call.command.name;
  TRY(integer_arg(call.args[3]));
  const auto fields = fields_arg(std::span(call.args).subspan(2));
  if (!fields) return syntax_error();
  TRY_ASSIGN(const auto* hash, call.view.open<Hash>(call.key()));
  auto& workspace = call.view.workspace;
  return map_fields(call, *hash, *fields, [&](const std::string& field) {
    if (!hash->contains(field)) return Reply::integer(kNoField);
    auto ms = hash->expiry_of(field);
    if (ms == 0) return Reply::integer(kNoFieldTtl);
    if (name.ends_with("ttl")) ms = std::max<int64_t>(ms - workspace.field_time(call.key()), 0);
    return Reply::integer(name.starts_with("hp") ? ms : (ms / 1000) + int{ms % 1000 >= 500});
  });
}

Outcome hpersist(const Call& call) {
  TRY_ASSIGN(const auto fields, fields_arg(std::span(call.args).subspan(2)));
  TRY_ASSIGN(auto* hash, call.view.open<Hash>(call.key()));
  bool changed = false;
  auto out = map_fields(call, *hash, fields, [&](const std::string& field) {
    if (!hash->contains(field)) return Reply::integer(kNoField);
    if (hash->expiry_of(field) == 0) return Reply::integer(kNoFieldTtl);
    hash->set_expiry(field, 0);
    changed = true;
    return Reply::integer(kFieldChanged);
  });
  if (changed) call.view.changed(call.key());
  return out;
}

Outcome hgetdel(const Call& call) {
  TRY_ASSIGN(const auto fields, fields_arg(std::span(call.args).subspan(2)));
  TRY_ASSIGN(auto* hash, call.view.open<Hash>(call.key()));
  const auto before = hash->size();
  auto out = map_fields(call, *hash, fields, [&](const std::string& field) {
    auto value = optional_bulk(hash->get(field));
    hash->erase(field);
    return value;
  });
  if (hash->size() != before) call.view.changed(call.key());
  return out;
}

Outcome hgetex(const Call& call) {
  TRY_ASSIGN(const auto options, field_options(call.args, false));
  TRY_ASSIGN(auto* hash, call.view.open<Hash>(call.key()));
  TRY_ASSIGN(const auto expiry, options.expiry(call));
  bool changed = false;
  auto out = map_fields(call, *hash, options.fields, [&](const std::string& field) {
    auto value = hash->get(field);
    if (value && (expiry || (!options.ttl.empty() && hash->expiry_of(field) != 0))) {
      expiry ? (void)expiry->apply(*hash, field) : hash->set_expiry(field, 0);
      changed = true;
    }
    return optional_bulk(std::move(value));
  });
  if (changed) finish_field_change(call, *hash, {expiry ? expiry_event(*expiry) : "hpersist"});
  return out;
}

bool may_set_fields(const Call& call, const Hash& hash, const FieldOptions& options) {
  Budget budget(call.view);
  for (size_t i = 0; !options.field_condition.empty() && i < options.fields.size(); i += 2) {
    budget.step();
    hash.prefetch(batch_at(options.fields, i), 2);
    if (hash.contains(options.fields[i]) != (options.field_condition == "fxx")) return false;
  }
  return true;
}

Outcome hsetex(const Call& call) {
  TRY_ASSIGN(const auto options, field_options(call.args, true));
  TRY_ASSIGN(auto* hash, call.view.open<Hash>(call.key()));
  if (!options.key_condition.empty() && (options.key_condition == "nx") != hash->empty()) return Reply::integer(0);
  TRY_ASSIGN(const auto expiry, options.expiry(call));
  if (!may_set_fields(call, *hash, options)) return Reply::integer(0);
  const auto pairs = options.fields;
  Budget budget(call.view);
  for (size_t i = 0; i < pairs.size(); i += 2) {
    budget.step();
    hash->prefetch(batch_at(pairs, i), 2);
    options.ttl == "keepttl" ? hash->update(pairs[i], pairs[i + 1]) : (void)hash->set(pairs[i], pairs[i + 1]);
    if (expiry) expiry->apply(*hash, pairs[i]);
  }
  finish_field_change(call, *hash,
                      {"hset", expiry ? "hexpire" : nullptr, expiry && expiry->has_passed() ? "hexpired" : nullptr});
  return Reply::integer(1);
}

WriteKind hsetex_kind(const Call& call) {
  const auto options = field_options(call.args, true);
  if (!options || options->time == nullptr) return WriteKind::adds;
  return options->field_condition == "fnx" ? WriteKind::locks : WriteKind::adds_with_ttl;
}

}  // namespace

Commands field_ttl_commands() {
  return {
      {"hexpire", -6, kWrite, kOneKey, hexpire, WriteKind::expires, kNoEvents},
      {"hexpireat", -6, kWrite, kOneKey, hexpire, WriteKind::expires, kNoEvents},
      {"hexpiretime", -5, kRead, kOneKey, httl},
      {"hgetdel", -5, kWrite, kOneKey, hgetdel, WriteKind::consumes, change_event('h', "hdel")},
      {"hgetex", -5, kWrite, kOneKey, hgetex, WriteKind::neutral, kNoEvents},
      {"hpersist", -5, kWrite, kOneKey, hpersist, WriteKind::neutral, change_event('h', "hpersist")},
      {"hpexpire", -6, kWrite, kOneKey, hexpire, WriteKind::expires, kNoEvents},
      {"hpexpireat", -6, kWrite, kOneKey, hexpire, WriteKind::expires, kNoEvents},
      {"hpexpiretime", -5, kRead, kOneKey, httl},
      {"hpttl", -5, kRead, kOneKey, httl},
      {"hsetex", -6, kWrite, kOneKey, hsetex, hsetex_kind, kNoEvents},
      {"httl", -5, kRead, kOneKey, httl},
  };
}

}  // namespace cantle::respgate
