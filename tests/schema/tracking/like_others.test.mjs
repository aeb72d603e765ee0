// A tracked type is a type like any other: for contracts, subscriptions, receipts, moves and dumps.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compile, fits, readAsyncapi, readOpenapi } from '../contract/validators.mjs';
import { world } from '../../support/world.mjs';
import { declare, openForum } from './forum.mjs';

/** @param {any[]} events */
const lines = events => events.map(({ path, data }) => `${path} ${data.op} ${data.key}`).sort();

/** Opens a forum whose `cli` runs a command as the superuser. @param {import('node:test').TestContext} t */
async function open(t) {
  const forum = await openForum(t);
  const url = forum.sh('echo "$DATABASE_URL"').trim().replace('//you:', '//postgres:');
  return { ...forum, url, cli: (/** @type {string} */ words) => forum.sh(`DATABASE_URL=${url} rowbell ${words}`) };
}

test('like others: subscribers of a tracked type', async t => {
  const forum = await open(t), { cli, sql } = forum;
  await sql("create type spot as (x int); alter table comments add spot spot default '(1)'");
  await forum.set({ columns: ['body', 'n', 'spot'] });
  await sql(declare('comment.edited', { of: 'comment.saved', operations: ['update'] })
    + declare('comment.gone', { of: 'comment.saved', operations: ['delete'] }));
  await forum.settled();

  await t.test('get what the contract describes', async () => {
    await forum.addWebhook('texts', 'comment.*', 'a', { numbers: 'strings', backfill: true });
    await forum.untilNone('the backfill ends', 'table rowbell.backfills');
    /** @type {any[]} */
    const events = [];
    for (const write of ['insert into comments values (3)', 'update comments set n = 2, user_id = null where id = 3',
      'delete from comments where id = 3']) events.push(...await sql(write).then(forum.settled));
    for (const [name, one] of [['a', 1], ['texts', '1']]) {
      const document = JSON.parse(cli(`generate openapi --subscription ${name}`));
      await readOpenapi(document);
      const contract = await sql(`select c.* from rowbell.subscriptions s, rowbell.contract_schemas('partner', s, null) c
        where s.name = '${name}'`);
      for (const { type, data } of events.filter(({ path }) => path === name)) {
        const { schema, example } = contract.find(row => row.type === type), validate = compile(schema);
        for (const value of [data, example]) fits(validate, value);
        assert.equal(example.omitted, undefined);
        if (data.op !== 'update') continue;
        assert.deepEqual(data.previous, { n: one, by: { name: 'ann' } });
        assert.equal(validate({ ...data, previous: { n: true } }), false);
      }
    }
    assert.equal(new Set(events.map(({ data }) => data.op)).size, 5);
    readAsyncapi(JSON.parse(cli("generate asyncapi --type 'comment.*'")));
    assert.match(cli('generate types --subscription a'), /previous"?\?:/);
    assert.match(cli('generate python --subscription a'), /previous/);
    cli('subscription remove texts');
  });

  await t.test('filter by changed and previous, and have them in templates', async () => {
    await forum.addWebhook('picky', 'comment.saved', 'a');
    /** @type {(flags: string, then?: string) => string} */
    const warnings = (flags, then = '') => cli(`subscription set picky ${flags} 2>&1 >/dev/null ${then}`);
    for (const wrong of ['$.changed[*] == "bodi"', '$.previous.bodi == 1', '$.previous.n == "1"']) {
      assert.match(warnings(`--condition '${wrong}'`, '|| echo refused'), /type comment.saved (has no such field|never has such a value).*refused/s, wrong);
    }
    assert.equal(warnings(`--condition '$.op == "read" || $.changed[*] == "body" && $.previous.body == "hi"'`), '');
    assert.equal(warnings(`--body '{"data": ["{{data.changed}}", "{{data.previous.body}}", "{{data.object.files}}"]}'`), '');
    const got = [];
    for (const change of ['n = 5', "body = 'ho'", "body = 'hi'"]) {
      got.push(...await sql(`update comments set ${change}`).then(forum.settled));
    }
    assert.deepEqual(got.filter(({ path }) => path === 'picky').map(({ data }) => data), [[['body'], 'hi', []]]);
    assert.deepEqual(await forum.poisoned(), []);
    assert.deepEqual(JSON.parse(cli('subscription preview picky --type comment.saved --key 1')).data, [['body'], 'hi', []]);
    cli('subscription remove picky');
  });

  await t.test('get the whole former object in a template, and never a part that passes for it', async () => {
    await sql("insert into comments values (9)").then(forum.settled);
    await forum.addWebhook('former', 'comment.edited', 'a', { body: '{"data": "{{previous_object}}"}' });
    await forum.addWebhook('number', 'comment.edited', 'a', { body: '{"data": "{{previous_object.n}}"}' });
    await forum.addWebhook('told', 'comment.saved', 'a', { body: '{"data": ["{{previous_object}}", "{{data.omitted}}"]}' });
    /** @param {string} write */
    const bodies = async write => Object.fromEntries((await sql(write).then(forum.settled)).map(({ path, data }) => [path, data]));
    const rest = { n: 1, spot: '(1)', files: [], by: { name: 'ann' } }, former = { ...rest, body: 'hi' };
    let got = await bodies("update comments set body = repeat('x', 200000) where id = 9");
    assert.deepEqual([got.former, got.number, got.told], [former, 1, [former, null]]);
    const [{ body_schema: schema }] = await sql("select body_schema from rowbell.describe_types('former', '{comment.edited}')");
    assert.deepEqual([former, { n: 'one' }].map(data => compile(schema)({ data })), [true, false]);
    assert.equal(JSON.parse(cli('subscription preview former --type comment.edited --key 1')).data.by.name, 'ann');

    got = await bodies("update comments set body = repeat('y', 200000) where id = 9"); // the event has no room for both texts
    assert.deepEqual([got.former, got.number, got.told], [undefined, 1, [rest, ['body']]]);
    assert.match(JSON.stringify(await forum.poisoned()), /the template reads body, which this event omits/);
    assert.deepEqual((await bodies('delete from comments where id = 9')).told, [null, null]);

    assert.throws(() => cli(`subscription set number --body '"{{previous_object.bodi}}"'`), /the nearest is previous_object.body/);
    assert.throws(() => cli('subscription set number --type comment.gone'), /Only the updates of a tracked type have previous_object/);
    for (const name of ['former', 'number', 'told']) cli(`subscription remove ${name}`);
  });

  await t.test('find it in the portal, and in what commands show', async () => {
    const [{ token }] = await sql(`select token from
      rowbell.portal_link('https://portal.example', 'c', '{comment.*}', owner => 'partner')`);
    /** @type {(operation: string, body?: object) => Promise<any>} */
    const portal = async (operation, body) => JSON.parse((await sql(`select answer from
      rowbell.portal_request('${token}', '${operation}', '{}', ${body ? `'${JSON.stringify(body)}'` : null}, null)`))[0].answer);
    const { data: types } = await portal('list_types');
    assert.deepEqual(types.map((/** @type {any} */ { type }) => type), ['comment.edited', 'comment.gone', 'comment.saved']);
    assert.match(JSON.stringify(types[0]), /"changed":\["body"\]/);
    const endpoint = { url: 'https://shop.example', types: ['comment.edited'], condition: '$.changed[*] == "body"' };
    const added = await portal('add_endpoint', endpoint);
    assert.ok(added.id, JSON.stringify(added));
    assert.equal((await portal('add_endpoint', { ...endpoint, include: ['body'] })).code, 'not_offered');
    assert.match(cli('type show comment.gone'), /comment.saved/);
    const [{ seq }] = await sql("select max(seq) as seq from rowbell.events where data ? 'keys'");
    assert.match(cli(`event show ${seq}`), /tracked.comments/);
  });

  await t.test('see a child\'s change on a live page', async () => {
    await sql('select rowbell.set_stream(true)');
    await sql("insert into files values (1, 1, 'f')");
    await forum.untilNone('the stream has the root', `select where not exists (
      select from rowbell.stream_log where (scope, name, key, op) = ('a', 'comments', '1', 'update'))`);
    await forum.settled();
  });

  await t.test('have receipts that wait for their own roots', async () => {
    await forum.set({ track: { settle: '1h' } });
    const receipts = [];
    for (const write of ['update comments set n = 6 where id = 2', "update users set name = 'rob' where id = 2",
      'update comments set n = 6 where id = 1', "update files set name = 'g'"]) {
      await sql(`begin; ${write}`);
      receipts.push((await sql('select rowbell.receipt()'))[0].receipt);
      await sql('commit');
    }
    await forum.untilNone('the jobs are done', `select from rowbell.events where fanned_out_at is null
      union all select from rowbell.job_states join rowbell.events on seq = event_seq where data is null`);
    const query = `select indexed from unnest('{${receipts}}'::text[]) as r, rowbell.receipt_status(r)`;
    const indexed = async () => (await sql(query)).map(row => row.indexed);
    assert.deepEqual(await indexed(), [false, false, false, false]);
    await sql(`update rowbell.trackers set due_at = now(); update rowbell.due_roots set due_at = now() where key = '1';
      select rowbell.tracker_wake(subscription_id) from rowbell.trackers`);
    await forum.untilNone('one root is read', "select from rowbell.due_roots where key = '1'");
    assert.deepEqual(await indexed(), [false, false, true, true]);
  });
});

test('like others: operators of a tracked type', async t => {
  const forum = await open(t), { cli, sql } = forum;

  await t.test('move a tenant without creates or deletes, and miss no later change', async () => {
    const target = await open(t), uncaptured = 'set local rowbell.capture = off;';
    const rows = "insert into boards values (3, 'c'); insert into cards values (3, 3); insert into comments values (3, 3), (4, 3)";
    const move = () => JSON.parse(forum.sh(`DATABASE_URL=${forum.url} ROWBELL_TARGET_DATABASE_URL=${target.url} \
      rowbell tenant move --scope c --json`));
    await target.sql('update rowbell.installation set id = default');
    await forum.addWebhook('c', 'comment.*', 'c');
    const before = await sql(rows).then(forum.settled);
    for (const side of [forum, target]) side.cli('subscription pause tracked.comments');
    await target.sql(uncaptured + rows);
    await sql(`${uncaptured} delete from comments where card_id = 3`);
    assert.match(move().warnings.join(), /tracked types/);
    for (const side of [forum, target]) side.cli('subscription resume tracked.comments');
    await target.gets({});
    await forum.gets({});
    await sql("set local rowbell.capture = 'collection'; update comments set views = 1");
    await forum.gets({});
    await target.sql('update comments set n = 2 where id = 3; delete from comments where id = 4');
    const after = await target.settled().then(forum.settled);
    assert.deepEqual(lines(after), ['c delete 4', 'c update 3']);
    assert.ok(after.every(({ data }) => before.every(old => old.data.version < data.version)));

    cli('subscription pause tracked.comments');
    await sql("insert into rowbell.due_roots select subscription_id, 3, 'c', 0, 0, now(), now() from rowbell.trackers");
    assert.equal(move().old_subscriptions[0].removed, false, 'it has a due root');
    await sql('delete from rowbell.due_roots');
    assert.equal(move().old_subscriptions[0].removed, true, 'the tracker\'s own jobs do not count');
    cli('subscription resume tracked.comments');
  });

  await t.test('give it another owner', async () => {
    await sql(declare('comment.gone', { of: 'comment.saved', operations: ['delete'] }));
    await forum.set({ track: true });
    await sql("select rowbell.reassign_owned('typer', 'shop'); update comments set n = 3 where id = 1");
    assert.deepEqual(lines(await forum.settled()), ['a update 1']);
    await sql("select rowbell.reassign_owned('shop', 'typer')");
    await forum.set({});
    await forum.gets({});
    await forum.stop();
  });

  /** Returns a database with the forum's dump. @param {string} flags of pg_dump */
  async function restored(flags) {
    const copy = await world(t, 'select', [], { migrated: false });
    forum.sh(`set -o pipefail; pg_dump ${flags} ${forum.url} | psql -Xq1 -v ON_ERROR_STOP=1 ${copy.superuserUrl}`);
    copy.env.DATABASE_URL = copy.superuserUrl;
    return { sh: copy.sh, sql: (/** @type {string} */ text) => copy.sh(`psql -XAtq -v ON_ERROR_STOP=1 "$DATABASE_URL" <<'END'\n${text}\nEND`).trim() };
  }

  await t.test('restore a dump, which sends only what was waiting', async () => {
    await sql(`select rowbell.remove_subscription('a'), rowbell.remove_subscription('b');
      set local role partner; select rowbell.add_worker('all', '{comment.*}', 'a'); reset role; update comments set n = 4 where id = 1`);
    const copy = await restored('');
    copy.sh('rowbell environment claim; rowbell deliver');
    assert.equal(copy.sql("select data ->> 'previous' from rowbell.worker_fetch('all', 9)"), '{"n": 3}');
    assert.equal(copy.sql('select count(*) from rowbell.trackers join rowbell.tracked_copies using (shape)'), '2');
    copy.sh('rowbell schema uninstall --yes');
    assert.equal(copy.sql("update comments set n = 5; select count(*) from pg_proc where proname ^@ 'rowbell'"), '0');
  });

  await t.test('restore a dump without data by the remedies of doctor, in their order', async () => {
    await sql("select rowbell.reassign_owned('typer', 'postgres')");
    assert.match((await sql('select rowbell.structure()')).at(-1).structure, /'comment.gone', '\{"of"/);
    const copy = await restored('--schema-only');
    copy.sh('rowbell migrate');
    copy.sql('grant create on schema public to rowbell_owner; grant select on all tables in schema public to rowbell_owner');
    copy.sql((await sql("select s from rowbell.structure() s where s ~ 'rowbell.publish'")).map(({ s }) => s).join(';'));
    const findings = JSON.parse(copy.sh('rowbell doctor --json || true'));
    copy.sql(findings.flatMap((/** @type {any} */ { problem, remedy }) => problem === 'source is not restored' ? [remedy] : []).join(';'));
    assert.equal(copy.sql('select count(*), count(distinct subscription_id) from rowbell.object_types'), '2|1');
    assert.equal(copy.sql("select data ->> 'type' from rowbell.events where data ->> 'problem' = 'baseline'"), 'comment.saved');
  });
});
