// channels: the NOTIFY channels of Rowbell. SQL names one as :CHANNEL_NAME (common/base/embed.py).
//
// A notification is only a hint: any login can send one, and every listener also polls.
#pragma once

// From writers to sleeping relays. The payload is empty, or a relay's probe of its own LISTEN.
#define CHANNEL_EVENTS "rowbell_events"
// To dispatchers and workers: "LANE SHARD LOWEST_SEQ" of new ready jobs, "requeue ID" for the jobs of one subscription,
// or "requeue" for jobs anywhere. LANE is rowbell.kind_lane of their kind.
#define CHANNEL_JOBS "rowbell_jobs"
// To gateways that wait for a receipt: the seqs of events that were fanned out.
#define CHANNEL_FANNED "rowbell_fanned"
// To all gateways: the newest position of the stream.
#define CHANNEL_STREAM "rowbell_stream"
// The same for entries that are also on Redis. Gateways with Redis do not listen: the notification would arrive first
// and make each of them read the log.
#define CHANNEL_STREAM_NO_REDIS "rowbell_stream_no_redis"
