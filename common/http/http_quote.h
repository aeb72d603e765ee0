// http_quote: hides a secret that an answer quotes, as a receiver does that echoes its request.
#pragma once

// Puts asterisks where the text has the whole secret, as it is or with the escapes of JSON, URLs or HTML. A part of it
// stays: whoever chooses the body of an echoed request could else guess the secret piece by piece. For the same reason,
// a text that `is_cut` always loses the end that could have the secret's start.
void http_quote_hide(const char *secret, char *text, bool is_cut);
