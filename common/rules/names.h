// names: names and patterns that both C and SQL know. SQL writes one as :NAME (common/base/embed.py).
#pragma once

// The webhook that exists while `rowbell dev --inbox` runs.
#define DEV_INBOX "rowbell-dev-inbox"

// What a search engine's authorization must be, because it is sent as a header. A POSIX regular expression.
#define AUTHORIZATION_PATTERN "^[!-~]+( [!-~]+)*$"
