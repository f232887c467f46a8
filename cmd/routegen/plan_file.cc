#include "cmd/routegen/plan_file.h"

#include <absl/strings/str_join.h>
// Debian 12's RapidJSON assigns to a constant in a template function that nothing calls.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wtemplate-body"
#include <rapidjson/document.h>
#pragma GCC diagnostic pop
#include <rapidjson/error/en.h>
#include <rapidjson/stringbuffer.h>
#include <rapidjson/writer.h>

#include <algorithm>
#include <cmath>

#include "lib/common/base/bytes.h"
#include "lib/common/daemon/json.h"
#include "lib/common/model/map/table_config.h"

namespace cantle::routegen {
namespace {

using rapidjson::Value;

constexpr uint32_t kPlanFormat = 1;
// Planned each table by itself. Its files have no background, and an empty one gives the same plan.
constexpr uint32_t kSingleTableAlgorithm = 1;
// Separated racks before hosts, which gives the same plan for up to three replicas.
constexpr uint32_t kRacksFirstAlgorithm = 2;
constexpr int kPlanDepthMax = 8;

std::string string_of(const Value& v) { return {v.GetString(), v.GetStringLength()}; }

std::string compact(const Value& v) {
  rapidjson::StringBuffer buffer;
  rapidjson::Writer<rapidjson::StringBuffer> writer(buffer);
  v.Accept(writer);
  return {buffer.GetString(), buffer.GetSize()};
}

// Some JSON tools write 3 as 3.0.
std::optional<uint64_t> whole_number(const Value& v) {
  if (v.IsUint64()) return v.GetUint64();
  const double d = v.IsDouble() ? v.GetDouble() : -1;
  if (d < 0 || d > 0x1p53 || d != std::floor(d)) return std::nullopt;
  return static_cast<uint64_t>(d);
}

// Compact JSON with sorted members, without the checksum. No plan is nested deeper than the limit.
std::string canonical(const Value& v, int depth = 0) {
  if (depth > kPlanDepthMax) return "?";
  if (const auto n = whole_number(v)) return std::to_string(*n);
  if (!v.IsArray() && !v.IsObject()) return compact(v);
  std::vector<std::string> parts;
  if (v.IsArray()) {
    for (const auto& item : v.GetArray()) parts.push_back(canonical(item, depth + 1));
  } else {
    for (const auto& m : v.GetObject())
      if (depth > 0 || string_of(m.name) != "checksum")
        parts.push_back(compact(m.name) + ":" + canonical(m.value, depth + 1));
    std::sort(parts.begin(), parts.end());
  }
  const auto text = absl::StrJoin(parts, ",");
  return v.IsArray() ? "[" + text + "]" : "{" + text + "}";
}

void add_server(daemon::Json& j, const route::Server& s) {
  j.member("server", s.id.name).member("state", state_name(s)).member("weight", s.weight);
  j.member("rack", s.rack).member("host", s.host);
}

// Sizes change all the time, so a plan carries the ones it was made from. Each load is [replicas, leaders, KiB].
void add_background(daemon::Json& j, const route::Background& background) {
  const auto add_load = [&](const std::string& key, const route::Load& load) {
    j.key(key).array().number(load.replicas).number(load.leaders).number(load.kib).end();
  };
  j.key("background").object().member("complete", background.complete).key("servers").object();
  for (const auto& [id, load] : background.servers) add_load(id.name, load);
  j.end().key("totals").object();
  for (const auto& [replicas, load] : background.totals) add_load(std::to_string(replicas), load);
  j.end().key("room").object();
  for (const auto& [id, kib] : background.room) j.member(id.name, kib);
  j.end().key("sizes").array();
  for (const auto kib : background.sizes) j.number(kib);
  j.end().end();
}

// What is malformed or out of range is read as 0, so the recomputed plan differs from the file and is refused.
route::Background parse_background(const Value& v) {
  constexpr uint64_t kCountMax = uint64_t{1} << 24, kKibMax = uint64_t{1} << 44;
  const auto number = [](const Value& n, uint64_t most) {
    const auto value = whole_number(n).value_or(0);
    return static_cast<int64_t>(value <= most ? value : 0);
  };
  const auto load = [&](const Value& l) {
    if (!l.IsArray() || l.Size() != 3) return route::Load{};
    return route::Load{number(l[0], kCountMax), number(l[1], kCountMax), number(l[2], kKibMax)};
  };
  const Value none(rapidjson::kObjectType);
  const auto field = [&](const char* name) -> const Value& {
    return v.IsObject() && v.HasMember(name) ? v[name] : none;
  };
  const auto members = [&](const char* name) { return (field(name).IsObject() ? field(name) : none).GetObject(); };
  route::Background background{.complete = field("complete").IsTrue()};
  for (const auto& m : members("servers")) background.servers[{string_of(m.name)}] = load(m.value);
  for (const auto& m : members("room")) background.room[{string_of(m.name)}] = number(m.value, kKibMax);
  for (const auto& m : members("totals"))
    for (uint32_t replicas = 1; replicas <= model::kReplicasMax; ++replicas)
      if (string_of(m.name) == std::to_string(replicas)) background.totals[replicas] = load(m.value);
  if (field("sizes").IsArray())
    for (const auto& kib : field("sizes").GetArray()) background.sizes.push_back(number(kib, kKibMax));
  return background;
}

std::string input_hash(const Proposal& p) {
  daemon::Json j;
  j.array().text(to_string(p.map->txnid));
  for (const auto& load : p.plan.servers) {
    add_server(j.object(), load.server);
    j.member("live", load.server.live).member("number", load.server.number).end();
  }
  return base::sha256_hex(j.end().str());
}

rapidjson::Document document_of(const Proposal& p) {
  daemon::Json j;
  j.object().member("routegen_plan", kPlanFormat).member("algorithm", route::kAlgorithm);
  j.member("table", p.map->name).member("table_uuid", to_string(p.map->table));
  j.member("base_txnid", to_string(p.map->txnid)).member("base_txnseq", p.map->txnseq.value);
  j.member("input_hash", input_hash(p)).member("placement", model::option(*p.map, "placement"));
  j.member("replicas", p.options.replicas != 0 ? p.options.replicas : p.map->replicas);
  j.member("repair_only", p.options.repair_only).member("store_leaders", p.options.store_leaders);
  j.member("moves", p.plan.moves).member("minimum", p.plan.minimum).member("leader_changes", p.plan.leader_changes);
  j.key("servers").array();
  for (const auto& load : p.plan.servers) {
    add_server(j.object(), load.server);
    j.member("replicas", load.replicas).member("planned_replicas", load.planned_replicas);
    j.member("leaders", load.leaders).member("planned_leaders", load.planned_leaders).end();
  }
  j.end().key("changes").array();
  for (const auto& change : p.plan.changes) {
    j.object().member("region", change.region.value);
    j.texts("from", change.from, &model::ServerId::name).texts("to", change.to, &model::ServerId::name);
    if (!change.to_leader.name.empty()) j.member("leader", change.to_leader.name);
    j.end();
  }
  add_background(j.end(), p.options.background);
  rapidjson::Document document;
  document.Parse(j.end().str().c_str());
  return document;
}

auto refuse(base::Code code, const std::string& why) { return base::fail(code, why + "; run routegen plan again"); }

}  // namespace

std::string_view state_name(const route::Server& s) {
  if (s.dead) return "dead";
  if (s.drain) return "draining";
  if (!s.live) return "down";
  if (s.readonly) return "readonly";
  if (s.unfit()) return "unfit";
  return s.reserve ? "reserve" : "live";
}

// One line per member, server and change.
std::string plan_text(const Proposal& proposal, bool one_line) {
  const auto document = document_of(proposal);
  const std::string line = one_line ? "" : "\n  ", item_line = one_line ? "" : "\n    ";
  std::string text = "{";
  for (const auto& m : document.GetObject()) {
    text += line + compact(m.name) + ": ";
    if (m.value.IsArray() && !m.value.Empty()) {
      for (const auto& item : m.value.GetArray())
        text += (&item == m.value.Begin() ? "[" : ",") + item_line + compact(item);
      text += line + "],";
    } else {
      text += compact(m.value) + ",";
    }
  }
  return text + line + R"("checksum": ")" + base::sha256_hex(canonical(document)) + (one_line ? "\"}" : "\"\n}");
}

base::Result<PlanHeader> parse_plan(std::string_view text) {
  constexpr auto kInvalid = base::Code::invalid;
  text = text.substr(0, text.find_last_not_of(" \t\r\n") + 1);
  if (text.empty()) return refuse(kInvalid, "the plan is empty");
  rapidjson::Document document;
  document.Parse<rapidjson::kParseIterativeFlag>(text.data(), text.size());
  if (document.HasParseError()) {
    const auto read = text.substr(0, document.GetErrorOffset());
    const auto line = std::to_string(1 + std::count(read.begin(), read.end(), '\n'));
    if (read.size() == text.size()) return refuse(kInvalid, "the plan is truncated at line " + line);
    return refuse(kInvalid, "the plan is not valid JSON at line " + line + " (" +
                                rapidjson::GetParseError_En(document.GetParseError()) + ")");
  }
  const Value missing;
  const auto field = [&](const char* name) -> const Value& {
    return document.IsObject() && document.HasMember(name) ? document[name] : missing;
  };
  const auto number = [&](const char* name) { return whole_number(field(name)).value_or(0); };
  const auto word = [&](const char* name) { return field(name).IsString() ? string_of(field(name)) : ""; };
  if (field("routegen_plan").IsNull()) return refuse(kInvalid, "not a routegen plan: it has no routegen_plan member");
  if (number("routegen_plan") <= kPlanFormat && word("checksum") != base::sha256_hex(canonical(document)))
    return refuse(kInvalid, "the plan was edited: its checksum does not match");
  if (number("routegen_plan") != kPlanFormat || number("algorithm") < kSingleTableAlgorithm ||
      number("algorithm") > route::kAlgorithm)
    return refuse(kInvalid, "the plan was made by another version of routegen");
  return PlanHeader{.table = word("table"),
                    .table_uuid = word("table_uuid"),
                    .base_txnid = word("base_txnid"),
                    .input_hash = word("input_hash"),
                    .checksum = word("checksum"),
                    .base_txnseq = number("base_txnseq"),
                    .options = {static_cast<uint32_t>(number("replicas")), field("repair_only").IsTrue(),
                                field("store_leaders").IsTrue(), parse_background(field("background"))}};
}

base::Status check_current(const PlanHeader& header, const Proposal& recomputed) {
  constexpr auto kConflict = base::Code::conflict;
  const auto& map = *recomputed.map;
  if (header.table_uuid != to_string(map.table))
    return refuse(kConflict, "the plan is for another table named " + map.name + " (dropped, or in another cluster)");
  if (header.base_txnid != to_string(map.txnid))
    return refuse(kConflict, "the plan is stale: it is based on transaction " + std::to_string(header.base_txnseq) +
                                 " and table " + map.name + " is at " + to_string(map.txnseq));
  if (header.input_hash != input_hash(recomputed))
    return refuse(kConflict, "the plan is stale: a server has joined, left, or changed its state, weight or rack");
  auto document = document_of(recomputed);
  if (header.checksum == base::sha256_hex(canonical(document))) return base::ok();
  document["algorithm"].SetUint(kRacksFirstAlgorithm);
  if (header.checksum == base::sha256_hex(canonical(document))) return base::ok();
  document["algorithm"].SetUint(kSingleTableAlgorithm);
  document.RemoveMember("background");
  if (header.checksum != base::sha256_hex(canonical(document)))
    return refuse(base::Code::invalid, "the plan was edited: the same inputs give a different plan");
  return base::ok();
}

}  // namespace cantle::routegen
