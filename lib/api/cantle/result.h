// Results and errors of libcantle(3).
#pragma once

#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <variant>

namespace cantle {
inline namespace v0 {

// A write that fails with any code but outcome_unknown had no effect.
enum class ErrorCode {
  not_found = 1,
  condition_failed,
  no_such_table,
  invalid,  // a wrong argument or option
  too_large,
  denied,
  unavailable,  // a temporary failure lasted until the timeout
  overloaded,
  outcome_unknown,
  expired,  // a cursor is too old to continue from
  cancelled,
  server_error,
};

struct Error {
  ErrorCode code = ErrorCode::server_error;
  std::string message;
  // Client::transact() with condition_failed: which call of Transaction::check() in the last run failed, from 0.
  std::optional<size_t> check{};
};

class Exception : public std::runtime_error {
 public:
  explicit Exception(const Error& error) : std::runtime_error(error.message), code_(error.code) {}
  ErrorCode code() const { return code_; }

 private:
  ErrorCode code_;
};

// A value or an Error. Accessing the value of an error throws Exception.
template <class T>
class [[nodiscard]] Result {
 public:
  Result(T value) : state_(std::move(value)) {}
  Result(Error error) : state_(std::move(error)) {}

  explicit operator bool() const { return state_.index() == 0; }
  const Error& error() const { return std::get<1>(state_); }

  T& value() & { return checked(*this); }
  const T& value() const& { return checked(*this); }
  T value() && { return std::move(checked(*this)); }
  T* operator->() { return &value(); }
  const T* operator->() const { return &value(); }

 private:
  template <class Self>
  static auto& checked(Self& self) {
    if (!self) throw Exception(self.error());
    return std::get<0>(self.state_);
  }

  std::variant<T, Error> state_;
};

using Status = Result<std::monostate>;

// Called exactly once. It must not block or throw.
template <class T>
using Callback = std::function<void(Result<T>)>;

}  // namespace v0
}  // namespace cantle
