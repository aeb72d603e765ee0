# The keys are explained in tests/meson.build.

test_programs += {'cli-unit': {
  'sources': files(
    'cli/main.c',
    'cli/line/test_arguments.c',
    'cli/line/test_commands.c',
    'cli/migrate/test_migration_plan.c',
    'cli/stream/test_sse_parser.c',
  ),
  'links': [cli_dependency],
}}

test_programs += {'http_request-unit': {
  'sources': files('common/http/test_http_request.c'),
}}

test_programs += {'common-unit': {
  'sources': files(
    'common/main.c',
    'common/base/test_backoff.c',
    'common/base/test_buffer.c',
    'common/base/test_config.c',
    'common/base/test_readers.c',
    'common/base/test_variables.c',
    'common/db/test_database_clock.c',
    'common/db/test_db_error.c',
    'common/db/test_db_url.c',
    'common/queue/test_queue_scan.c',
    'common/net/test_egress.c',
    'common/base/test_error_log.c',
    'common/http/test_http_proxy.c',
    'common/http/test_http_target.c',
    'common/base/test_metrics.c',
    'common/net/test_name_cache.c',
    'common/daemon/test_process.c',
    'common/webhook/test_seal.c',
    'common/redis/test_stream_message.c',
  ),
}}

test_programs += {'dispatcher-unit': {
  'sources': files(
    'dispatcher/dispatcher_main.c',
    'dispatcher/broker/test_destinations.c',
    'dispatcher/lane/test_lane.c',
    'dispatcher/lane/test_queue.c',
    'dispatcher/lane/test_fair_share.c',
    'dispatcher/lane/test_job.c',
    'dispatcher/store/test_job_hints.c',
    'dispatcher/test_lanes.c',
    'dispatcher/lane/test_rate_limit.c',
    'dispatcher/lane/test_retry_schedule.c',
    'dispatcher/lane/test_shard.c',
  ),
  'links': [dispatcher_dependency, declare_dependency(link_args: ['-Wl,--wrap=clock_ms', '-Wl,--wrap=random_next'])],
}}

test_programs += {'webhook-unit': {
  'sources': files(
    'dispatcher/webhook/main.c',
    'dispatcher/sink/test_outcome.c',
    'common/webhook/test_webhook_signature.c',
    'common/webhook/test_status_policy.c',
    'common/webhook/test_webhook_header.c',
    'common/webhook/test_pem.c',
    'common/webhook/test_oauth_token.c',
    'common/webhook/test_token_rule.c',
    'common/base/test_plain_text.c',
    'dispatcher/store/test_event_id.c',
    '../../dispatcher/store/event_id.c',
    '../../dispatcher/sink/outcome.c',
  ),
}}

test_programs += {'auth-unit': {
  'sources': files(
    'gateway/auth/main.c',
    'common/base/test_json_read.c',
    'gateway/auth/test_jwt.c',
    'gateway/auth/test_scope_index.c',
  ),
  'links': [gateway],
}}

test_programs += {'gateway-unit': {
  'sources': files(
    'gateway/main.c',
    'gateway/http/test_admission.c',
    'gateway/stream/test_frame.c',
    'gateway/http/test_http.c',
    'gateway/http/test_parameter_name.c',
    'gateway/stream/test_replay.c',
    'gateway/stream/test_resume.c',
    'gateway/stream/test_ring.c',
    'gateway/stream/test_stream.c',
    'gateway/test_outage.c',
    'gateway/test_report.c',
    '../support/source_memory.c',
  ),
  'links': [gateway],
}}

test_programs += {'relay-unit': {
  'sources': files('relay/main.c', 'relay/store_fake.c', 'relay/test_blame.c', 'relay/test_cycle.c'),
  'links': [relay_dependency],
}}
test_programs += {'low_water-unit': {
  'sources': files('relay/test_low_water.c'),
  'links': [relay_dependency],
  'suites': ['relay'],
}}
