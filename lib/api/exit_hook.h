// Closes the clients that use TLS at exit, before OpenSSL's own exit handler frees the state that their threads use.
// Exit handlers run in reverse order of registration, so a global client would otherwise be closed too late.
// Threads: any.
#pragma once

#include <memory>

namespace cantle::api {

class IoThread;

// Initializes OpenSSL and registers the handler. False if that fails or the handler has already run.
bool install_exit_hook();
void close_at_exit(const std::shared_ptr<IoThread>& thread);

}  // namespace cantle::api
