// stream: the stream's spans of time. SQL names them as in :STREAM_BEHIND_SECONDS (common/base/embed.py).
#pragma once

// With a longer lag, gateways tell their clients, and status shows them as behind.
#define STREAM_BEHIND_SECONDS 30

// Positions are microseconds, and each multiple of this is a milestone: a position that belongs to no event, and is not
// stored. A log holds a milestone if it has the first entry after it, and that entry comes before the next milestone.
// After a failover, positions jump by several milestones, so a lost milestone is not held again.
#define STREAM_MILESTONE_US 10000000
