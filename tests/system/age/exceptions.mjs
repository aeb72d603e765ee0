// The operations that read more of a table in a longer history, and why. They must not grow on any other table.
// docs/reference/limits.md tells users of them.
export const EXCEPTIONS = [
  {
    reason: 'It counts open jobs, but only 10,000 or 100,000 of each state. The smaller history has fewer.',
    tables: ['jobs_waiting'],
    operations: [
      'chore surveyed', 'chore history_sampled', 'rowbell status', 'rowbell doctor', 'rowbell job count',
      'rowbell subscription list', 'select from status', 'select from subscription_health',
      ...['{busy}', '{dead}', '{paused}', 'mail'].map(name => `rowbell subscription show ${name}`),
      'console /', 'console /jobs', 'console /subscriptions',
      ...['busy', 'quiet', 'dead', 'paused'].map(customer => `console /subscriptions/* (${customer})`),
    ],
  },
  {
    reason: 'It reads up to 4,000 jobs of the state. If there are more, it searches the open jobs in their order.',
    tables: ['jobs_waiting'],
    operations: ['rowbell job list --state poisoned', 'rowbell job list {rejecting} --state poisoned',
      'rowbell job requeue {rejecting} --since 1h'],
  },
  {
    reason: 'It looks for retries among the jobs of a paused subscription, once and in small steps.',
    tables: ['jobs_waiting'],
    operations: ['a dispatcher takes over a paused endpoint'],
  },
  {
    reason: 'It goes through the expired jobs that are not pruned yet, in small steps, to find any that it had to pass.',
    tables: ['jobs_waiting'],
    operations: ['chore jobs_expired, once an hour'],
  },
  {
    reason: 'Its period is the whole history. Scopes and types have no index, because each write would pay for it.',
    tables: ['events'],
    operations: ['rowbell event list --scope quiet', 'rowbell event list --type refund.made',
      'rowbell subscription replay refunds --since 365d --again', 'portal replay of a year (quiet)'],
  },
  {
    reason: 'To find the oldest event, it passes the index entries of the pruned ones, until vacuum removes these.',
    tables: ['events'],
    operations: ['rowbell event list --since 365d --limit 1'],
  },
  {
    reason: 'To find the oldest entry at its start, a gateway passes the index entries of the pruned ones, until vacuum removes these.',
    tables: ['stream_log'],
    operations: ['the start and the metrics of a gateway', 'a receipt at the gateway', 'a browser resumes', 'a browser resumes after a day'],
  },
  {
    reason: 'Each of its steps through the events also looks for failed jobs.',
    tables: ['jobs_waiting'],
    operations: ['portal replay of a year (quiet)'],
  },
  {
    reason: "One request searches up to 10,000 of the endpoint's own attempts. The smaller history has fewer.",
    tables: ['events', 'endpoint_attempts'],
    operations: ['portal list_attempts of a subject (busy)'],
  },
  {
    reason: 'It searches until the page is full. Attempts have no index by subscription; each delivery would pay for it.',
    tables: ['attempts_stored'],
    operations: ['rowbell attempt list {quiet}', 'rowbell attempt list refunds'],
  },
  {
    reason: 'It deletes all that it can now, so it examines each kept event, and the pages of pruned attempts.',
    tables: ['events', 'event_values', 'steps', 'objects_made', 'answers', 'jobs_waiting', 'attempts_stored'],
    operations: ['rowbell prune'],
  },
];
