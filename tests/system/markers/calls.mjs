// Random calls. The functions, tables and views come from the catalog, so new ones take part without a change here.
// An argument is chosen by its name, or else by its type.
import { literal, LOGINS } from './site.mjs';

// The public functions, as their comments tell, and all others that run with the rights of the schema's owner.
const FUNCTIONS = login => `select f.proname as name,
    (select coalesce(json_agg(json_build_object('name', a.name, 'type', a.type::regtype, 'optional', a.place > f.pronargs - f.pronargdefaults)), '[]')
       from (select p.name, p.type, row_number() over () as place
               from unnest(f.proargnames, coalesce(f.proallargtypes, f.proargtypes::oid[]), f.proargmodes) p (name, type, mode)
              where coalesce(p.mode, 'i') in ('i', 'b', 'v')) a) as parameters
  from pg_proc f where f.pronamespace = 'rowbell'::regnamespace and f.prokind = 'f' and f.prorettype <> 'trigger'::regtype
   and (f.prosecdef or obj_description(f.oid, 'pg_proc') !~ '^Internal') and has_function_privilege('${login}', f.oid, 'execute')
 order by f.oid::regprocedure::text collate "C"`;
const READABLE = login => `select format('select row(%s)::text from %s', string_agg(quote_ident(a.attname), ', '), c.oid::regclass) as query
  from pg_class c join pg_attribute a on a.attrelid = c.oid and a.attnum > 0
 where c.relnamespace = 'rowbell'::regnamespace and c.relkind in ('r', 'v') and has_column_privilege('${login}', c.oid, a.attnum, 'select')
 group by c.oid`;

// For each login: its functions, and a query of all that it may SELECT in the schema.
export async function readCatalog(site) {
  const catalog = {};
  for (const login of LOGINS) {
    catalog[login] = {
      functions: await site.as('admin', FUNCTIONS(login)),
      everything: (await site.as('admin', READABLE(login))).map(row => row.query).join(' union all '),
    };
  }
  return catalog;
}

// A URL and a condition name the login that chose them, which learns what is sent there, or what is matched.
const urlOf = (kind, login) => `${kind === 'broker' ? 'redis' : 'https'}://${login}.example`;
export const conditionOf = (login, side = 'new') => `$.${side}.secret starts with "z" && $.key != "//${login}.example"`;
export const chooserOf = text => text.match(/\/\/(\w+)\.example/)[1];

// The last one fails on a marker, so its error could quote one.
export const TEMPLATES = ['"{{data}}"', '{"text": "of {{data.new.secret|slack}}"}', '"{{data.new.secret|unix}}"'];

function optionsOf({ dice, scene, habits, hasTemplates }, kind, login) {
  if (hasTemplates && /webhook|broker/.test(kind) && dice.chance(0.5)) {
    const body = dice.pick(TEMPLATES);
    return { ...dice.pick([{ body }, { bodies: { '*': body } }]), ...dice.chance(0.3) && { include: ['secret'] } };
  }
  const choices = [{ scope: dice.pick(['a', 'b']) }, { all_scopes: true }, { types: [dice.pick([`${scene.table}.*`, 'later.*', '*'])] }];
  if (kind === 'index') {
    choices.push({ columns: ['title'], join: null }, { columns: ['id'], join: null }, { columns: dice.pick([null, ['secret']]) },
      { join: dice.pick([null, ['reviews.title'], ['reviews.secret']]) });
  } else {
    choices.push({ include: dice.pick([['title'], ['secret']]) }, { include: null },
      { condition: conditionOf(login, scene.hasObjects ? 'object' : 'new') },
      dice.pick([{ condition: null }, { context: true }, { backfill: true }]),
      kind === 'worker' ? { coalesce: true } : { url: urlOf(kind, login) });
  }
  return { ...choices[dice.pick(habits) % choices.length], ...dice.chance(0.15) && dice.pick(choices) };
}

export function documentOf(story, login) {
  const { dice, scene: { name, kind, table } } = story;
  if (kind === 'schedule') {
    return { schedules: { [name]: { cron: '@daily', type: 'report.due', data: { note: story.ledger.data(login) } } } };
  }
  const place = { index: { target: 'postgres' }, worker: {} }[kind] ?? { url: urlOf(kind, login) };
  const owner = dice.chance(0.3) && { owner: dice.pick(story.cast) };
  return { subscriptions: { [name]: { kind, types: [`${table}.*`], scope: 'a', ...place, ...owner, ...optionsOf(story, kind, login) } } };
}

// The SQL for a step of a plan, about an object of the scene.
function stepOf({ dice, scene, cast }, login) {
  const object = dice.pick(['table', scene.kind === 'schedule' ? 'schedule' : 'subscription']);
  const step = { file: 'default', object, name: scene.name, options: { owner: dice.pick([login, ...cast]) } };
  return `jsonb_populate_record(null::rowbell.plan_step,
    ${literal(step)}::jsonb || jsonb_build_object('relation', ${literal(scene.table)}::regclass::oid))`;
}

// The SQL for one argument, or undefined for its default.
function argumentOf(story, login, called, { name, type, optional }) {
  const { dice, scene } = story;
  const kind = called.match(/webhook|broker|worker|index/)?.[0] ?? scene.kind;
  const anyOf = (...choices) => literal(dice.pick(choices));
  if (name === 'ticket' || name === 'kept') return optional ? undefined : 'rowbell.caller_ticket()';
  if (name === 'timeout') return literal('0');
  if (optional && dice.chance(/^(scope|options|key|data)$/.test(name) ? 0.2 : 0.7)) return undefined;
  if (dice.chance(0.02)) return 'null';
  const rules = [
    [/^(name|old_name|(of_)?subscription) text$/, () => literal(dice.chance(/add_/.test(called) ? 0.8 : 0.1) ? 'new' : scene.name)],
    [/^subscription(_id)? integer$/, () => literal(story.subscriptionId)],
    [/(owner|caller) name$/, () => anyOf(login, ...story.cast)],
    [/state text$/, () => anyOf('active', 'paused')],
    [/^kind /, () => literal(kind)],
    [/^url /, () => literal(urlOf(kind, login))],
    [/^types /, () => anyOf(`{${scene.table}.*}`, '{*}')],
    [/^(new_)?type /, () => literal(scene.hasObjects ? 'bonus.granted' : 'report.due')],
    [/^type_id /, () => `(${story.typeId})`],
    [/^source jsonb$/, () => anyOf(null, { from: 'bonus' }, { from: 'bonus', columns: ['title'] })],
    [/^scope text$/, () => anyOf('a', 'a', 'b')],
    [/^key text$/, () => anyOf('once', scene.name)],
    [/^template /, () => anyOf(...TEMPLATES)],
    [/^cron /, () => literal('@daily')],
    [/^zone /, () => literal('UTC')],
    [/^query /, () => anyOf('-nothing', 'z')],
    [/^table_name | regclass$/, () => literal(scene.table)],
    [/^document /, () => literal(documentOf(story, login))],
    [/^step rowbell/, () => stepOf(story, login)],
    [/^data /, () => literal({ note: story.ledger.data(login) })],
    [/ jsonb$/, () => /publish/.test(called) ? anyOf({}, { include: ['title'] }, { include: ['secret'] }, { name: 'later' })
      : literal({ ...called === 'add_index' && { target: 'postgres' }, ...optionsOf(story, kind, login) })],
    [/ uuid$/, () => anyOf(null, ...story.leases.map(lease => lease.token))],
    [/ uuid\[\]$/, () => literal(`{${story.leases.map(lease => lease.token)}}`)],
    [/ bigint$/, () => anyOf(0, ...story.seqs)],
    [/ bigint\[\]$/, () => literal(`{${story.seqs}}`)],
    [/ (integer|double precision)$/, () => anyOf(1, 2, 3, 100)],
    [/ boolean$/, () => anyOf(true, false)],
    [/ interval$/, () => anyOf('1 hour', '1 day')],
    [/^(at|until) timestamp/, () => literal('2100-01-01')],
    [/ timestamp/, () => literal('2000-01-01')],
    [/ name$/, () => anyOf('tenant', 'none')],
    [/ text$/, () => anyOf('default', 'new', '', "'", scene.name)],
    [/\[\]$/, () => anyOf('{}', '{1}')],
  ];
  return rules.find(([pattern]) => pattern.test(`${name} ${type}`))?.[1]() ?? 'null';
}

export function randomCall(story, login, { name, parameters }) {
  const given = parameters.flatMap(parameter => {
    const value = argumentOf(story, login, name, parameter);
    return value === undefined ? [] : `${parameter.name ? `"${parameter.name}" => ` : ''}${value}::${parameter.type}`;
  });
  return `select rowbell.${name}(${given.join(', ')})::text`;
}
