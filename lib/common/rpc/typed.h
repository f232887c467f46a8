// Handlers and calls whose request and reply types come from a method's declaration (model/messages/methods.h).
//
// A handler that needs the caller or the raw request, or decodes in place for speed, uses Server::handle() with the
// declaration, and request_of().
#pragma once

#include <string>
#include <type_traits>
#include <utility>

#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/server.h"
#include "lib/common/wire/codec.h"

namespace cantle::rpc {

template <class Message>
std::string encode_message(const Message& message) {
  if constexpr (std::is_same_v<Message, model::NoFields>)
    return {};
  else
    return wire::encode(message);
}

template <class Message>
base::Result<Message> decode_message(const base::Result<std::string_view>& bytes) {
  if (!bytes) return base::fail(bytes.error());
  if constexpr (std::is_same_v<Message, model::NoFields>)
    return Message{};
  else
    return wire::decode<Message>(*bytes);
}

template <class Request, class Answer>
base::Result<Request> request_of(const model::Method<Request, Answer>& /*method*/, std::string_view params) {
  return wire::decode<Request>(params);
}

// A Responder that takes only the method's reply.
template <class Answer>
class Reply : public Responder {
 public:
  explicit Reply(Responder responder) : Responder(std::move(responder)) {}
  void ok(const Answer& answer) const { Responder::ok(encode_message(answer)); }
  void operator()(const base::Result<Answer>& result) const { result ? ok(*result) : fail(result.error()); }
};

// Calls handler(request, reply), or handler(reply) if the request has no fields. A malformed request is refused.
template <class Request, class Answer, class Handler>
void serve(Server& server, const model::Method<Request, Answer>& method, Handler handler) {
  server.handle(method, [handler = std::move(handler)](const Call& call, Responder responder) {
    const Reply<Answer> reply(std::move(responder));
    if constexpr (std::is_same_v<Request, model::NoFields>) {
      handler(reply);
    } else {
      const auto request = wire::decode<Request>(call.params);
      request ? handler(*request, reply) : reply.fail(request.error());
    }
  });
}

// Calls handler(request) for each well-formed notification.
template <class Request, class Answer, class Handler>
void serve_notification(Server& server, const model::Method<Request, Answer>& method, Handler handler) {
  server.handle_notify(method, [handler = std::move(handler)](const Call& call) {
    if (const auto request = wire::decode<Request>(call.params)) handler(*request);
  });
}

// Calls done(base::Result<Answer>). `via` is anything that calls a server by ID, such as a Client or partd's Links.
template <class Via, class Request, class Answer, class Done>
void call(Via& via, const model::ServerId& to, const model::Method<Request, Answer>& method,
          const std::type_identity_t<Request>& request, base::Duration timeout, Done done) {
  via.call(to, method, encode_message(request), timeout,
           [done = std::move(done)](const base::Result<std::string_view>& bytes) mutable {
             done(decode_message<Answer>(bytes));
           });
}

// The same for a tool that waits for the reply.
template <class Tool, class Request, class Answer>
base::Result<Answer> ask(Tool& tool, const model::ServerId& to, const model::Method<Request, Answer>& method,
                         const std::type_identity_t<Request>& request, base::Duration timeout) {
  TRY_ASSIGN(const std::string bytes, tool.ask(to, method, encode_message(request), timeout));
  return decode_message<Answer>(bytes);
}

}  // namespace cantle::rpc
