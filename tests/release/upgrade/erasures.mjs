// What schema 73 added to erasures, in use: one by a scope, one by a text, and one by a text that was interrupted.
import assert from 'node:assert/strict';
import { withSession } from '../../system/reconcile/servers.mjs';
import { eventually } from './installation.mjs';

const SECRET = `whsec_${'F'.repeat(42)}A=`;

// Each person with the scope. Only `kept` is not erased.
const PEOPLE = { kept: 'initrode', by_text: 'initrode', by_scope: 'departed', interrupted: 'initrode' };
const addressOf = person => `${person}@mail.example`;

// One step of an erasure takes 200 events, the newest first. So these keep it from the person's first notice.
const DRAFTS = 200;

const notifyAll = (shop, subject) => shop.sql('app', Object.entries(PEOPLE).map(([person, scope]) =>
  `select rowbell.record('notice.sent', '${subject}', '{"to": "${addressOf(person)}"}', '${scope}')`).join(';'));

const addWebhook = (shop, name, { origins, secrets }) => {
  secrets[name] = [SECRET];
  return shop.rowbell('app', `subscription add webhook ${name} ${origins.http}/${name} --type notice.sent --allow-http --secret-file -`,
    { input: SECRET });
};

const ERASE_TEXT = 'event erase --scope initrode --text-file - --force --yes --json';
const eraseText = async (shop, person) => JSON.parse(await shop.rowbell('admin', ERASE_TEXT, { input: addressOf(person) }));

// Until the upgrade, the receiver refuses all.
export async function installErasures(shop, receiver) {
  await shop.sql('app', `select rowbell.declare_type('notice.sent', webhook => true), rowbell.declare_type('notice.drafted', webhook => false)`);
  await addWebhook(shop, 'noticed', receiver);
  receiver.statuses.noticed = 400;
  await notifyAll(shop, 'refused');
}

// The erasure waits for a lock on the oldest event, and then loses its connection.
function interruptErasure(shop) {
  return withSession(shop.url('postgres'), async holder => {
    await holder.query(`begin; select from rowbell.events where data ->> 'to' = '${addressOf('interrupted')}' order by seq limit 1 for update`);
    const erasure = shop.run('admin', ['rowbell', ...ERASE_TEXT.split(' ')], { input: addressOf('interrupted') });
    await eventually(async () => assert.deepEqual(await shop.values('postgres', `
      select pg_terminate_backend(pid) from pg_stat_activity
       where wait_event = 'PgSleep' and query ~ 'erase_step' and pid <> pg_backend_pid()
         and (select count(*) from rowbell.events where data ->> 'to' = '${addressOf('interrupted')}') < ${DRAFTS}`), [true]));
    assert.match((await erasure).errors, /the erasure is incomplete/);
  });
}

// While no process runs.
export async function useErasures(shop) {
  await shop.sql('app', `
    select rowbell.record('notice.drafted', 'drafts', '{"to": "${addressOf('interrupted')}"}', 'initrode') from generate_series(1, ${DRAFTS})`);
  await notifyAll(shop, 'queued');
  await shop.output('relay', ['rowbell-relay', '--once']);
  await shop.rowbell('admin', 'event erase --scope departed --force --yes');
  await eraseText(shop, 'by_text');
  await interruptErasure(shop);
}

async function storedPeople(shop) {
  const dump = await shop.output('postgres', ['pg_dump', '--data-only', shop.url('postgres')]);
  return Object.keys(PEOPLE).filter(person => dump.includes(addressOf(person)));
}

const incomplete = shop => shop.values('admin', `select subject from rowbell.doctor() where problem = 'erasure is incomplete'`);

// After the upgrade, before anything is repaired. A new webhook then asks for all past notices.
// Schema 73 hashed another form of the texts, so a repeat cannot be told from a new erasure.
export async function continueErasures(shop, knowsItsTexts) {
  assert.deepEqual([await storedPeople(shop), await incomplete(shop)], [['kept', 'interrupted'], ['scope initrode']]);
  assert.match((await shop.run('admin', ['rowbell', 'doctor'])).output,
    /erasure is incomplete.*rowbell event erase --scope initrode --text-file/s);
  assert.deepEqual([(await eraseText(shop, 'by_text')).events, await incomplete(shop)], [0, ['scope initrode']]);
  assert.equal((await eraseText(shop, 'interrupted')).events, 2);
  if (!knowsItsTexts) {   // the step of the changelog
    assert.deepEqual(await incomplete(shop), ['scope initrode']);
    await shop.sql('admin', 'delete from rowbell.erasures');
  }
  assert.deepEqual(await incomplete(shop), []);

  await addWebhook(shop, 'latecomer', shop.receiver);
  const { erased } = JSON.parse(await shop.rowbell('admin', 'subscription replay latecomer --since 2000-01-01T00:00Z --json'));
  assert.equal(erased, 6);
}

export async function assertErasuresHold(shop) {
  const got = name => shop.receiver.requests.filter(({ webhook }) => webhook === name)
    .map(({ event }) => `${event.subject} ${event.data?.to}`).sort();
  const kept = subject => `${subject} ${addressOf('kept')}`;
  assert.deepEqual([got('noticed'), got('latecomer')], Array(2).fill(['queued', 'refused'].map(kept)));
  assert.deepEqual(got('everything').filter(event => event.includes('@mail.example')), [kept('queued')]);
  assert.deepEqual(await storedPeople(shop), ['kept']);
}
