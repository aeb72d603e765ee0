// stream: when the stream counts as behind. SQL names it as :STREAM_BEHIND_SECONDS (common/base/embed.py).
#pragma once

// With a longer lag, gateways tell their clients, and status shows them as behind.
#define STREAM_BEHIND_SECONDS 30
