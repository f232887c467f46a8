#include "lib/api/c/outcome.h"

#include "lib/api/consume/consume_plan.h"

#include "lib/api/option_names.h"

namespace cantle::capi {
namespace {

static_assert(static_cast<int>(ErrorCode::not_found) == CANTLE_NOT_FOUND &&
                  static_cast<int>(ErrorCode::server_error) == CANTLE_SERVER_ERROR,
              "both interfaces number their errors alike");

constexpr int64_t kExpiryUnknown = -1;

int64_t unix_ms(const std::optional<Time>& time) { return time ? time->time_since_epoch().count() : 0; }

cantle_record empty_record(cantle_state state, const Version& version = {}) {
  cantle_record view{};
  view.key.name = view.value = cantle_text("");
  view.state = state;
  version.copy(view.version, sizeof view.version - 1);
  return view;
}

cantle_record record_view(const Record& record, cantle_state state = CANTLE_RECORD_PRESENT) {
  auto view = empty_record(state, record.version);
  view.key = view_of(record.key);
  view.value = view_of(record.value);
  view.length = record.value.size();
  view.expires_ms = unix_ms(record.expires);
  return view;
}

cantle_state state_after(Event::Type type) {
  if (type == Event::Type::put) return CANTLE_RECORD_PRESENT;
  return type == Event::Type::remove ? CANTLE_RECORD_ABSENT : CANTLE_RECORD_EXPIRED;
}

}  // namespace

cantle_bytes view_of(const std::string& bytes) { return {bytes.c_str(), bytes.size()}; }

cantle_key view_of(const Key& key) { return {view_of(key.name), key.point.data(), key.point.size()}; }

Outcome::Outcome() {
  view_.message = view_.version = "";
  view_.cursor = view_.stamp = view_.retry = cantle_text("");
}

void Outcome::publish_records() {
  view_.records = records_.data();
  view_.record_count = records_.size();
}

void Outcome::describe(const Error& error) {
  view_.code = static_cast<cantle_code>(error.code);
  message_ = api::translate_options(error.message, api::Interface::cpp, api::Interface::c);
  view_.message = message_.c_str();
  if (error.code == ErrorCode::condition_failed) view_.number = error.check ? static_cast<int64_t>(*error.check) : -1;
}

void Outcome::describe(Conflict) {
  view_.code = CANTLE_CONFLICT;
  view_.message = "something that the transaction read has changed; run it again";
}

void Outcome::describe(const Version& version) {
  view_.version = version.c_str();
  view_.expires_ms = kExpiryUnknown;
}

void Outcome::describe(const Written& written) {
  describe(written.version);
  if (written.expiry_known) view_.expires_ms = unix_ms(written.expires);
}

void Outcome::describe(const Counter& counter) {
  describe(static_cast<const Written&>(counter));
  describe(counter.value);
}

void Outcome::describe(const std::vector<Version>& versions) {
  for (const auto& version : versions) records_.push_back(empty_record(CANTLE_RECORD_PRESENT, version));
  publish_records();
}

void Outcome::describe(const Record& record) {
  records_.push_back(record_view(record));
  publish_records();
}

void Outcome::describe(const Records& records) {
  records_.reserve(records.size());
  for (const auto& record : records)
    records_.push_back(record ? record_view(*record) : empty_record(CANTLE_RECORD_ABSENT));
  publish_records();
}

void Outcome::describe(const std::vector<std::optional<RecordHead>>& heads) {
  for (const auto& head : heads) {
    records_.push_back(head ? record_view(*head) : empty_record(CANTLE_RECORD_ABSENT));
    if (head) records_.back().length = head->length;
  }
  publish_records();
}

void Outcome::describe(const Page& page) {
  records_.reserve(page.records.size());
  for (const auto& record : page.records) records_.push_back(record_view(record));
  publish_records();
  view_.cursor = view_of(page.cursor);
}

void Outcome::describe(const Scanned& scanned) {
  describe(scanned.page);
  describe(scanned.more);
}

void Outcome::describe(const std::vector<Event>& events) {
  records_.reserve(events.size());
  for (const auto& event : events) records_.push_back(record_view(event.record, state_after(event.type)));
  publish_records();
}

void Outcome::describe(const api::Batch& batch) {
  describe(batch.events);
  describe(batch.needs_commit);
  view_.synced = batch.synced;
}

void Outcome::describe(const Changes& changes) {
  describe(changes.events);
  view_.cursor = view_of(changes.cursor);
  view_.synced = changes.synced;
}

void Outcome::describe(const std::vector<Table>& tables) {
  for (const auto& table : tables)
    tables_.push_back(
        {table.name.c_str(), table.replication.c_str(), table.keyspace.c_str(), table.partitions, table.ttl.count()});
  view_.tables = tables_.data();
  view_.table_count = tables_.size();
}

void Outcome::describe(const TxnResponse& response) {
  view_.retry = view_of(response.retry);
  if (!response.committed) {
    view_.code = CANTLE_CONDITION_FAILED;
    view_.message = "a check of the transaction failed; nothing was applied";
    view_.number = response.failed ? static_cast<int64_t>(*response.failed) : -1;
    if (response.current) describe(*response.current);
    return;
  }
  describe(response.records);
  for (size_t i = 0; i < records_.size(); ++i) records_[i].length = response.lengths.at(i);
  for (const auto& page : response.scans)
    for (const auto& record : page.records) scanned_.push_back(record_view(record));
  size_t first = 0;
  for (const auto& page : response.scans) {
    pages_.push_back({scanned_.data() + first, page.records.size(), view_of(page.cursor)});
    first += page.records.size();
  }
  view_.pages = pages_.data();
  view_.page_count = pages_.size();
  view_.numbers = response.results.data();
  view_.number_count = response.results.size();
  view_.stamp = view_of(response.stamp);
  view_.results_lost = response.results_lost;
}

}  // namespace cantle::capi
