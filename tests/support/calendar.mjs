// A schedule that does not come due during a test, whatever the date: it runs yearly, about half a year from today.
const today = new Date();
const lastMonth = today.getUTCMonth() - 6; // Date.UTC reads a month below 0 as one of the year before

export const YEARLY = `0 0 1 ${(lastMonth + 12) % 12 + 1} *`;

/** The time of a run in UTC. 0 is the last run, and 1 the next. @param {number} number */
export const yearlyRun = number => Date.UTC(today.getUTCFullYear() + number, lastMonth);
