// The rule for stored data (docs/setup/security.md), case by case. Each starts from the setup of site.mjs.
import assert from 'node:assert/strict';
import { conditionOf, TEMPLATES } from './calls.mjs';
import { call, create, publish } from './site.mjs';

const SEARCH = "select document from rowbell.search_documents('-nothing', all_scopes => true)";
const NARROW = call('set_index', 'people', { columns: ['title'], join: null });
const FAN_OUT = 'select value from harness.fan_out()', INDEX = 'select harness.index()';
const EARLIER = { code: '42501', message: /earlier documents/ }, UNDER_WAY = { code: '42501', message: /under way/ };
const give = (name, owner) => call('set_subscription_owner', name, owner);
const write = (table, id, secret) => `insert into ${table} values ('${id}', 'a', '', '${secret}');`;
const nightly = (note, type = 'report.due') => call('apply', { schedules: { nightly: { cron: '@daily', type, data: { note } } } });
const column = async rows => (await rows).map(row => Object.values(row)[0]);
const SCHEDULES = "select owner || ' ' || (data ->> 'note') from rowbell.timers where key = 'nightly' order by 1";

// hr has written row 1 of pay. Then rival owns the table, writes row 2, and drops it.
async function dropUnderRival(as) {
  await as('hr', "update pay set title = '' where false; insert into pay select * from pay where false"); // plans the triggers
  await as('admin', 'alter table pay owner to rival');
  await as('rival', `${write('pay', 2, 'of rival')} drop table pay`);
  await as('admin', FAN_OUT);
}
const PAYROLL = "select data #>> '{new,secret}' from rowbell.worker_fetch('payroll', 10) order by subject";

// The worker payroll fails with a message that quotes its job, after `meanwhile`. Returns what a login is shown of it.
async function failPayroll(as, meanwhile = '') {
  const [job] = await as('hr', "select *, rowbell.event_seq(id) as seq from rowbell.worker_fetch('payroll', 1, '1 day')");
  await as('hr', meanwhile + call('worker_fail', job.token, job.data));
  return async (login, part = 'job_answers') => JSON.stringify(await as(login, call(part, 'payroll', job.seq)));
}
const SHOWN = /zqpayqz/, HIDDEN = /null,"hidden":"the \w+ [a-z ]+ row values/;

export const CASES = {
  async 'only operators read an answer from a private address'(as) {
    await as('hr', "select rowbell.add_webhook('probe', 'https://probe.example/', '{pay.*}', 'a')");
    await as('admin', `insert into rowbell.attempts_stored
        (subscription_id, event_seq, attempt, started_at, class, status, peer, response_head)
      select id, 1, n, now(), 'http_4xx', 400, peer, 'text' from rowbell.subscriptions,
        unnest('{11.0.0.1:443, 10.0.0.1:9200, null}'::text[]) with ordinality p (peer, n) where name = 'probe'`);
    const answers = "select answer from rowbell.job_answers('probe', 1)";
    assert.deepEqual(await column(as('hr', answers)), ['text', null, null]);
    assert.deepEqual(await column(as('op', answers)), ['text', 'text', 'text']);
    assert.deepEqual(await column(as('op', answers.replace('answer ', 'is_private '))), [false, true, true]);
  },

  async 'bodies and answers need the right to their values today'(as) {
    const read = await failPayroll(as);
    for (const [change, expected] of [['select', HIDDEN], ['grant select (secret) on pay to op', SHOWN],
      ['alter table pay enable row level security', HIDDEN],
      [`alter table pay disable row level security; revoke select (secret) on pay from op;
        alter table pay rename secret to former; alter table pay rename title to secret`, HIDDEN]]) {
      await as('hr', change);
      for (const part of ['job_body', 'job_answers']) {
        assert.match(await read('op', part), expected);
        assert.match(await read('hr', part), SHOWN);
        await assert.rejects(read('rival', part), { code: '42704' });
      }
    }
  },

  async 'a template, saved or previewed, needs the rights of include'(as) {
    const [, template, failing] = TEMPLATES;
    const [{ seq }] = await as('admin', "select seq from rowbell.events where subject = 'pay/1'");
    const preview = async (login, draft) => column(as(login, call('preview_body', 'hook', null, seq, draft)));
    await assert.rejects(as('op', call('set_webhook', 'hook', { body: template })), { code: '42501' });
    await as('hr', call('set_webhook', 'hook', { body: template }));
    for (const draft of [null, template, failing]) await assert.rejects(preview('op', draft), /role op may not read/);
    await assert.rejects(preview('rival', template), { code: '42704' });
    await assert.rejects(preview('hr', failing), /needs a time in ISO 8601 at data.new.secret$/);
    await as('hr', 'grant select (secret) on pay to op');
    for (const login of ['hr', 'op']) assert.deepEqual(await preview(login, null), ['{"text": "of zqpayqz"}']);
  },

  async 'no new option, owner or table opens an answer, even while its job runs'(as) {
    const read = await failPayroll(as, call('set_worker', 'payroll', { include: ['title'] }));
    assert.match(await read('hr'), SHOWN);
    await as('op', give('payroll', 'op') + call('set_worker', 'payroll', { include: null, types: ['later.*'] }));
    assert.match(await read('op'), HIDDEN);
    await as('hr', 'drop table pay');
    await as('op', create('pay') + publish('pay'));
    assert.match(await read('op'), HIDDEN);
  },

  async 'the message of a job that got values is withheld after include is removed'(as) {
    const withheld = /its message is not kept/, errors = 'select error from rowbell.attempts order by started_at';
    await failPayroll(as, call('set_worker', 'payroll', { include: null }));
    await as('hr', write('pay', 2, 'later'));
    await as('admin', FAN_OUT);
    await failPayroll(as);
    const [running, later] = await column(as('op', errors));
    assert.match(running, withheld);
    assert.match(later, /"table": ?"pay"/);
  },

  async 'an answer may quote another table of its subscription'(as) {
    await as('hr', `grant select on pay to op; ${call('set_worker', 'payroll', { types: ['pay.*', 'staff.*'] })}`);
    assert.match(await (await failPayroll(as))('op'), /SELECT on table public.staff \(secret\)/);
  },

  async 'a job keeps ten answers'(as) {
    for (let attempt = 0; attempt < 12; attempt++) {
      await failPayroll(as);
      await as('admin', `with due as (delete from rowbell.jobs_waiting returning subscription_id, event_seq)
        insert into rowbell.jobs table due`);
    }
    assert.equal((await as('admin', 'table rowbell.answers')).length, 10);
  },

  async 'a new owner reads a narrowed index only after its rebuild'(as) {
    await as('op', give('people', 'op') + NARROW);
    await assert.rejects(as('op', SEARCH), EARLIER);
    await as('dispatcher', INDEX);
    assert.deepEqual(await column(as('op', SEARCH)), [{ title: 'Ann' }]);
  },

  async 'a narrowed index stays online for its owner, and gives an operator no digests'(as) {
    await as('hr', `${NARROW} drop table reviews; alter table staff drop secret`);
    assert.equal((await as('hr', SEARCH)).length, 1);
    await assert.rejects(as('op', `select rowbell.verify_digests_of(rowbell.caller_ticket(), id, 'staff', '{1}')
      from rowbell.subscriptions where name = 'people'`), { code: '42501' });
  },

  async 'documents keep the rights of a column whose name another has taken'(as) {
    await as('hr', `grant select on reviews to op; alter table staff rename secret to former;
      alter table staff add secret text; grant select (secret) on staff to op`);
    await as('op', give('people', 'op'));
    await assert.rejects(as('op', SEARCH), EARLIER);
    await as('hr', 'grant select (former) on staff to op');
    assert.equal((await as('op', SEARCH)).length, 1);
  },

  async 'a table that is made again opens no documents'(as) {
    await as('hr', 'grant select on reviews to op; drop table staff cascade');
    await as('op', create('staff') + publish('staff') + give('people', 'op'));
    await assert.rejects(as('op', SEARCH), EARLIER);
  },

  async 'after a restore, the sources of documents are found by name'(as) {
    await as('admin', `update rowbell.document_sources
      set catalog = ~catalog, tables = regexp_replace(tables::text, '[0-9]+', '1', 'g')::jsonb`);
    await as('op', give('people', 'op') + NARROW);
    await assert.rejects(as('op', SEARCH), EARLIER);
    await as('hr', 'grant select on staff, reviews to op');
    assert.equal((await as('op', SEARCH)).length, 1);
  },

  async 'the condition of an operator reads values only after the owner has set it'(as) {
    const condition = conditionOf('op');
    await as('op', call('add_worker', 'given', '{later.*}', 'a', { condition }) + give('given', 'hr'));
    await as('op', call('set_worker', 'early', { condition }).repeat(2));
    await as('hr', call('set_worker', 'early', { max_in_flight: 2 }) + create('later') + publish('later') + write('later', 1, 'z1'));
    assert.deepEqual(await column(as('admin', FAN_OUT)), []);
    await as('hr', call('set_worker', 'early', { condition }) + write('later', 2, 'z2'));
    assert.deepEqual(await column(as('admin', FAN_OUT)), ['z2']);
  },

  async 'an operator widens a backfill only with the right to its keys'(as) {
    const widen = call('set_worker', 'copy', { all_scopes: true });
    await assert.rejects(as('op', widen), UNDER_WAY);
    await assert.rejects(as('op', call('set_worker', 'copy', { scope: 'b', types: ['later.*'] })), UNDER_WAY);
    await assert.rejects(as('op', give('copy', 'op') + widen + give('copy', 'hr')), UNDER_WAY);
    await as('op', call('set_worker', 'copy', { condition: '$.key == "1"', max_in_flight: 2 }));
    await assert.rejects(as('op', call('set_worker', 'copy', { condition: null })), UNDER_WAY);
    await as('hr', 'grant select (id, tenant) on users to op');
    await as('op', widen);
  },

  async 'an operator cannot make a worker keep its error texts'(as) {
    await assert.rejects(as('op', call('set_worker', 'payroll', { include: null })), { code: '42501' });
    await as('hr', call('set_worker', 'payroll', { include: null }));
  },

  async 'a table that is made again inherits the values of its own owner'(as) {
    await dropUnderRival(as);
    await as('hr', create('pay'));
    await as('admin', publish('pay'));
    assert.deepEqual(await column(as('hr', PAYROLL)), ['zqpayqz', null]);
  },

  async 'a table inherits no more if its owner makes the triggers'(as) {
    const [id] = await column(as('admin', "select id from rowbell.published where name = 'pay'"));
    const triggers = await column(as('hr', "select pg_get_triggerdef(oid) from pg_trigger where tgrelid = 'pay'::regclass"));
    await dropUnderRival(as);
    await as('hr', create('pay') + call('publish_lend_as', id, true) + triggers.join(';'));
    for (const look of ['', 'select rowbell.published_follow();', publish('pay')]) {
      await as('admin', `${look} update rowbell.jobs set lease_until = null`);
      assert.deepEqual(await column(as('hr', PAYROLL)), ['zqpayqz', null]);
    }
  },

  async 'each role applies and prunes its own schedule of a name'(as) {
    for (const login of ['app', 'recorder', 'admin']) await as(login, nightly('first of ' + login) + nightly(login));
    assert.deepEqual(await column(as('admin', SCHEDULES)), ['admin admin', 'app app', 'recorder recorder']);
    await as('app', call('apply', {}, true));
    assert.deepEqual(await column(as('admin', SCHEDULES)), ['admin admin', 'recorder recorder']);
    await as('admin', call('apply', {}, true));
    assert.deepEqual(await column(as('admin', SCHEDULES)), []);
  },

  async 'an administrator who applies the file of an application doubles no schedule'(as) {
    await as('app', nightly('same'));
    assert.deepEqual(await as('admin', nightly('same')), []);
    await as('app', call('declare_type', 'own.due'));
    await as('admin', nightly('changed', 'own.due'));
    assert.deepEqual(await column(as('admin', SCHEDULES)), ['app changed']);
  },
};
