// names: names that both C and SQL know. SQL writes one as :NAME (common/base/embed.py).
#pragma once

// The webhook that exists while `rowbell dev --inbox` runs.
#define DEV_INBOX "rowbell-dev-inbox"
