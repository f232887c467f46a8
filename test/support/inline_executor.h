// An Executor without threads. Tasks wait in the order given until the test runs them. The functions of after() run
// when nothing else is left.
#pragma once

#include <deque>
#include <utility>

#include "lib/store/disk/executor.h"

namespace cantle::store {

class InlineExecutor final : public Executor {
 public:
  void run(Lane /*lane*/, Fn task, Fn done) override {
    tasks_.emplace_back([task = std::move(task), done = std::move(done)] {
      task();
      if (done) done();
    });
  }
  void defer(Fn fn) override { deferred_.push_back(std::move(fn)); }
  void after(base::Duration /*delay*/, Fn fn) override { later_.push_back(std::move(fn)); }

  // Runs the next deferred function, or else the next task and its `done`. Returns false if nothing is left.
  bool step() {
    auto* queue = &deferred_;
    if (queue->empty()) queue = tasks_.empty() ? &later_ : &tasks_;
    if (queue->empty()) return false;
    const Fn fn = std::move(queue->front());
    queue->pop_front();
    fn();
    return true;
  }
  void run_all() {
    while (step()) {
    }
  }

 private:
  std::deque<Fn> deferred_, tasks_, later_;
};

}  // namespace cantle::store
