// For each kind of delivery: what a site's consumers had to receive, what they received, and when.
import { committed } from '../reconcile/ledger.mjs';
import { accountChannel, changeOf, Channel } from '../reconcile/report.mjs';

const ms = (time) => `extract(epoch from ${time})::float8 * 1000`;
const COMMITTED = 'pg_xact_commit_timestamp(e.xact::xid)';

// When each delivery became due, by its id: that of an event, a position of the stream, or the subject of a timer.
const DUE = `
  select rowbell.event_id(occurred_at, seq)::text as id, ${ms(COMMITTED)} as since from rowbell.events e
  union all
  select l.position::text, ${ms(COMMITTED)} from rowbell.stream_log l join rowbell.events e on e.seq = l.event_seq
  union all
  select subject, ${ms('due')} from alarms`;

// A row of the ledger has the id of its domain event as its key.
const DOCUMENTS = `
  select d.key as id, d.document::text as body, ${ms('d.indexed_at')} as at
    from rowbell.search d join rowbell.subscriptions s on s.id = d.subscription_id where s.name = $1`;

// A timer that fires twice comes again with another body, and so counts as foreign.
const FIRINGS = `select subject as id, seq as body, ${ms('occurred_at')} as at from rowbell.events where subject ^@ $1`;

// The first change of a row that a promoted server did not get from the former primary.
const FIRST_WRITE = `
  select min(${ms(COMMITTED)}) from rowbell.events e
   where e.op is not null and e.occurred_at > pg_last_xact_replay_timestamp()`;

export const firstWrite = (site) => site.servers.value(FIRST_WRITE);

// Returns [{kind, accounts, waits}], with a result of accountChannel for each consumer, and waits as delayMs takes
// them. The application must have stopped.
export async function deliveries(site) {
    const rows = async (text, values) => (await site.servers.query(text, values)).rows;
    const stored = async (name, text) => {
        const channel = new Channel(name, true);
        for (const { id, body, at } of await rows(text, [name])) channel.receive(id, null, body, at);
        return channel;
    };
    const only = (ids) => ({ changes: new Map(), domain: new Set(ids) });
    const channelsOf = (consumers) => consumers.map(({ channel }) => channel);

    await site.collect();
    const all = await committed(site.servers);
    for (const id of all.domain) all.changes.set(changeOf('ledger', id, 'create'), 1); // a site publishes its ledger
    const alarms = (await rows('select subject from alarms')).map(({ subject }) => subject);
    const due = new Map((await rows(DUE)).map(({ id, since }) => [id, since]));
    return [
        ['webhooks', all, channelsOf(site.receivers)],
        ['stream', all, channelsOf(site.subscribers)],
        ['broker', all, channelsOf(site.brokers)],
        ['worker', only(all.domain), [site.jobs]],
        ['index', only(all.domain), [await stored('search-1', DOCUMENTS), await stored('search-2', DOCUMENTS)]],
        ['timers', only(alarms), [await stored('alarms/', FIRINGS)]],
    ].map(([kind, expected, channels]) => ({
        kind,
        accounts: channels.map((channel) => accountChannel(expected, channel)),
        waits: channels.flatMap((channel) => [...channel.deliveries])
            .map(([id, { at }]) => ({ since: due.get(id), at })),
    }));
}
