// A test fixture that runs commands through the real transaction code, on a table in memory.
#pragma once

#include <gtest/gtest.h>

#include "cmd/respgate/server/unit.h"
#include "test/unit/respgate/memory_store.h"

namespace cantle::respgate {

class RespHarness : public testing::Test {
 protected:
  Reply run(const Args& args) { return run_command(args).reply; }
  Unit run_command(const Args& args);
  Reply exec(const std::vector<Args>& commands);
  Unit unit_of(const Args& args) const;
  void run_pipeline(std::vector<Unit>& units);
  // The reply in a short form, such as `[a, 1, nil]`.
  std::string show(const Args& args) { return show_reply(run(args)); }
  static std::string show_reply(const Reply& reply);
  // Calls `body` with a view and commits nothing. Returns the error that stopped the run, or "".
  std::string with_view(const std::function<void(View&)>& body);

  MemoryStore store_;
  uint8_t db_ = 0;
  bool resp3_ = false;
};

}  // namespace cantle::respgate
