// The rule for the documents of object events (docs/reference/stored-data.md), case by case. Each starts from OBJECTS of
// site.mjs: the worker `ledger` and the webhook `feed` have a job whose object has zqbonusqz and zqslipsqz.
import assert from 'node:assert/strict';
import { call } from './site.mjs';

const WORK = 'select harness.objects(); select harness.fan_out()';
const OPEN = login => `grant select (secret) on bonus, slips to ${login}`;
const SHOWN = /zqslipsqz/, NO_MEMBER = { code: '42501', message: /must be a member of role hr/ };
const FETCH = "select *, rowbell.event_seq(id) as seq from rowbell.worker_fetch('ledger', 9, '1 day')";
const replay = name => `select rowbell.replay('${name}', '2000-01-01');`;

const seqOf = async as => (await as('admin', `select max(seq) from rowbell.events e
  join rowbell.event_types t on t.id = e.type_id where t.type = 'bonus.granted'`))[0].max;
// Returns what one claim of these webhooks would send to each, or why it would not.
const claim = async (as, ...names) => (await as('dispatcher', `select coalesce(v.data, v.denied) as text
  from (select array_agg(id) as ids, array_agg(${await seqOf(as)}::bigint) as seqs
          from rowbell.subscriptions where name = any ('{${names}}')) s,
       rowbell.claim_values(s.ids, s.seqs, '{}') v order by v.subscription_id`)).map(row => row.text);
const shown = async (as, login, ...words) => JSON.stringify(await as(login, call(...words)));

export const OBJECT_CASES = {
  async 'a subscriber of objects is told the grants, and they are enough'(as) {
    const add = call('add_webhook', 'theirs', 'https://rival.example', '{bonus.granted}', 'a');
    const { code, message } = await as('rival', add).catch(error => error);
    assert.equal(code, '42501');
    await assert.rejects(as('admin', call('set_subscription_owner', 'feed', 'rival')), { message });
    await assert.rejects(as('rival', call('portal_link', 'https://portal.example', 'a', '{bonus.*}')), /grant select/);
    await as('hr', message.match(/grant select[^;]*/g).join(';'));
    await as('rival', add + replay('theirs'));
    assert.match((await claim(as, 'theirs'))[0], SHOWN);

    await as('hr', 'revoke select (secret) on slips from rival');
    const [ours, theirs] = await claim(as, 'feed', 'theirs');
    assert.match(ours, SHOWN);
    assert.match(theirs, /: grant select \(secret\) on public.slips to rival$/);
  },

  async 'an object keeps the rights of its own sources'(as) {
    const seq = await seqOf(as);
    for (const change of ['select', call('set_type_source', 'bonus.granted', { from: 'bonus', columns: ['title'] }),
      call('set_type_source', 'bonus.granted', null),
      `alter table slips rename secret to x; alter table slips rename title to secret; ${OPEN('op')}`,
      'grant select (x) on slips to op; alter table slips enable row level security',
      'alter table slips disable row level security, drop x', 'drop table slips']) {
      await as('hr', change);
      assert.match(await shown(as, 'hr', 'job_body', 'feed', seq), SHOWN, change);
      assert.match(await shown(as, 'op', 'job_body', 'feed', seq), /"body":null,"hidden":"the body has row/, change);
      await assert.rejects(as('op', FETCH), NO_MEMBER);
    }
  },

  async 'a worker without the right to an object poisons only that job'(as) {
    await as('rival', call('add_worker', 'theirs', '{*}', 'a') + replay('theirs'));
    const types = (await as('rival', call('worker_fetch', 'theirs', 99))).map(job => job.type);
    assert.ok(types.includes('bonus.create') && !types.includes('bonus.granted'));
    assert.match(JSON.stringify(await as('op', 'select error from rowbell.attempts')), /grant select \(secret\)/);
  },

  async 'an operator only tunes a subscription that has objects'(as) {
    for (const change of [{ url: 'https://op.example' }, { condition: '$.object.secret > "m"' }, { scope: 'b' }]) {
      await assert.rejects(as('op', call('set_webhook', 'feed', change)), NO_MEMBER);
    }
    await assert.rejects(as('op', call('set_webhook', 'wide', { types: ['*'] })), NO_MEMBER);
    await assert.rejects(as('op', call('set_worker', 'ledger', { types: ['pay.*'] })), NO_MEMBER);
    await as('op', call('set_webhook', 'feed', { rate: 5 }));
    assert.match((await claim(as, 'feed'))[0], SHOWN);
  },

  async 'an object does not follow the change of an operator until the owner accepts it'(as) {
    await as('hr', call('set_webhook', 'wide', { types: ['bonus.granted'] }) + replay('wide'));
    await as('op', call('set_webhook', 'wide', { types: ['later.*'], url: 'https://op.example' }));
    assert.match((await claim(as, 'feed', 'wide')).join(), /zqslipsqz.*,the subscription was changed by role op/);
    await as('hr', call('set_webhook', 'wide', { types: ['later.*'] }));
    assert.match((await claim(as, 'wide'))[0], SHOWN);
  },

  async 'the condition of an operator reads no object of a later type'(as) {
    await as('op', call('add_worker', 'probe', '{later.*}', 'a', { condition: '$.object.secret > "m"' })
      + call('set_subscription_owner', 'probe', 'hr'));
    await as('hr', `select rowbell.declare_type('later.bonus'); ${call('set_type_source', 'later.bonus', { from: 'bonus' })}
      update bonus set title = 'June'`);
    await as('admin', WORK);
    const verdict = `select rowbell.condition_on_values(s.id, e.seq) as verdict from rowbell.subscriptions s,
      rowbell.events e join rowbell.event_types t on t.id = e.type_id where s.name = 'probe' and t.type = 'later.bonus'`;
    assert.deepEqual(await as('admin', verdict), [{ verdict: null }]);
    await as('hr', OPEN('op'));
    assert.deepEqual(await as('admin', verdict), [{ verdict: true }]);
  },

  async 'a computed member needs the rights to all that it has read'(as) {
    const source = call('set_type_source', 'bonus.granted',
      { from: 'bonus', columns: [], compute: { all: 'select max(s::text) || new.secret from slips s' } });
    await assert.rejects(as('op', source), NO_MEMBER);
    await as('hr', `${source} update bonus set title = 'June'`);
    await as('admin', WORK);
    const seq = await seqOf(as), [{ id }] = await as('hr', 'select id from bonus');
    const [{ name }] = await as('op', "select proname as name from pg_proc where proname ^@ 'rowbell_compute_'");
    await assert.rejects(as('op', `select ${name}('({all},{},,a,,f)', rowbell.caller_ticket())`), { code: '42501' });
    for (const table of ['bonus', 'slips']) {
      await as('hr', `${OPEN('op')}; revoke select (secret) on ${table} from op`);
      assert.match(await shown(as, 'op', 'job_body', 'feed', seq), /"body":null/, table);
      await assert.rejects(as('op', call('object_preview', 'bonus.granted', id)), { code: '42501' });
    }
    await as('hr', OPEN('op'));
    assert.match(await shown(as, 'op', 'job_body', 'feed', seq), /zqslipsqz.*zqbonusqz/);
  },

  async 'the copy of a tracked type keeps the rights of its columns, in previous, a delete and a backfill'(as) {
    const source = { from: 'bonus', track: true, columns: ['title'], join: ['slips.secret'] };
    await as('hr', call('set_type_source', 'bonus.granted', source));
    await as('admin', 'select harness.baselines()');
    await assert.rejects(as('op', call('backfill', 'feed')), NO_MEMBER);
    await assert.rejects(as('rival', call('declare_type', 'spy.saw') + call('set_type_source', 'spy.saw', { of: 'bonus.granted' })),
      /another owner|permission denied/);
    for (const login of ['op', 'relay', 'dispatcher', 'rival']) {
      await assert.rejects(as(login, 'table rowbell.tracked_copies'), { code: '42501' }, login);
    }
    for (const [write, expected] of [["update slips set secret = 'other'", /"previous.*zqslipsqz/],
      ["update slips set secret = 'zqslipsqz'", SHOWN], ['delete from slips; delete from bonus', /"delete.*zqslipsqz/]]) {
      await as('hr', write);
      await as('admin', WORK);
      const seq = await seqOf(as);
      assert.match(await shown(as, 'hr', 'job_body', 'feed', seq), expected);
      assert.match(await shown(as, 'op', 'job_body', 'feed', seq), /"body":null/);
      assert.doesNotMatch(JSON.stringify(await as('relay', 'table rowbell.events')), SHOWN);
    }
  },

  async 'an object stays in its scope'(as) {
    await as('hr', call('set_webhook', 'feed', { scope: 'b' }));
    assert.match((await claim(as, 'feed'))[0], /^the event is from before/);
  },

  async 'an answer needs the right to the objects that it may quote'(as) {
    await as('hr', `${call('set_worker', 'ledger', { types: ['bonus.granted', 'pay.*'] })} update pay set title = 'June'`);
    await as('admin', WORK);
    const [object, row] = await as('hr', FETCH);
    await as('hr', call('worker_fail', row.token, object.data) + call('set_type_source', 'bonus.granted', null)
      + call('worker_fail', object.token, object.data));
    await as('dispatcher', 'select harness.refuse()');
    const jobs = [['ledger', object.seq], ['ledger', row.seq], ['feed', object.seq]];
    for (const job of jobs) assert.match(await shown(as, 'op', 'job_answers', ...job), /"answer":null.*grant select/);
    await as('hr', OPEN('op'));
    for (const job of jobs) assert.match(await shown(as, 'op', 'job_answers', ...job), SHOWN);
  },
};
