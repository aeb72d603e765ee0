// One database and one session, which acts as each login in turn. A story is a transaction that is rolled back.
// `hr` owns all tables and subscriptions at first, and `rival` is another application. `admin` is a superuser.
import { readFileSync } from 'node:fs';
import pg from 'pg';
import { world } from '../../support/world.mjs';

const APPLICATION = ['app', 'publish', 'index', 'trusted'];
const GROUPS = {
  hr: APPLICATION, rival: APPLICATION, op: ['operator', 'publish', 'trusted'], app: ['app'], recorder: ['record'],
  publisher: ['publish'], subscriber: ['subscribe'], indexer: ['index'], relay: ['relay'], dispatcher: ['dispatcher'],
  gateway: ['gateway'], nobody: [],
};
export const LOGINS = Object.keys(GROUPS);
const SETTINGS = '-c jit=off -c bytea_output=escape';

export const literal = value => value === null ? 'null'
  : pg.escapeLiteral(typeof value === 'object' ? JSON.stringify(value) : String(value));
export const call = (name, ...values) => `select * from rowbell.${name}(${values.map(literal).join(', ')});`;
export const create = table => `create table ${table} (id text primary key, tenant text, title text, secret text);
  grant select on ${table} to rowbell_dispatcher;`;
export const publish = table =>
  call('publish_table', table, { scope: 'tenant', include: ['title', 'secret'], net: table === 'bonus' });
export const objectType = type => `select rowbell.declare_type('${type}', webhook => true);
  ${call('set_type_source', type, { from: 'bonus', join: ['slips.secret'] })}`;

// Each zq...qz is a marker. ledger.mjs says who may see it.
const SETUP = `${['staff', 'reviews', 'pay', 'users'].map(create).join('')}
  alter table reviews add foreign key (id) references staff;
  grant select (id, tenant, title) on staff, pay to op, rival, indexer, subscriber;
  insert into staff values ('1', 'a', 'Ann', 'zqstaffqz');
  insert into reviews values ('1', 'a', 'May', 'zqreviewsqz');
  insert into users values ('1', 'a', 'Ann', 'zqusersqz'), ('zqkeyqz', 'b', 'Bob', null);
  ${['staff', 'reviews', 'pay', 'users'].map(publish).join('')}
  ${call('add_index', 'people', '{staff.*}', 'a', { target: 'postgres', columns: ['title', 'secret'], join: ['reviews.secret'] })}
  ${call('add_worker', 'payroll', '{pay.*}', 'a', { include: ['secret'], keep_answers: true })}
  ${call('add_worker', 'early', '{later.*}', 'a')}
  ${call('add_worker', 'copy', '{users.*}', 'a', { backfill: true })}
  ${call('add_webhook', 'hook', 'https://hr.example/', '{pay.*}', 'a',
    { include: ['secret'], keep_answers: true, secret: `whsec_${'zqsigningqz'.padEnd(32, 'A')}`,
      headers: { 'X-Key': 'zqheaderqz' } })}
  ${call('add_broker', 'queue', 'redis://hr.example', '{pay.*}', 'a', { password: 'zqpasswordqz' })}
  ${call('add_index', 'engine', '{pay.*}', 'a', { target: 'opensearch', url: 'https://hr.example', authorization: 'zqengineqz' })}
  ${call('record_at', '2100-01-01', 'report.due', 'report', { note: 'zqtimerqz' }, null, 'once')}
  insert into pay values ('1', 'a', 'Ann', 'zqpayqz');`;

// The second half of the suite also has object types. Each is named so that the pattern of one table matches it.
const OBJECTS = `${['bonus', 'slips'].map(create).join('')}
  alter table slips add foreign key (id) references bonus;
  grant select (id, tenant, title) on bonus, slips to op, rival, subscriber;
  ${['bonus', 'slips'].map(publish).join('')}
  ${['bonus.granted', 'slips.signed'].map(objectType).join('')}
  ${call('add_worker', 'ledger', '{bonus.granted}', 'a', { keep_answers: true })}
  ${call('add_webhook', 'feed', 'https://hr.example/', '{bonus.granted}', 'a', { keep_answers: true })}
  ${call('add_webhook', 'wide', 'https://hr.example/', '{later.*}', 'a')}
  insert into bonus values ('1', 'a', 'May', 'zqbonusqz');
  insert into slips values ('1', 'a', 'May', 'zqslipsqz');`;

const INSTALLATION = `create role admin superuser;
  ${LOGINS.map(login => `create role ${login}; ${GROUPS[login].map(group => `grant rowbell_${group} to ${login};`).join('')}`).join('')}
  grant create on schema public to public;
  grant rowbell_trusted to you;
  grant execute on function rowbell.add_broker to hr;
  update rowbell.installation set receipt_key = 'zqreceiptsqz';
  insert into rowbell.stream_keys (key) values (rpad('zqstreamqz', 32)::bytea);
  select rowbell.declare_type('report.due');
  ${readFileSync(new URL('processes.sql', import.meta.url), 'utf8')}`;

export async function openSite(t) {
  let client = null;
  t.after(() => client?.end());
  const database = await world(t, 'select');
  client = new pg.Client({ connectionString: database.superuserUrl, options: SETTINGS });
  await client.connect();
  let notices = [], stories = 0;
  client.on('notice', notice => notices.push(notice));

  // Returns the rows of the last statement, or the error, and as `text` all that the login was told.
  async function attempt(login, sql) {
    notices = [];
    const outcome = await client.query(`savepoint step; set session authorization ${login}; ${sql}; reset all; release step`).then(
      results => ({ rows: results.at(-3).rows }),
      async error => {
        await client.query('rollback to step; release step');
        return { rows: [], error };
      });
    return { ...outcome, text: JSON.stringify([outcome, outcome.error?.message, notices]) };
  }
  async function as(login, sql) {
    const { rows, error } = await attempt(login, sql);
    if (error) throw error;
    return rows;
  }
  async function undone(story) {
    if (++stories % 25 === 0) await client.query('vacuum');
    await client.query('begin');
    try {
      return await story();
    } finally {
      await client.query('rollback');
    }
  }
  async function addObjects() {
    await client.query('begin');
    await as('hr', OBJECTS);
    await as('admin', 'select harness.objects(); select harness.fan_out()');
    await client.query('reset session authorization; commit');
  }

  async function trackObjects() {
    await client.query('begin');
    const types = await as('admin', 'select type, source from rowbell.structure_sources()');
    for (const { type, source } of types) await as('hr', call('set_type_source', type, { ...source, track: true }));
    await as('admin', 'select harness.baselines()');
    await client.query('reset session authorization; commit');
  }

  await client.query(`begin; ${INSTALLATION}`);
  await as('hr', SETUP);
  await as('admin', 'select harness.fan_out()');
  await as('dispatcher', 'select harness.index()');
  await client.query('reset session authorization; commit');
  return { attempt, as, undone, addObjects, trackObjects };
}
