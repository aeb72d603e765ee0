// A team's rowbell.yaml with tracked comments, and a receiver. No process runs, except those of `rowbell deliver`.
import { project } from '../../cli/apply/project.mjs';
import { openReceiver } from '../../support/receiver.mjs';

const TABLES = `create table boards (id int primary key, tenant text, team text, deleted_at timestamptz);
  create table cards (id int primary key, board_id int references boards, title text); create index on cards (board_id);
  create table comments (id int primary key, card_id int not null default 1 references cards, body text default 'hi',
    state text default 'open', hidden bool default false, unique (id, card_id)); create index on comments (card_id);
  create table files (id int primary key, comment_id int references comments, name text); create index on files (comment_id);
  insert into boards values (1, 'acme', 'red'); insert into cards values (1, 1, 'a'); insert into comments values (1), (2)`;

export const FILE = `tables:
  boards: {scope: tenant}
  cards: {}
  comments: {}
  files: {}
types:
  comment.changed: {webhook: true, of: comment.created, operations: [update, delete]}
  comment.created:
    webhook: true
    from: comments
    track: {where: not new.hidden, settle: 1s}
    scope: cards.boards.tenant
    columns: [body, state]
    join: [files.name]
    operations: [create]
subscriptions:
  acme: {kind: webhook, url: "\${RECEIVER}", allow_http: true, scope: acme, types: [comment.created, comment.changed]}
`;

/** @param {import('node:test').TestContext} t */
export async function repository(t) {
  /** @type {{ type: string, data: any }[]} */
  const bodies = [];
  const receiver = await openReceiver(t, ({ body }) => void bodies.push(JSON.parse(body)));
  const p = await project(t, TABLES);
  Object.assign(p.env, { RECEIVER: `${receiver.url}/`, ROWBELL_ALLOW_EGRESS: '127.0.0.1' });
  return {
    ...p,
    /** Runs `rowbell deliver`, and returns a line for each event, by key and version. */
    async delivered() {
      await p.exits(0, 'deliver');
      return bodies.splice(0).sort(({ data: a }, { data: b }) => a.key - b.key || (a.version < b.version ? -1 : 1))
        .map(({ type, data }) => [type, data.op, data.key, ...data.changed ?? []].join(' '));
    },
    tracker: async () => JSON.parse((await p.exits(0, 'status', '--json')).out).trackers[0],
  };
}
