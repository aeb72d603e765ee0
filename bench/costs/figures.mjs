// The recorded costs: their text, and how new figures compare with them.
import { format, markdown, parseTable, sum } from '../report/table.mjs';

/**
 * @typedef {Record<typeof UNITS[number], number>} Counts
 * @typedef {{use: string, load: string, stage: string} & Counts} Figure
 * @typedef {{platform: string, figures: Figure[]}} Costs
 */

const UNITS = /** @type {const} */ (['instructions', 'statements', 'rows', 'wal']);

/** By how much a count may differ from the recorded one. @type {Record<typeof UNITS[number], (recorded: number) => number>} */
const LEEWAY = {
    instructions: (recorded) => Math.max(0.03 * recorded, 5000), // a session that only hears a NOTIFY has few
    statements: () => 0,
    rows: () => 0,
    wal: (recorded) => 0.03 * recorded,
};

/** @param {Counts[]} some */
export const total = (some) =>
    /** @type {Counts} */ (Object.fromEntries(UNITS.map((unit) => [unit, sum(some.map((counts) => counts[unit]))])));

/** @param {Costs} costs */
export const writeCosts = ({ platform, figures }) => `# Recorded costs

\`dev/costs --record\` writes this file. [The method](../../docs/internals/costs.md) explains it.

Platform: ${platform}

${markdown(figures)}
`;

/** @type {(text: string) => Costs} */
export const readCosts = (text) =>
    ({ platform: text.match(/^Platform: (.*)/m)?.[1] ?? '', figures: /** @type {Figure[]} */ (parseTable(text.split('\n'), 'use')) });

/** @param {Figure} figure */
const nameOf = ({ use, load, stage }) => `${use}, ${load}, ${stage}`;

/** WAL has another format in each major version. @param {Costs} costs */
const majorOf = ({ platform }) => platform.match(/^PostgreSQL (\d+)/)?.[1];

/**
 * Each count is a test. A stage that only one side has costs nothing on the other.
 * @type {(recorded: Costs, now: Costs) => {lines: string[], failed: number}}
 */
export function compare(recorded, now) {
    const [before, after] = [recorded, now].map(({ figures }) => new Map(figures.map((figure) => [nameOf(figure), figure])));
    const names = new Set([...after.keys(), ...before.keys()]);
    const unlike = recorded.platform === now.platform ? [] : majorOf(recorded) === majorOf(now) ? ['instructions'] : ['instructions', 'wal'];
    const units = UNITS.filter((unit) => !unlike.includes(unit));
    const grown = [], fallen = [];
    for (const name of names) {
        for (const unit of units) {
            const was = before.get(name)?.[unit] ?? 0, is = after.get(name)?.[unit] ?? 0;
            const share = was > 0 ? ` (${is > was ? '+' : ''}${(100 * (is / was - 1)).toFixed(1)} %)` : '';
            const change = `${name}: ${unit} from ${format(was)} to ${format(is)}${share}`;
            if (is - was > LEEWAY[unit](was)) grown.push(`failed: ${change}`);
            if (was - is > LEEWAY[unit](was)) fallen.push(`cheaper: ${change}`);
        }
    }
    const skipped = names.size * (UNITS.length - units.length), lines = [...fallen, ...grown];
    if (fallen.length > 0) lines.push('To keep what is won, run dev/costs --record and commit its file.');
    if (grown.length > 0) lines.push('If the higher cost is needed, run dev/costs --record, and say why in the commit.');
    if (skipped > 0) {
        lines.push(`skipped ${skipped} (recorded on another platform): ${unlike.join(' and ')}`,
            `  recorded: ${recorded.platform}`, `  here:     ${now.platform}`);
    }
    lines.push(`${names.size * units.length - grown.length} passed, ${grown.length} failed, ${skipped} skipped`);
    return { lines, failed: grown.length };
}
