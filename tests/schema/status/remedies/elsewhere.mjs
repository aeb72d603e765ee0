// The findings and the hints that have no row.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { root } from '../../../support/world.mjs';

/** @param {string[]} test its file and its name */
export function assertTestExists([file, name]) {
  const heads = readFileSync(`${root}tests/${file}`, 'utf8').match(/^(START_TEST|test)\(.*/gm) ?? [];
  assert.ok(heads.some(head => head.includes(name)), `${file} has no test "${name}"`);
}

const NIGHT = 'schema/status/night/night.test.mjs';
const STATUS = 'schema/status/test_status.c';
const DISTURBED = ['system/guest/test_disturbed.c', 'other_disturbances_are_named_and_the_remedy_helps'];
const DATABASES = 'cli/apply/databases.test.mjs';
const MOVE = ['schema/tenants/move.test.mjs', 'a tenant with a dead endpoint moves'];
const SWITCH_OVER = ['cli/migrate/test_subscriber.c', 'a_whole_copy_keeps_its_tables_published_and_takes_over'];

/** The file and the name of a test that raises the finding, and follows its remedy. @type {Record<string, string[]>} */
export const FOLLOWED = {
  'tombstones hit other rows': ['dispatcher/broker/test_keys.c', 'the_short_key_has_no_tombstones_in_a_topic_of_several_tables'],
  'database is a copy': ['cli/environment.test.mjs', 'a restored dump calls no customer, before and after it is adopted'],
  'no process': [NIGHT, 'the relay has stopped'],
  'browsers are turned away': ['gateway/auth/test_health.c', 'doctor_reports_a_failing_callout_but_no_strangers'],
  'not connected': [NIGHT, 'Redis has stopped'],
  'clock is wrong': [NIGHT, 'the clock of the dispatcher is wrong'],
  'housekeeping fails': ['dispatcher/test_housekeeping.c', 'a_chore_that_fails_is_in_doctor_and_metrics_until_it_succeeds'],
  'backlog': [NIGHT, 'the dispatcher has stopped'],
  'replicas are unknown': ['dispatcher/broker/test_redis.c', 'doctor_reports_a_login_that_cannot_wait'],
  'poisoned': [NIGHT, 'its answer ends the retries'],
  'backfill is stuck': ['schema/backfill/test_backfill.c', 'a_table_that_cannot_be_read_is_reported_and_delays_nobody'],
  'condition put aside': ['system/hostile/test_conditions.c', 'a_slow_condition_holds_its_own_subscription_alone'],
  'values are not read': ['schema/values/test_flaws.c', 'one_remedy_mends_a_flaw_of_many_and_sends_only_what_matches'],
  'index is not read': ['cli/apply/grants.test.mjs', 'a revoked grant is a finding and a change'],
  'object type cannot work': ['cli/apply/tenant_reads.test.mjs', "a type stops if a migration renames the tenant's column"],
  'tracking has stopped': ['schema/tracking/deploys.test.mjs', 'say why a type is silent'],
  'timers cannot fire': ['schema/timers/rules.test.mjs', 'and fires after the repair'],
  'erasure is incomplete': ['schema/erasure/cases.test.mjs', 'an interrupted erasure says so'],
  'move is unfinished': MOVE,
  'tenant has moved': MOVE,
  'limit is near': [STATUS, 'doctor_warns_before_a_limit_is_reached'],
  'limit is reached': [STATUS, 'doctor_warns_before_a_limit_is_reached'],
  'owner is gone': [STATUS, 'the_remedies_for_keys_and_owners_run_as_printed'],
  'owner may not record': ['system/restore/test_elsewhere.c', 'doctor_names_timers_whose_owner_may_not_record'],
  'no owner': ['release/upgrade/test_upgrade.c', 'subscriptions_that_an_earlier_upgrade_left_without_an_owner_get_one'],
  'table is in Citus': ['schema/capture/citus.test.mjs', 'plain tables of the coordinator are captured'],
  'source is not restored': ['schema/tracking/like_others.test.mjs', 'operators of a tracked type'],
  'tenant is not published': ['schema/capture/test_shared_names.c', 'doctor_names_a_new_or_cloned_tenant'],
  'new table is not published': ['cli/apply/patterns.test.mjs', 'doctor names a new table until it is applied'],
  'parent is published': ['schema/capture/test_catch_up.c', 'a_parent_and_its_child_are_not_both_published'],
  'table was replaced': ['cli/index/test_index_follows.c', 'doctor_finds_a_table_that_was_swapped_and_its_remedy_helps'],
  'scope is not its schema': ['schema/capture/test_shared_names.c', 'a_renamed_schema_keeps_its_scope'],
  'rows changed without events': ['schema/capture/test_catch_up.c', 'a_rewrite_is_named_until_subscribers_are_told'],
  'key is not unique': [STATUS, 'the_remedies_for_keys_and_owners_run_as_printed'],
  'key may be NULL': [STATUS, 'the_remedies_for_keys_and_owners_run_as_printed'],
  'table is gone': [STATUS, 'the_remedies_for_keys_and_owners_run_as_printed'],
  'prepared transactions may fail': [STATUS, 'the_remedies_for_keys_and_owners_run_as_printed'],
  'table is unlogged': ['schema/capture/test_catch_up.c', 'an_unlogged_table_and_a_temporal_key_get_a_remedy'],
  'key has no order': ['schema/capture/test_catch_up.c', 'an_unlogged_table_and_a_temporal_key_get_a_remedy'],
  'captured as it was': ['system/restore/test_dumps.c', 'a_whole_dump_in_a_new_cluster'],
  'triggers of a table that is not published': ['schema/capture/test_partitions.c', 'what_is_not_followed_doctor_names'],
  'session is stuck': ['dispatcher/lane/test_shards.c', 'doctor_names_a_stuck_session'],
  'functions are open': ['system/restore/test_elsewhere.c', 'migrate_sets_the_privileges_that_a_restore_left_out'],
  'role has wide grants': ['release/hosted/grants.test.mjs', 'doctor prints the statements that take wide grants back'],
  'sequence is damaged': ['relay/test_failover.c', 'a_damaged_sequence_is_found_and_replaced'],
  'sequence is unlogged': ['schema/capture/test_lastval.c', 'migrate_changes_the_sequences_beside_a_writer'],
  'inactive replication slot': [STATUS, 'doctor_sees_slots_bloat_and_the_snapshots_of_other_roles'],
  'bloat': [STATUS, 'doctor_sees_slots_bloat_and_the_snapshots_of_other_roles'],
  'stream index is missing': ['schema/capture/test_scopes.c', 'doctor_builds_the_same_stream_indexes_as_the_migration'],
  'process on a subscriber': SWITCH_OVER,
  'logical subscriber': SWITCH_OVER,
  'row security': ['system/guest/test_disturbed.c', 'row_security_ends_each_program_and_doctor_names_each_table'],
  'rule on a table of ours': DISTURBED,
  'belongs to another role': DISTURBED,
  'owner has lost rights': DISTURBED,
  'trigger is disabled': DISTURBED,
  'listed twice': [DATABASES, 'one database under two URLs is a mistake'],
  'same source': [DATABASES, 'status and doctor name a copy, and its remedy works'],
  'same search index': [DATABASES, 'two that write to one search index are named'],
};

/** Why no test follows the remedy. @type {Record<string, string>} */
export const NOT_FOLLOWED = {
  'pooler blocks LISTEN': 'the remedy opens an editor on the machine of the relay',
  'will grow': 'the remedy opens an editor on the machine of the dispatcher',
  'object is too large': 'it tells of the last day, and no remedy ends it sooner',
  'failover': 'it tells of the last day, and no remedy ends it sooner',
  'server is untested': 'only a later release ends it',
  'hypertable is not safe': 'it needs a TimescaleDB before 2.26.4, which no suite installs',
  'notification queue fills up': 'it needs 4 GB of notifications before PostgreSQL 17',
  'old prepared transaction': 'it needs a transaction that was prepared an hour ago, and no statement changes that time',
  'half copied': 'the remedy only shows the tables; the repair is that of PostgreSQL\'s publication',
};

const VERIFY = 'cli/index/test_verify.c';
const DELETES = ['schema/erasure/cases.test.mjs', 'an undelivered delete is named, wherever it waits, and only --force cancels it'];

/** As FOLLOWED, for hints. @type {Record<string, string[]>} */
export const HINTS_FOLLOWED = {
  'refuse_unowned | migrate --owner': ['release/upgrade/upgrade.test.mjs', 'a group that a login only switches to keeps what it was granted by hand'],
  'body_roles_next | Grant that role': ['portal/sql/type_bodies.test.mjs', 'the webhooks of a second login keep the body of a type'],
  'erasure_await | --force': DELETES,
  'erasure_check | --force': DELETES,
  'environment_claim | Drop its replication subscription': ['cli/copies.test.mjs', 'a logical subscriber captures nothing, and delivers after its switch-over'],
  'environment_set | Restart every dispatcher': ['cli/environment.test.mjs', 'a running dispatcher keeps others from marking'],
  'verify_lock | Connect as an operator who has SELECT': [VERIFY, 'an_operator_verifies_only_the_tables_that_it_may_read'],
  'verify_lock | add --trust': [VERIFY, 'the_code_of_a_table_s_owner_runs_only_if_this_login_trusts_it'],
  'publish_check_table | Only plain tables of the coordinator': ['schema/capture/citus.test.mjs', 'plain tables of the coordinator are captured'],
  'publish_check_hypertable | without associated_schema_name': ['schema/capture/timescale.test.mjs', 'a hypertable stays captured while it gets chunks'],
  'tenant_finish | end its open transactions': MOVE,
};

/** As NOT_FOLLOWED, for hints. @type {Record<string, string>} */
export const HINTS_NOT_FOLLOWED = {
  'portal_refuse | hint = code': 'this hint is no remedy; it carries the code of a problem to the portal',
  'erase_step | Erase again when it has ended': 'it is raised only after two minutes of waiting',
  'publish_check_columns | make it STORED': 'virtual columns need PostgreSQL 18, and these rows run on each version',
  'verify_subscription | Connect to the primary': 'it needs a standby, and its remedy is what each test of index verify does',
  'publish_cascades | As the owner of': 'only PostgreSQL 18 needs that trigger, and these rows run on each version',
  'replay_counted | Clients send Last-Event-ID': 'it names what a browser does by itself, which the tests of G5 cover',
};
