// PushReplicas: creates, splits, merges and drops the push replicas in the store.
#pragma once

#include "cmd/partd/push/feed.h"
#include "cmd/partd/storage.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class PushReplicas {
 public:
  PushReplicas(RunState& run, Storage& storage, PushFeed input)
      : run_(run), storage_(storage), input_(std::move(input)) {}

  void perform(push::Create& e);
  void perform(push::Divide& e);
  void perform(push::Merge& e);
  void perform(push::SetAside& e);
  void perform(push::Drop& e);
  void perform(push::Index& e);
  void perform(push::SetLive& e);
  void perform(push::ForgetLive& e);
  void perform(push::MarkWhole& e);
  void perform(push::Remember& e) { storage_.remember_push(e); }

 private:
  RunState& run_;
  Storage& storage_;
  PushFeed input_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
