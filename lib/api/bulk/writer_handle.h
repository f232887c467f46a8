// WriterHandle: opens an OpenWriter on a client's thread, and closes it. Both the C and the C++ interface use it.
// Threads: any.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "lib/api/io_thread.h"

namespace cantle::api {

class WriterHandle {
 public:
  // `options.timeout` is set.
  WriterHandle(std::shared_ptr<IoThread> thread, const std::string& table, const WriteOptions& options)
      : thread_(std::move(thread)) {
    thread_->post([id = id_, table, options, written = written_](Session& session) {
      session.writers().try_emplace(id, table, options, written);
    });
  }
  // Discards the writes that have not been sent, and retries none.
  ~WriterHandle() {
    cancellation_.cancel();
    thread_->post([id = id_](Session& session) { session.writers().erase(id); });
  }
  WriterHandle(const WriterHandle&) = delete;
  WriterHandle& operator=(const WriterHandle&) = delete;

  // As OpenWriter::write().
  void write(std::vector<Write> writes, bool flush, Callback<std::monostate> done) {
    const auto run = [id = id_, flush](Session& session, std::vector<Write> given, Callback<std::monostate> reply) {
      session.writers().at(id).write(session, std::move(given), flush, std::move(reply));
    };
    const client::Cancellation::Scope scope(cancellation_);
    thread_->request(std::move(done), run, std::move(writes));
  }
  uint64_t written() const { return *written_; }

 private:
  static inline std::atomic<uint64_t> last_id = 0;

  const std::shared_ptr<IoThread> thread_;
  const client::Cancellation cancellation_ = client::Cancellation::create();
  const uint64_t id_ = ++last_id;
  const std::shared_ptr<std::atomic<uint64_t>> written_ = std::make_shared<std::atomic<uint64_t>>(0);
};

}  // namespace cantle::api
