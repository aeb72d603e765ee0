// A forum whose comments are two tables from their tenant, have files, and share their authors. The tables, the types,
// the webhooks and each process have a role of their own (../warm_shop.mjs).
import pg from 'pg';
import { openTables } from '../objects/warm_shop.mjs';

export const TABLES = `create table boards (id int primary key, tenant text, deleted_at timestamptz, views int);
  create table cards (id int primary key, board_id int, views int); create index on cards (board_id);
  create table users (id int primary key, name text, views int);
  create table comments (id int primary key, card_id int default 1, user_id int default 1, body text default 'hi',
    n int default 1, hidden bool default false, views int);
  create index on comments (card_id); create index on comments (user_id);
  create table files (id serial primary key, comment_id int, name text, size int default 1);
  create index on files (comment_id);
  insert into boards values (1, 'a'), (2, 'b'); insert into cards values (1, 1), (2, 2);
  insert into users values (1, 'ann'), (2, 'bob'); insert into comments values (1, 1, 1), (2, 2, 2);
  reset role; grant create on schema public to typer; select rowbell.trust_role('typer');
  select rowbell.publish_table('boards', '{"scope": "tenant", "soft_delete": "deleted_at"}'),
    rowbell.publish_table('cards', '{"include": ["board_id"]}'), rowbell.publish_table('comments', '{}'),
    rowbell.publish_table('users', '{"include": ["name"]}'), rowbell.publish_table('files', '{"include": ["comment_id"]}')`;

export const SOURCE = {
  from: 'comments',
  track: { where: 'not new.hidden' },
  scope: 'cards(card_id).boards(board_id).tenant',
  columns: ['body', 'n'],
  join: ['files[comment_id].name', 'by=users(user_id).name'],
};

/** Returns the SQL that declares a type with a source. @param {string} type @param {object | null} source */
export const declare = (type, source) => `set local role typer; select rowbell.declare_type('${type}', webhook => true);
  select rowbell.set_type_source('${type}', ${pg.escapeLiteral(JSON.stringify(source))}); reset role;`;

/**
 * The webhooks `a` and `b` get the types comment.* of these tenants. The type comment.saved has begun.
 * @param {import('node:test').TestContext} t
 */
export async function openForum(t) {
  const shop = await openTables(t, `${TABLES}; ${declare('comment.saved', SOURCE)}`);
  for (const tenant of 'ab') await shop.addWebhook(tenant, 'comment.*', tenant);
  const kills = [shop.start('relay'), shop.start('dispatcher')];
  await shop.gets({});
  return {
    ...shop,
    stop: () => Promise.all(kills.map(kill => kill())),
    /** Changes keys of the source of comment.saved. @param {object} keys */
    set: keys => shop.sql(declare('comment.saved', { ...SOURCE, ...keys })),

    /** Commits and fans out each text before the tracker sees the first. @param {string[]} transactions */
    async late(...transactions) {
      shop.sh('rowbell subscription pause tracked.comments');
      for (const transaction of transactions) await shop.sql(transaction);
      await shop.untilNone('the relay is done', 'select from rowbell.events where fanned_out_at is null');
      shop.sh('rowbell subscription resume tracked.comments');
    },

    /** Returns the data of the alerts of a type. */
    alerts: async (type = 'rowbell.tracking.problem') => (await shop.sql(`select e.data from rowbell.events e
      join rowbell.event_types t on t.id = e.type_id where t.type = '${type}' order by e.seq`)).map(row => row.data),
  };
}
