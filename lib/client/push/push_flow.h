// PushFlow: a put, delete or batch. In a push table, none of its attempts can overwrite a write that followed it.
// Internal to lib/client. The rules are in logic/write_version.h and logic/key_queue.h.
#pragma once

#include <string>
#include <utility>

#include "lib/client/push/logic/key_queue.h"
#include "lib/client/push/logic/write_version.h"
#include "lib/client/write_flow.h"

namespace cantle::client {

class PushFlow : public WriteFlow {
 protected:
  using WriteFlow::WriteFlow;

  // For locate(). False: the flow has failed, or will start the attempt again later.
  bool may_send(const model::Metadata& map);

  template <class Request>
  std::string complete_with_version(Request request, model::TxnSeq txnseq, uint32_t deadline_ms) {
    const auto fields = of_quorum() ? WriteVersion::Fields{} : version_fields();
    request.version = fields.version;
    request.after = fields.after;
    return complete(std::move(request), txnseq, deadline_ms, fields.before_ms);
  }

  // Makes this flow a part of `whole`, which keeps the place in the queue until it calls leave_queue().
  void continue_from(const PushFlow& whole) {
    version_ = whole.version_;
    entered_ = true;
  }
  void leave_queue();

 private:
  WriteVersion::Fields version_fields();
  void attempt_ended_unknown() override { version_.outcome_unknown(attempts_.version(), client_.loop().random()); }
  base::Status succeeded(std::string_view result) override;
  void failed(const base::Error& error) override;

  WriteVersion version_;
  KeyQueue::Place place_;
  bool entered_ = false;
  base::Instant sent_at_;
};

}  // namespace cantle::client
