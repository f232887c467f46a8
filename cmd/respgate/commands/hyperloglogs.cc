// PFADD, PFCOUNT and PFMERGE.
#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/data/hyperloglog.h"

namespace cantle::respgate {

namespace {

// Null if the key is absent.
base::Result<std::string*> find_sketch(View& view, const std::string& key) {
  auto text = view.find<std::string>(key);
  if (text ? *text != nullptr && !HyperLogLog::has_header(**text) : view.find<LongString>(key).has_value())
    return base::fail(base::Code::invalid, "WRONGTYPE Key is not a valid HyperLogLog string value.");
  return text;
}

base::Result<HyperLogLog> merged_sketches(View& view, std::span<const std::string> keys) {
  HyperLogLog sketch;
  for (const auto& key : keys) {
    view.check_time();
    TRY_ASSIGN(const auto* text, find_sketch(view, key));
    if (text != nullptr && !sketch.merge(*text))
      return base::fail(base::Code::invalid, "INVALIDOBJ Corrupted HLL object detected");
  }
  return sketch;
}

void store_sketch(const Call& call, const HyperLogLog& sketch) {
  auto* entry = call.view.entry(call.key());
  if (entry == nullptr) return call.view.put(call.key(), sketch.encode());
  entry->value = sketch.encode();
  call.view.changed(call.key());
}

Outcome pfadd(const Call& call) {
  TRY_ASSIGN(auto sketch, merged_sketches(call.view, {&call.key(), 1}));
  bool changed = call.view.entry(call.key()) == nullptr;
  for (const auto& element : std::span(call.args).subspan(2)) changed = sketch.add(element) || changed;
  if (changed) store_sketch(call, sketch);
  return Reply::integer(changed);
}

// Unlike Redis, it does not store the count, so it works for readers and on a standby.
Outcome pfcount(const Call& call) {
  TRY_ASSIGN(const auto* text, find_sketch(call.view, call.key()));
  if (text != nullptr && call.args.size() == 2)
    if (const auto cached = HyperLogLog::cached_count(*text)) return Reply::integer(*cached);
  TRY_ASSIGN(const auto sketch, merged_sketches(call.view, std::span(call.args).subspan(1)));
  return Reply::integer(sketch.count());
}

Outcome pfmerge(const Call& call) {
  TRY_ASSIGN(const auto sketch, merged_sketches(call.view, std::span(call.args).subspan(1)));
  store_sketch(call, sketch);
  return Reply::ok();
}

}  // namespace

Commands hyperloglog_commands() {
  return {
      {"pfadd", -2, kWrite, kOneKey, pfadd, WriteKind::adds, change_event('$', "pfadd")},
      {"pfcount", -2, kRead, kAllKeys, pfcount},
      {"pfmerge", -2, kWrite, kAllKeys, pfmerge, WriteKind::adds, change_event('$', "pfadd")},
  };
}

}  // namespace cantle::respgate
