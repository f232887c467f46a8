#include "lib/api/bulk/open_writer.h"

#include <utility>

#include "lib/api/convert.h"
#include "lib/api/session.h"
#include "lib/common/model/space/point.h"

namespace cantle::api {

OpenWriter::~OpenWriter() {
  if (done_) done_(Error{ErrorCode::cancelled, "the writer is closed"});
}

void OpenWriter::write(Session& session, std::vector<Write> writes, bool flush, Callback<std::monostate> done) {
  if (done_) return done(Error{ErrorCode::invalid, "another call is already waiting on this writer"});
  done_ = std::move(done);
  flush_ = flush;
  if (error_ || (writer_ && (writer_->error() || writes.empty()))) return report();
  finding_map_ = true;
  session.with_map(table_, options_.timeout, lifetime_.guard([this](Error error) { fail(std::move(error)); }),
                   [this, &session, alive = lifetime_.token(), writes = std::move(writes)](const model::Metadata& map,
                                                                                           base::Duration) mutable {
                     return alive ? add(session.internal(), map, writes) : base::ok();
                   });
}

// An error means that nothing was consumed, so that the session can try again with a newer map.
base::Status OpenWriter::add(client::Client& client, const model::Metadata& map, std::vector<Write>& writes) {
  if (!writer_ || writer_->added() == 0) {
    TRY_ASSIGN(const auto ttl_ms, to_ttl_ms(options_.ttl));
    dimensions_ = model::dimensions(map.keyspace);
    const client::WriteOptions how{.level = to_internal(options_.level),
                                   .timeout = to_internal(options_.timeout.value_or(Duration::max())),
                                   .ttl_ms = ttl_ms,
                                   .dimensions = dimensions_};
    writer_.emplace(client, client::BulkWriter::Options{.table = table_, .write = how},
                    client::BulkWriter::Hooks{.changed = [this] { report(); }});
  }
  std::optional<base::Error> refusal;
  for (auto& write : writes) {
    const uint64_t number = writer_->added() + 1;
    auto key = model::join_point_key(dimensions_, write.key.point, write.key.name);
    if (!key) {
      refusal = std::move(key).error().wrap("item " + std::to_string(number));
      if (number == 1) return base::fail(*refusal);
      break;
    }
    const auto op = write.value ? model::Op::put : model::Op::del;
    writer_->add({{op, std::move(*key), std::move(write.value).value_or("")}, {}, number});
  }
  finding_map_ = false;
  refusal ? writer_->end_input(std::move(*refusal)) : writer_->send();
  return base::ok();
}

void OpenWriter::fail(Error error) {
  error_ = std::move(error);
  finding_map_ = false;
  report();
}

void OpenWriter::report() {
  if (writer_) *written_ = writer_->written();
  if (!done_ || finding_map_) return;
  const auto error = writer_ && writer_->error() ? to_public(*writer_->error()) : error_;
  if (writer_ && !(error || flush_ ? writer_->idle() : writer_->has_room())) return;
  std::exchange(done_, nullptr)(error ? Status(*error) : std::monostate());
}

}  // namespace cantle::api
