// IoThread: the thread that runs a Session, and the bounded queue through which other threads reach it.
//
// Invariants
//   * Every request gets exactly one callback.
//   * A request runs in the client::Cancellation scope of its caller, and its callback in none.
//   * After close() nothing new is accepted, and the thread ends with the last pending request.
//   * A thread that uses TLS is closed at exit, before OpenSSL frees its global state.
//   * In a forked child, which has no such thread, requests fail and nothing else has an effect.
// Threads: any.
#pragma once

#include <future>
#include <mutex>
#include <thread>
#include <type_traits>

#include "lib/api/fork_guard.h"
#include "lib/api/origin.h"
#include "lib/api/session.h"
#include "lib/client/cancellation.h"
#include "lib/common/io/task.h"
#include "lib/common/io/tls.h"

namespace cantle::api {

// What a request gets in a forked child.
Error forked_error();

class IoThread {
 public:
  using Task = std::function<void(Session&)>;

  // Checks the options and turns logging off, because stderr belongs to the application.
  static Result<std::shared_ptr<IoThread>> open(const ClientOptions& options);
  // Waits for the thread, unless called from it.
  void close();
  // Does not wait. `ended`, which may be empty, is called once the thread has nothing left to do.
  void close_async(std::function<void()> ended);
  Status reload_tls();
  bool inherited() const { return origin_.inherited(); }
  // Dropped after close().
  void post(Task task);

  // Runs std::invoke(method, session, args..., done) on the thread. Instead of taking `done`, the method may return an
  // io::Task<Result<T>> that reports its errors in that Result.
  template <class T, class Method, class... Args>
  void request(Callback<T> done, Method method, Args... args) {
    submit<true>(std::move(done), std::move(method), std::move(args)...);
  }
  // The same, but it does not count against max_pending. For a request that others may be waiting for.
  template <class T, class Method, class... Args>
  void request_unlimited(Callback<T> done, Method method, Args... args) {
    submit<false>(std::move(done), std::move(method), std::move(args)...);
  }
  // Waits for the next changes of a watch. Watches have their own limit, so this does not count either.
  void next_changes(uint64_t watch, Duration wait, Callback<Changes> done);

  // Calls begin(callback) and returns what the callback gets.
  template <class T, class Begin>
  Result<T> wait(const Begin& begin) const {
    if (is_current()) return Error{ErrorCode::invalid, "a callback cannot make a blocking call; use the _async form"};
    auto promise = std::make_shared<std::promise<Result<T>>>();
    auto future = promise->get_future();
    begin([promise](Result<T> result) { promise->set_value(std::move(result)); });
    return future.get();
  }

 private:
  template <bool limited, class T, class Method, class... Args>
  void submit(Callback<T> done, Method method, Args... args) {
    // Shared, so that passing the callback along never copies what it has captured.
    const auto shared = std::make_shared<Callback<T>>(done ? std::move(done) : [](const Result<T>&) {});
    const auto reply = [this, shared](Result<T> result) noexcept {
      const client::Cancellation::Scope none({});
      release(limited);
      std::exchange(*shared, nullptr)(std::move(result));
    };
    auto refusal = admit(limited, [method, reply, ... args = std::move(args)](Session& session) mutable {
      if constexpr (std::is_invocable_v<Method, Session&, Args...>)
        io::spawn(std::invoke(method, session, std::move(args)...), [reply](auto ended) { reply(std::move(*ended)); });
      else
        std::invoke(method, session, std::move(args)..., Callback<T>(reply));
    });
    if (refusal) (*shared)(std::move(*refusal));
  }

  static Result<std::shared_ptr<IoThread>> launch(std::vector<io::Address> addresses, const ClientOptions& options,
                                                  std::shared_ptr<io::Tls> tls);
  void run(std::vector<io::Address> addresses, const ClientOptions& options, std::promise<Status> started,
           ForkGuard& guard);
  std::thread begin_close();
  void report_end();
  bool is_current() const;
  std::optional<Error> admit(bool limited, Task task);
  void release(bool limited);

  const Origin origin_{};
  io::Loop* loop_ = nullptr;  // these two live on the thread's stack
  Session* session_ = nullptr;
  size_t max_pending_ = 0;
  io::TlsSettings tls_settings_;
  std::shared_future<void> ended_;
  std::mutex mutex_;  // guards the members below, and keeps the loop alive during a post
  std::thread thread_;
  std::shared_ptr<io::Tls> tls_;  // until close()
  size_t pending_ = 0;
  size_t limited_ = 0;  // of those, the ones that count against max_pending_
  std::vector<std::function<void()>> on_end_;
  bool closed_ = false, finished_ = false;
};

}  // namespace cantle::api
