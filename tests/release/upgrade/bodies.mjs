// What schema 73 added to requests, in use: the bodies of types, fixed headers, the signature `secret`, and a tracked type
// with a derived link. Each way to choose a body has a webhook, with a refused, a queued and a pending event of each type.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { askOk } from './customers.mjs';
import { eventually } from './installation.mjs';
import { SINCE } from './releases.mjs';

const SECRET = `whsec_${'E'.repeat(42)}A=`;
const SENT_SECRET = 'a-secret-that-is-sent';

// The type is there for the webhook `everything`, whose requests are sorted by it.
const template = by => `{"type": "{{type}}", "by": "${by}", "of": "{{subject}}"}`;

// letter.lost gets its body after the upgrade, letter.late is declared then, and letter.bare never has one.
const STORED_TYPES = ['letter.sent', 'letter.read', 'letter.lost', 'letter.bare'];
const LATE_TYPE = 'letter.late';

// `gets` names the body of each type, or of all others with *. `ignores` switches follow_types off.
const FOLLOWING = { '*': 'type', 'letter.bare': 'usual' };
const OWN_FOR_ONE = `bodies: {letter.sent: '${template('own')}'}`;
const WEBHOOKS = {
  following: { options: 'fixed_headers: {x-sender: shop}', gets: FOLLOWING },
  following_partly: { options: OWN_FOR_ONE, gets: { ...FOLLOWING, 'letter.sent': 'own' } },
  ignoring: { ignores: true, gets: { '*': 'usual' } },
  ignoring_partly: { options: OWN_FOR_ONE, ignores: true, gets: { '*': 'usual', 'letter.sent': 'own' } },
  own_body: { options: `body: '${template('own')}'`, gets: { '*': 'own' } },
  cloudevents: { options: 'format: cloudevents', gets: { '*': 'cloudevents' } },
  usual: { options: 'format: rowbell', gets: { '*': 'usual' } },
};
const ENDPOINTS = {
  endpoint_following: { gets: FOLLOWING },
  endpoint_copying: {
    defaults: { bodies: { 'letter.sent': template('link') }, headers: { 'x-sender': 'link' } },
    gets: { ...FOLLOWING, 'letter.sent': 'link' },
  },
};
// The first is `ignoring` outside a file, and the second has the signature `secret`.
const UNMANAGED = { ignoring_unmanaged: { ignores: true, gets: { '*': 'usual' } }, telling: { gets: FOLLOWING } };
const RECEIVERS = { ...WEBHOOKS, ...ENDPOINTS, ...UNMANAGED };

const TABLES = `
  create table shelves (id int primary key, label text);
  create table volumes (id serial primary key, shelf_id int references shelves);
  create index on volumes (shelf_id);
  insert into shelves select id, 'old' from generate_series(1, 3) id`;

const webhook = (name, ...options) =>
  `${name}: {kind: webhook, url: '\${HOOKS}/${name}', allow_http: true, secret: '\${SECRET}', ${options.filter(Boolean).join(', ')}}`;

// Since follow_types is stored as a format, a file has that format itself.
const statesFormat = ({ release }) => release.schema >= SINCE.storedFormats;
const ignoring = (shop, name) => RECEIVERS[name].ignores && statesFormat(shop) && 'format: rowbell';

const fileOf = shop => `
name: letters
tables:
  shelves:
  volumes:
types:
  letter.sent: {webhook: true, body: '${template('type')}'}
  shelf.changed:
    webhook: true
    from: shelves
    track: {settle: 500ms}
    columns: [label]
    compute: {volumes: select count(*)::int from volumes where shelf_id = new.id}
    example: {label: Poems, volumes: 12}
    body: {type: '{{type}}', key: '{{data.key}}', was: '{{previous_object}}', is: '{{data.object}}', to: '{{endpoint.id}}'}
subscriptions:
  ${webhook('shelved', 'types: shelf.changed')}
  ${Object.entries(WEBHOOKS).map(([name, { options }]) => webhook(name, 'types: letter.*', options, ignoring(shop, name))).join('\n  ')}
`;

function withFile(shop, line, { http }, file = fileOf(shop)) {
  writeFileSync(`${shop.directory}/letters.yaml`, file);
  return shop.rowbell('app', `${line} -f letters.yaml`, { variables: { HOOKS: http, SECRET } });
}

const declare = type => `select rowbell.declare_type('${type}', webhook => true);`;
const giveBody = type => `select rowbell.set_type_body('${type}', '${template('type')}');`;
const post = (shop, subject, types = STORED_TYPES) => shop.sql('app', `
  select rowbell.record(type, '${subject}', '{"pages": 2}', 'aperture') from unnest('{${types}}'::text[]) type`);
const addVolume = (shop, shelf) => shop.sql('app', `insert into volumes (shelf_id) values (${shelf})`);

// Until the upgrade, no receiver accepts an event.
export async function installBodies(shop, { origins, secrets, statuses }) {
  await shop.sql('app', `${TABLES}; ${STORED_TYPES.slice(1).map(declare).join('')} ${giveBody('letter.read')}`);
  if (shop.roles) await shop.sql('admin', 'grant select on shelves, volumes to rowbell_dispatcher, operator');
  await withFile(shop, 'apply --no-wait', origins);
  const add = (name, origin, flags, input) =>
    shop.rowbell('app', `subscription add webhook ${name} ${origin}/${name} --type letter.* --secret-file - ${flags}`, { input });
  await add('ignoring_unmanaged', origins.http, '--allow-http', SECRET);
  await add('telling', origins.https, '--signature secret --signature-header x-token ' +
    '--ca cert.pem --client-certificate cert.pem --client-key key.pem', SENT_SECRET);
  for (const name of ['shelved', ...Object.keys(RECEIVERS)]) {
    if (RECEIVERS[name]?.ignores && !(name in WEBHOOKS && statesFormat(shop))) {
      await shop.sql('app', `select rowbell.set_webhook('${name}', '{"follow_types": false}')`);
    }
    secrets[name] = name === 'telling' ? [] : [SECRET];
    statuses[name] = 400;
  }

  const portal = await shop.start('portal');
  for (const [name, { defaults }] of Object.entries(ENDPOINTS)) {
    const [token] = await shop.values('app', `
      select token from rowbell.portal_link('https://hooks.example', 'aperture', '{letter.*}',
                                            options => '${JSON.stringify({ allow_http: true, defaults })}')`);
    secrets[name] = [(await askOk(portal, token, 'POST /endpoints', { url: `${origins.http}/${name}`, types: ['letter.*'] })).secret];
  }
  await shop.stop();
}

// While the release's processes run, and its trackers have begun.
export async function startBodies(shop) {
  await post(shop, 'refused');
  await shop.sql('app', `update shelves set label = 'built' where id = 1`);
}

// While no process runs, before a relay.
export const useBodies = shop => post(shop, 'queued');

const requestsTo = ({ requests }, name) => requests.filter(({ webhook }) => webhook === name);

// After the last relay. Returns the bodies that the release has sent, by receiver.
export async function leaveBodies(shop, receiver) {
  await post(shop, 'pending');
  await addVolume(shop, 2);
  const sent = Object.keys(RECEIVERS).map(name => [name, requestsTo(receiver, name).map(({ body }) => body)]);
  assert.deepEqual(sent.filter(([, bodies]) => bodies.length !== STORED_TYPES.length), []);
  return Object.fromEntries(sent);
}

// After the upgrade, before the processes start.
export async function continueBodies(shop) {
  if (!shop.isUnrenewed) assert.equal(await withFile(shop, 'plan --json', shop.receiver.origins), '[]\n');
  // A file takes over a webhook, which keeps its body also at the next deploy.
  for (let deploy = 0; deploy < 2; deploy++) {
    await withFile(shop, 'apply --no-wait --adopt', shop.receiver.origins, `${fileOf(shop)}  ${webhook('ignoring_unmanaged', 'types: letter.*')}`);
  }
  await shop.sql('app', giveBody('letter.lost') + declare(LATE_TYPE) + giveBody(LATE_TYPE));
  await post(shop, 'upgraded', [...STORED_TYPES, LATE_TYPE]);
  await addVolume(shop, 3);
}

// A template's result is compared as it is. The formats have ids and times, so they are known by their members.
function described({ body, event }) {
  const members = Object.keys(event).join();
  const format = members === 'id,type,timestamp,subject,data,scope' ? 'usual' : event.specversion === '1.0' && 'cloudevents';
  return format ? `${format} ${event.type} ${event.subject} ${JSON.stringify(event.data)}` : body;
}

const expected = (by, type, subject, data = { pages: 2 }) => (['usual', 'cloudevents'].includes(by) ?
  `${by} ${type} ${subject} ${JSON.stringify(data)}` : template(by).replace('{{type}}', type).replace('{{subject}}', subject));

export async function assertBodiesDelivered(shop) {
  const requests = name => requestsTo(shop.receiver, name);
  const events = ['refused', 'queued', 'pending', 'upgraded'].flatMap(subject => STORED_TYPES.map(type => [type, subject]));
  events.push([LATE_TYPE, 'upgraded']);
  for (const [name, { gets }] of Object.entries(RECEIVERS)) {
    const bodyOf = type => gets[type] ?? gets['*'];
    assert.deepEqual({ [name]: requests(name).map(described).sort() },
      { [name]: events.map(([type, subject]) => expected(bodyOf(type), type, subject)).sort() });
    // A retry has the very bytes that the release sent, unless it follows a body that is new. The usual body has gained the tenant.
    const today = sent => (Object.keys(JSON.parse(sent)).join() === 'id,type,timestamp,subject,data' ? `${sent.slice(0, -1)},"scope":"aperture"}` : sent);
    const changed = shop.known.bodies[name].filter(sent => !requests(name).some(({ body }) => body === today(sent)));
    assert.deepEqual({ [name]: changed.map(body => JSON.parse(body).type) }, { [name]: bodyOf('letter.lost') === 'type' ? ['letter.lost'] : [] });
  }

  const valuesOf = (name, header) => [...new Set(requests(name).map(({ headers }) => headers[header]))];
  assert.deepEqual([valuesOf('following', 'x-sender'), valuesOf('endpoint_copying', 'x-sender'), valuesOf('telling', 'x-token')],
    [['shop'], ['link'], [SENT_SECRET]]);

  const was = { label: 'old', volumes: 0 };
  const changes = [{ label: 'built' }, { volumes: 1 }, { volumes: 1 }]
    .map((change, index) => ({ type: 'shelf.changed', key: `${index + 1}`, was, is: { ...was, ...change }, to: 'shelved' }));
  await eventually(() => assert.deepEqual(requests('shelved').map(({ event }) => event).sort((a, b) => a.key - b.key), changes));
  assert.deepEqual(JSON.parse(await shop.rowbell('admin', 'subscription preview shelved --type shelf.changed')).is, { label: 'Poems', volumes: 12 });
}

// After all is delivered, for any release. A type gets a body that applies to the shop's first webhooks, as a new one of their
// owner shows. They send it only if they were added by a release that has bodies.
export async function assertOnlyNewWebhooksFollow(shop) {
  const { origins, secrets } = shop.receiver;
  if (shop.roles) await shop.sql('postgres', 'grant operator to app');
  await shop.rowbell('operator', `subscription add webhook newer ${origins.http}/newer --type plan.chosen --allow-http --secret-file -`,
    { input: SECRET });
  secrets.newer = [SECRET];
  await shop.sql('app', `${giveBody('plan.chosen')} select choose_plan('fifth', 'pro')`);
  await Promise.all(['relay', 'dispatcher'].map(name => shop.start(name)));
  const got = name => requestsTo(shop.receiver, name).filter(({ body }) => body.includes('plans/fifth')).map(described);
  const names = ['newer', 'everything', 'scoped', 'conditional'];
  await eventually(() => assert.deepEqual(names.filter(name => got(name).length === 0), [], shop.log));
  await shop.stop();
  const bodyOf = name => (name === 'newer' || shop.release.schema >= SINCE.bodies ? 'type' : 'usual');
  assert.deepEqual(names.map(got), names.map(name => [expected(bodyOf(name), 'plan.chosen', 'plans/fifth', { plan: 'pro' })]));
}
