// http_failure: the step at which an outgoing request failed.
#pragma once

enum http_failure {
    HTTP_OK, // an answer came, with any status
    HTTP_DNS,
    HTTP_EGRESS_DENIED,
    HTTP_CONNECT,
    HTTP_TLS,
    HTTP_TIMEOUT,
    HTTP_BAD_ANSWER,
    HTTP_CANCELLED,
    HTTP_REFUSED, // the URL or a header is invalid; nothing was sent
    HTTP_PROXY,   // the outbound proxy itself failed; nothing was sent
};
