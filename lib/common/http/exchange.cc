#include "lib/common/http/exchange.h"

#include "lib/common/http/connection.h"

namespace cantle::http {

void Exchange::respond(const Response& response) {
  if (closed()) return;
  connection_->write_response(response, false);
  connection_->end_exchange(true);
}

void Exchange::start_stream(const Response& head, std::string_view shutdown_notice) {
  if (closed()) return;
  shutdown_notice_ = shutdown_notice;
  streaming_ = true;
  connection_->write_response(head, true);
  if (request_.method == "HEAD") connection_->end_exchange(true);
}

void Exchange::write(std::string_view bytes) {
  if (!closed() && !bytes.empty()) connection_->write_chunk(bytes);
}

void Exchange::end_stream() {
  if (closed()) return;
  connection_->write_chunk("");
  connection_->end_exchange(true);
}

void Exchange::abort_stream() {
  if (!closed()) connection_->end_exchange(false);
}

bool Exchange::close_at_eof() {
  closes_at_eof_ = true;
  return !closed() && !connection_->at_eof();
}

void Exchange::when_writable(std::function<void()> resume) {
  if (closed()) return;
  if (connection_->congested())
    resume_ = std::move(resume);
  else
    resume();
}

}  // namespace cantle::http
